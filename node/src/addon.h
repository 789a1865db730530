/* What the addon's files share.  lib/engine/binding.js describes the functions for JavaScript. */
#ifndef IDEM_NODE_ADDON_H
#define IDEM_NODE_ADDON_H

#define NAPI_VERSION 8
#include <node_api.h>
#include <stdlib.h>

#include "../../src/stores/server/trust.h"

#define OK(call) ((call) == napi_ok)

static inline napi_value
fail(napi_env env)
{
	(void)napi_throw_error(env, NULL, "idem: the addon is out of memory, or was called wrongly");
	return NULL;
}

/* The caller frees *ret_text, also after a failure. */
static inline bool
copy_text(napi_env env, napi_value string, char **ret_text)
{
	size_t len;

	return OK(napi_get_value_string_utf8(env, string, NULL, 0, &len)) &&
	       (*ret_text = malloc(len + 1)) != NULL &&
	       OK(napi_get_value_string_utf8(env, string, *ret_text, len + 1, NULL));
}

/* init.c */
napi_value js_init(napi_env env, napi_callback_info info);

/* trust.c.  authorities is a string of PEM certificates.  If it is empty, *ret_trust stays as it is. */
bool read_trust(napi_env env, napi_value authorities, struct host_trust *ret_trust);

/* summary.c */
napi_value js_begin_summary(napi_env env, napi_callback_info info);
napi_value js_extend_summary(napi_env env, napi_callback_info info);
napi_value js_end_summary(napi_env env, napi_callback_info info);

#endif
