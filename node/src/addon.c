/*
 * The Node-API addon.  It runs Idem's C engine on a thread of its own, so that a busy event loop causes
 * neither expired leases nor store timeouts.  The file lib/engine/binding.js describes its functions.
 */
#include "addon.h"

#include <stdlib.h>
#include <string.h>

#include "../../src/base/container.h"
#include "../../src/calls/handle.h"
#include "../../src/host/operator.h"
#include "../../src/stores/open.h"
#include "../../src/stores/shared_lock.h"

#define DRAIN_POLL_MS 20

struct engine {
	struct idem_operator host; /* belongs to the handle's thread */
	struct idem *idem;         /* NULL: not open */
	struct job drain, stop;
	struct idem_timer drain_poll;
	uint32_t polls_left;
	napi_threadsafe_function receive;
	unsigned users;         /* reference count: "receive" and the JavaScript handle each hold one */
	napi_deferred deferred; /* settles the promise of open(), and later that of close() */
	bool is_disposed;

	/* For opening the store, which blocks, and so runs in Node's thread pool. */
	napi_async_work work;
	char *uri;
	struct host_trust trust;
	int status;
	char why[1024];
};

/* What goes from one thread to the other. */
struct parcel {
	struct job job;
	struct engine *engine;
	bool is_report;
	size_t len;
	char bytes[];
};

/* A sentinel.  Its address is sent to JavaScript's thread to signal that close() can finish. */
static char drained;

static struct parcel *
pack(struct engine *engine, const void *bytes, size_t len)
{
	struct parcel *parcel = bytes != NULL ? malloc(sizeof *parcel + len) : NULL;

	if (parcel != NULL) {
		*parcel = (struct parcel){.engine = engine, .len = len};
		memcpy(parcel->bytes, bytes, len);
	}
	return parcel;
}

/* ---- on the engine's thread ---- */

static void
send_back(const struct engine *engine, struct parcel *parcel)
{
	if (!OK(napi_call_threadsafe_function(engine->receive, parcel, napi_tsfn_nonblocking)))
		free(parcel); /* JavaScript has ended */
}

static void
deliver(struct idem_channel *channel, void *bytes, size_t len)
{
	struct engine *engine = CONTAINER_OF(channel, struct engine, host.channel);

	send_back(engine, pack(engine, bytes, len));
	free(bytes);
}

static void
report(void *engine, const char *sentence)
{
	struct parcel *parcel = pack(engine, sentence, strlen(sentence));

	if (parcel != NULL) {
		parcel->is_report = true;
		send_back(engine, parcel);
	}
}

static void
run_commands(struct job *job)
{
	struct parcel *parcel = CONTAINER_OF(job, struct parcel, job);

	idem_channel_receive(&parcel->engine->host.channel, parcel->bytes, parcel->len);
	free(parcel);
}

/*
 * Polls until the guards' background work has ended, or the grace time is over.  Waiting in Node's thread
 * pool instead would delay process.exit().
 */
static void
poll_drain(struct idem_timer *timer)
{
	struct engine *engine = CONTAINER_OF(timer, struct engine, drain_poll);
	struct idem_guard_env *env = engine->host.channel.driver->env;

	if (env->busy > 0 && engine->polls_left-- > 0)
		env->loop->ops->timer_start(env->loop, timer, DRAIN_POLL_MS);
	else /* this call fails only if JavaScript has ended */
		(void)napi_call_threadsafe_function(engine->receive, &drained, napi_tsfn_nonblocking);
}

static void
drain_channel(struct job *job)
{
	struct engine *engine = CONTAINER_OF(job, struct engine, drain);

	idem_operator_stop(&engine->host);
	poll_drain(&engine->drain_poll);
}

static void
stop_channel(struct job *job)
{
	struct engine *engine = CONTAINER_OF(job, struct engine, stop);

	idem_operator_stop(&engine->host);
	engine->idem->policy.lease_ms = 0; /* so idem_close() waits for only two of the store's timeouts */
}

/* ---- in Node's pool of threads ---- */

static void
open_store(napi_env env, void *data)
{
	struct engine *engine = data;
	struct idem_options options = {.report = report, .report_data = engine};
	struct store_uri uri;

	(void)env;
	engine->status = idem_uri_read(engine->uri, &uri, engine->why, sizeof engine->why);
	if (engine->status != IDEM_OK)
		return;
	options.store_timeout_ms = uri.timeout_ms;
	idem_uri_free(&uri);
	idem_host_trust = engine->trust;
	engine->status = idem_open(engine->uri, &options, &engine->idem, engine->why, sizeof engine->why);
	if (engine->status != IDEM_OK)
		return;
	engine->host.channel = (struct idem_channel){.driver = &engine->idem->driver, .deliver = deliver};
	idem_operator_start(&engine->host);
}

/* ---- on JavaScript's thread ---- */

/*
 * This function is also a cleanup hook.  Hooks run in reverse order, so the engine's thread ends before
 * engine->receive is destroyed.
 */
static void
close_store(void *data)
{
	struct engine *engine = data;

	if (engine->idem != NULL) {
		idem_handle_post(engine->idem, &engine->stop);
		idem_close(engine->idem);
		engine->idem = NULL;
	}
}

static void
dispose(napi_env env, struct engine *engine)
{
	if (engine->is_disposed) /* stop() can overtake close() */
		return;
	engine->is_disposed = true;
	close_store(engine);
	(void)napi_remove_env_cleanup_hook(env, close_store, engine);
	(void)napi_release_threadsafe_function(engine->receive, napi_tsfn_release);
}

static void
unpack(napi_env env, napi_value receive, void *context, void *data)
{
	struct engine *engine = context;
	struct parcel *parcel = data;
	napi_value nothing, value;

	if (data == &drained) {
		if (env != NULL && OK(napi_get_undefined(env, &nothing)) &&
		    OK(napi_resolve_deferred(env, engine->deferred, nothing)))
			dispose(env, engine);
		return;
	}
	if (env != NULL && OK(napi_get_null(env, &nothing))) {
		if (parcel == NULL ||
		    !OK(parcel->is_report
		                ? napi_create_string_utf8(env, parcel->bytes, parcel->len, &value)
		                : napi_create_buffer_copy(env, parcel->len, parcel->bytes, NULL, &value)))
			value = nothing;
		(void)napi_call_function(env, nothing, receive, 1, &value,
		                         NULL); /* Node reports an exception */
	}
	free(parcel);
}

static void
drop_user(napi_env env, void *data, void *hint)
{
	struct engine *engine = data;

	(void)env;
	(void)hint;
	if (--engine->users > 0)
		return;
	free(engine->uri);
	free(engine);
}

static bool
resolve_open(napi_env env, struct engine *engine)
{
	napi_value handle;

	if (!OK(napi_create_external(env, engine, drop_user, NULL, &handle)))
		return false;
	engine->users++;
	return OK(napi_resolve_deferred(env, engine->deferred, handle));
}

static void
finish_opening(napi_env env, napi_status status, void *data)
{
	struct engine *engine = data;
	const char *why = engine->why[0] != '\0' ? engine->why : idem_strerror(engine->status);
	napi_value text, error;

	(void)napi_delete_async_work(env, engine->work);
	if (OK(status) && engine->status == IDEM_OK && resolve_open(env, engine))
		return;
	if (OK(napi_create_string_utf8(env, why, NAPI_AUTO_LENGTH, &text)) &&
	    OK(napi_create_error(env, NULL, text, &error)))
		(void)napi_reject_deferred(env, engine->deferred, error);
	dispose(env, engine);
}

static napi_value
js_open(napi_env env, napi_callback_info info)
{
	napi_value args[3], name, promise;
	struct engine *engine = malloc(sizeof *engine);

	if (engine == NULL)
		return fail(env);
	*engine = (struct engine){.drain.run = drain_channel,
	                          .drain_poll.fire = poll_drain,
	                          .stop.run = stop_channel,
	                          .users = 1};
	if (!OK(napi_get_cb_info(env, info, &(size_t){3}, args, NULL, NULL)) ||
	    !copy_text(env, args[0], &engine->uri) || !read_trust(env, args[2], &engine->trust) ||
	    !OK(napi_create_string_utf8(env, "idem", NAPI_AUTO_LENGTH, &name)) ||
	    !OK(napi_create_threadsafe_function(env, args[1], NULL, name, 0, 1, engine, drop_user, engine,
	                                        unpack, &engine->receive))) {
		drop_user(env, engine, NULL);
		return fail(env);
	}
	if (OK(napi_unref_threadsafe_function(env, engine->receive)) &&
	    OK(napi_add_env_cleanup_hook(env, close_store, engine)) &&
	    OK(napi_create_promise(env, &engine->deferred, &promise)) &&
	    OK(napi_create_async_work(env, NULL, name, open_store, finish_opening, engine, &engine->work)) &&
	    OK(napi_queue_async_work(env, engine->work)))
		return promise;
	dispose(env, engine);
	return fail(env);
}

/* Reads three arguments, and returns the engine of the first, or NULL. */
static struct engine *
read_arguments(napi_env env, napi_callback_info info, napi_value ret_args[3])
{
	void *engine;

	return OK(napi_get_cb_info(env, info, &(size_t){3}, ret_args, NULL, NULL)) &&
	                       OK(napi_get_value_external(env, ret_args[0], &engine))
	               ? engine
	               : NULL;
}

static napi_value
js_send(napi_env env, napi_callback_info info)
{
	napi_value args[3];
	struct engine *engine = read_arguments(env, info, args);
	struct parcel *parcel;
	void *bytes;
	size_t capacity;
	uint32_t len;

	if (engine == NULL || engine->idem == NULL ||
	    !OK(napi_get_buffer_info(env, args[1], &bytes, &capacity)) ||
	    !OK(napi_get_value_uint32(env, args[2], &len)) || len > capacity ||
	    (parcel = pack(engine, bytes, len)) == NULL)
		return fail(env);
	parcel->job.run = run_commands;
	idem_handle_post(engine->idem, &parcel->job);
	return NULL;
}

static napi_value
js_ref(napi_env env, napi_callback_info info)
{
	napi_value args[3];
	const struct engine *engine = read_arguments(env, info, args);
	bool on;

	if (engine == NULL || engine->idem == NULL || !OK(napi_get_value_bool(env, args[1], &on)) ||
	    !OK((on ? napi_ref_threadsafe_function : napi_unref_threadsafe_function)(env, engine->receive)))
		return fail(env);
	return NULL;
}

static napi_value
js_close(napi_env env, napi_callback_info info)
{
	napi_value args[3];
	struct engine *engine = read_arguments(env, info, args);
	napi_value promise;
	uint32_t grace_ms;

	if (engine == NULL || engine->idem == NULL || !OK(napi_get_value_uint32(env, args[1], &grace_ms)) ||
	    !OK(napi_ref_threadsafe_function(env, engine->receive)) ||
	    !OK(napi_create_promise(env, &engine->deferred, &promise)))
		return fail(env);
	engine->polls_left = grace_ms / DRAIN_POLL_MS;
	idem_handle_post(engine->idem, &engine->drain);
	return promise;
}

static napi_value
js_stop(napi_env env, napi_callback_info info)
{
	napi_value args[3];
	struct engine *engine = read_arguments(env, info, args);

	if (engine == NULL)
		return fail(env);
	dispose(env, engine);
	return NULL;
}

static napi_value
js_compute(napi_env env, napi_callback_info info)
{
	struct idem_writer out = {0};
	napi_value in, result;
	void *bytes;
	size_t len;

	if (!OK(napi_get_cb_info(env, info, &(size_t){1}, &in, NULL, NULL)) ||
	    !OK(napi_get_buffer_info(env, in, &bytes, &len)))
		return fail(env);
	idem_channel_compute((struct idem_bytes){bytes, len}, &out);
	if (out.failed ||
	    !OK(napi_create_buffer_copy(env, out.len, out.len > 0 ? (void *)out.bytes : "", NULL, &result)))
		result = fail(env);
	free(out.bytes);
	return result;
}

static napi_value
js_lacks_locks(napi_env env, napi_callback_info info)
{
	pthread_mutex_t lock;
	bool works = idem_shared_lock_init(&lock) == IDEM_OK;
	napi_value result;

	(void)info;
	if (works)
		(void)pthread_mutex_destroy(&lock);
	return OK(napi_get_boolean(env, !works, &result)) ? result : fail(env);
}

/* The macro below defines this function without declaring it. */
NAPI_MODULE_EXPORT int32_t node_api_module_get_api_version_v1(void);

NAPI_MODULE_INIT()
{
	static const napi_property_descriptor functions[] = {
		{.utf8name = "open", .method = js_open},
		{.utf8name = "send", .method = js_send},
		{.utf8name = "ref", .method = js_ref},
		{.utf8name = "close", .method = js_close},
		{.utf8name = "stop", .method = js_stop},
		{.utf8name = "compute", .method = js_compute},
		{.utf8name = "beginSummary", .method = js_begin_summary},
		{.utf8name = "extendSummary", .method = js_extend_summary},
		{.utf8name = "endSummary", .method = js_end_summary},
		{.utf8name = "init", .method = js_init},
		{.utf8name = "lacksLocks", .getter = js_lacks_locks},
	};

	return OK(napi_define_properties(env, exports, sizeof functions / sizeof *functions, functions))
	               ? exports
	               : fail(env);
}
