/* What the addon's files share.  lib/binding.js describes the functions for JavaScript. */
#ifndef IDEM_NODE_ADDON_H
#define IDEM_NODE_ADDON_H

#define NAPI_VERSION 8
#include <node_api.h>

#define OK(call) ((call) == napi_ok)

static inline napi_value
fail(napi_env env)
{
	(void)napi_throw_error(env, NULL, "idem: the addon is out of memory, or was called wrongly");
	return NULL;
}

/* summary.c */
napi_value js_begin_summary(napi_env env, napi_callback_info info);
napi_value js_extend_summary(napi_env env, napi_callback_info info);
napi_value js_end_summary(napi_env env, napi_callback_info info);

#endif
