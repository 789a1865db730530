/* Hashes a large body as it arrives, on JavaScript's thread, so that its bytes need not be kept in memory. */
#include "../../src/engine/body.h"
#include "addon.h"

static void
free_body(napi_env env, void *body, void *hint)
{
	(void)env;
	(void)hint;
	idem_body_free(body);
}

napi_value
js_begin_summary(napi_env env, napi_callback_info info)
{
	static const struct idem_body_rules rules = {.mode = IDEM_BODY_RAW};
	struct idem_body *body = NULL;
	napi_value type, result;
	void *bytes;
	size_t len;

	if (OK(napi_get_cb_info(env, info, &(size_t){1}, &type, NULL, NULL)) &&
	    OK(napi_get_buffer_info(env, type, &bytes, &len)) && idem_body_new(&rules, &body) == IDEM_OK &&
	    (len == 0 || idem_body_set_type(body, (struct idem_bytes){bytes, len}) == IDEM_OK) &&
	    OK(napi_create_external(env, body, free_body, NULL, &result)))
		return result;
	idem_body_free(body);
	return fail(env);
}

napi_value
js_extend_summary(napi_env env, napi_callback_info info)
{
	napi_value args[2];
	void *body, *bytes;
	size_t len;

	if (!OK(napi_get_cb_info(env, info, &(size_t){2}, args, NULL, NULL)) ||
	    !OK(napi_get_value_external(env, args[0], &body)) ||
	    !OK(napi_get_buffer_info(env, args[1], &bytes, &len)) ||
	    idem_body_add(body, bytes, len) != IDEM_OK)
		return fail(env);
	return NULL;
}

napi_value
js_end_summary(napi_env env, napi_callback_info info)
{
	struct idem_body_summary summary;
	napi_value handle, result;
	void *body;

	if (!OK(napi_get_cb_info(env, info, &(size_t){1}, &handle, NULL, NULL)) ||
	    !OK(napi_get_value_external(env, handle, &body)) || idem_body_finish(body) != IDEM_OK)
		return fail(env);
	summary = idem_body_summarize(body);
	return OK(napi_create_buffer_copy(env, sizeof summary, &summary, NULL, &result)) ? result : fail(env);
}
