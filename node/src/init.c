/* Makes or prints the schema of a PostgreSQL store, in Node's pool of threads. */
#include <stdlib.h>

#include "../../src/schema/task.h"
#include "addon.h"

struct init_work {
	struct schema_task task;
	struct host_trust trust;
	napi_async_work work;
	napi_deferred deferred;
};

static void
run(napi_env env, void *data)
{
	struct init_work *init = data;

	(void)env;
	idem_host_trust = init->trust;
	run_schema_task(&init->task);
}

static void
free_work(napi_env env, struct init_work *init)
{
	if (init->work != NULL)
		(void)napi_delete_async_work(env, init->work);
	free(init->task.uri);
	free(init->task.role);
	free(init->task.output);
	free(init);
}

static void
finish(napi_env env, napi_status status, void *data)
{
	struct init_work *init = data;
	napi_value text;

	if (OK(napi_create_string_utf8(env, init->task.output != NULL ? init->task.output : "out of memory",
	                               NAPI_AUTO_LENGTH, &text)))
		(void)(OK(status) && init->task.is_done ? napi_resolve_deferred
		                                        : napi_reject_deferred)(env, init->deferred, text);
	free_work(env, init);
}

napi_value
js_init(napi_env env, napi_callback_info info)
{
	struct init_work *init = calloc(1, sizeof *init);
	napi_value args[6], name, promise;

	if (init == NULL)
		return fail(env);
	if (OK(napi_get_cb_info(env, info, &(size_t){6}, args, NULL, NULL)) &&
	    copy_text(env, args[0], &init->task.uri) && copy_text(env, args[1], &init->task.role) &&
	    OK(napi_get_value_bool(env, args[2], &init->task.print)) &&
	    OK(napi_get_value_bool(env, args[3], &init->task.upgrade)) &&
	    OK(napi_get_value_bool(env, args[4], &init->task.single_statement)) &&
	    read_trust(env, args[5], &init->trust) &&
	    OK(napi_create_string_utf8(env, "idem", NAPI_AUTO_LENGTH, &name)) &&
	    OK(napi_create_promise(env, &init->deferred, &promise)) &&
	    OK(napi_create_async_work(env, NULL, name, run, finish, init, &init->work)) &&
	    OK(napi_queue_async_work(env, init->work)))
		return promise;
	free_work(env, init);
	return fail(env);
}
