/* Makes or prints the schema of a PostgreSQL store, in Node's pool of threads. */
#include "../../src/schema/init.h"

#include <stdlib.h>
#include <string.h>

#include "../../src/stores/open.h"
#include "addon.h"

#define TIMEOUT_MS 10000

struct init_work {
	struct init_options options;
	napi_async_work work;
	napi_deferred deferred;
	char *uri, *role, *output;
	size_t output_len;
	bool is_done;
};

static void
complain(const struct init_options *options, const char *sentence)
{
	(void)fprintf(options->out, "%s\n", sentence);
}

static void
run(napi_env env, void *data)
{
	struct init_work *init = data;
	struct init_options options = init->options;
	struct store_uri uri;
	char why[1024];

	(void)env;
	options.out = open_memstream(&init->output, &init->output_len);
	if (options.out == NULL)
		return;
	if (idem_uri_read(init->uri, &uri, why, sizeof why) == IDEM_OK) {
		options.uri = &uri;
		options.timeout_ms = uri.timeout_ms > TIMEOUT_MS ? uri.timeout_ms : TIMEOUT_MS;
		options.role = options.service = init->role[0] != '\0' ? init->role : NULL;
		options.complain = complain;
		init->is_done = init_postgres(&options) == INIT_DONE && ferror(options.out) == 0;
		idem_uri_free(&uri);
	} else {
		complain(&options, why);
	}
	init->is_done &= fclose(options.out) == 0;
}

static void
free_work(napi_env env, struct init_work *init)
{
	if (init->work != NULL)
		(void)napi_delete_async_work(env, init->work);
	free(init->uri);
	free(init->role);
	free(init->output);
	free(init);
}

static void
finish(napi_env env, napi_status status, void *data)
{
	struct init_work *init = data;
	napi_value text;

	if (OK(napi_create_string_utf8(env, init->output != NULL ? init->output : "out of memory",
	                               NAPI_AUTO_LENGTH, &text)))
		(void)(OK(status) && init->is_done ? napi_resolve_deferred
		                                   : napi_reject_deferred)(env, init->deferred, text);
	free_work(env, init);
}

napi_value
js_init(napi_env env, napi_callback_info info)
{
	struct init_work *init = calloc(1, sizeof *init);
	napi_value args[4], name, promise;

	if (init == NULL)
		return fail(env);
	if (OK(napi_get_cb_info(env, info, &(size_t){4}, args, NULL, NULL)) &&
	    copy_text(env, args[0], &init->uri) && copy_text(env, args[1], &init->role) &&
	    OK(napi_get_value_bool(env, args[2], &init->options.print)) &&
	    OK(napi_get_value_bool(env, args[3], &init->options.upgrade)) &&
	    OK(napi_create_string_utf8(env, "idem", NAPI_AUTO_LENGTH, &name)) &&
	    OK(napi_create_promise(env, &init->deferred, &promise)) &&
	    OK(napi_create_async_work(env, NULL, name, run, finish, init, &init->work)) &&
	    OK(napi_queue_async_work(env, init->work)))
		return promise;
	free_work(env, init);
	return fail(env);
}
