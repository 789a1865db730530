/*
 * Opens and closes the store of this WebAssembly instance, and answers the messages that need no open store.
 * The store's URI, event loop and memory region are never freed.
 */
#include "life.h"

#include <limits.h>
#include <math.h>
#include <stdlib.h>

#include <idem/call.h>
#include <idem/memory.h>
#include <idem/postgres.h>

#include "../src/engine/doubt.h"
#include "../src/host/operator.h"
#include "../src/schema/task.h"
#include "../src/stores/open.h"
#include "output.h"
#include "process.h"
#include "stream.h"
#include "summary.h"
#include "turns.h"

#define DRAIN_POLL_MS 5

static enum { UNUSED, OPEN, STOPPING, ENDED } state;
static struct idem_guard_env env;
static struct store_uri uri;
static char name[IDEM_GATEWAY_SIZE];
static struct idem_driver driver;
static struct idem_operator self;
static struct schema_task schema_task;
/* first_number is the message number of IN_OPEN or IN_INIT, and stop_number that of the last IN_STOP. */
static uint32_t first_number, stop_number;
static size_t stop_extra_ms; /* how long a stop waits for the store after its grace time */
static double stop_at_ms;

static void
fail(uint32_t number, const char *why)
{
	output_post(OUT_FAILED, number, idem_bytes_of(why));
}

static void
compute(uint32_t number, struct idem_bytes in)
{
	struct idem_writer result = {0};

	idem_channel_compute(in, &result);
	if (result.failed)
		fail(number, idem_strerror(IDEM_E_NOMEM));
	else
		output_post(OUT_DONE, number, (struct idem_bytes){result.bytes, result.len});
	free(result.bytes);
}

/* ---- opening ---- */

static void
deliver(struct idem_channel *channel, void *bytes, size_t len)
{
	(void)channel;
	output.failed |= bytes == NULL;
	idem_wire_write_raw(&output, bytes, len);
	free(bytes);
}

static void
report(void *data, const char *sentence)
{
	(void)data;
	output_post(OUT_REPORT, 0, idem_bytes_of(sentence));
}

static int
make_region(struct store_host *host)
{
	host->region_len = idem_uri_size(&uri);
	if (posix_memalign(&host->region, PAGESIZE, host->region_len) != 0)
		return IDEM_E_NOMEM;
	return idem_memory_format(host->region, host->region_len, (struct idem_bytes){"idem", 4});
}

/*
 * Sets the store's timeout, and the extra time for stopping (stop_extra_ms).  The extra time ignores the
 * longer default timeout of some stores, because hosting platforms kill a process that stops slowly.
 */
static void
choose_timeouts(void)
{
	env.store_timeout_ms = uri.timeout_ms != 0 ? uri.timeout_ms : IDEM_DEFAULT_STORE_TIMEOUT_MS;
	stop_extra_ms = 2 * (size_t)env.store_timeout_ms;
	if (uri.timeout_ms == 0 && uri.kind->default_timeout_ms != 0)
		env.store_timeout_ms = uri.kind->default_timeout_ms;
}

static int
open_store(const char *text, char *why, size_t cap)
{
	struct store_host host = {.loop = env.loop, .report = report};
	struct idem_keyring *keyring = NULL;
	int rc = idem_uri_read(text, &uri, why, cap);

	if (rc != IDEM_OK)
		return rc;
	choose_timeouts();
	host.timeout_ms = env.store_timeout_ms;
	rc = idem_uri_read_keyring(&uri, &keyring, why, cap);
	if (rc == IDEM_OK && uri.kind->in_region)
		rc = make_region(&host);
	if (rc == IDEM_OK)
		rc = idem_uri_open(&uri, &host, keyring, &env.store, why, cap);
	idem_keyring_free(keyring);
	return rc;
}

static void *
confirm_opening(void *unused)
{
	const char *why = stream_await_trust();
	size_t start;

	(void)unused;
	if (why != NULL) {
		fail(first_number, why);
		return NULL;
	}
	start = idem_wire_begin_message(&output, OUT_DONE, first_number);
	idem_wire_write_number(&output, stop_extra_ms);
	idem_wire_end_message(&output, start);
	return NULL;
}

static void
begin_opening(struct idem_bytes in)
{
	const char *text = process_read_text(&in);
	char why[1024] = "";
	int rc = idem_poll_loop_new(&env.loop);

	if (rc == IDEM_OK)
		rc = open_store(text, why, sizeof why);
	if (rc != IDEM_OK) {
		fail(first_number, why[0] != '\0' ? why : idem_strerror(rc));
		return;
	}
	idem_doubt_name_gateway(name);
	driver.env = &env;
	driver.uri = &uri;
	driver.name = name;
	driver.schema_version = idem_postgres_schema_version;
	self.channel.driver = &driver;
	self.channel.deliver = deliver;
	idem_operator_start(&self);
	state = OPEN;
	output.failed |= !thread_start(confirm_opening, NULL);
}

/* ---- closing ---- */

static void *
drain_and_close(void *store)
{
	while (env.busy > 0 && now_ms() < stop_at_ms)
		await_turn(now_ms() + DRAIN_POLL_MS);
	/*
	 * With env.store NULL, life_take_turn() no longer runs the event loop.  That loop must not run while
	 * idem_store_close() waits for the server.
	 */
	env.store = NULL;
	idem_store_close(store);
	state = ENDED;
	output_post(OUT_DONE, stop_number, (struct idem_bytes){0});
	return NULL;
}

static void
stop(uint32_t number, uint32_t grace_ms)
{
	stop_number = number;
	stop_at_ms = now_ms() + grace_ms + (double)stop_extra_ms;
	if (state == OPEN) {
		state = STOPPING;
		idem_operator_stop(&self);
		output.failed |= !thread_start(drain_and_close, env.store);
	} else if (state != STOPPING) {
		output_post(OUT_DONE, number, (struct idem_bytes){0});
	}
}

/* ---- PostgreSQL's schema ---- */

static void *
run_init(void *unused)
{
	(void)unused;
	run_schema_task(&schema_task);
	output_post(
		schema_task.is_done ? OUT_DONE : OUT_FAILED, first_number,
		idem_bytes_of(schema_task.output != NULL ? schema_task.output : idem_strerror(IDEM_E_NOMEM)));
	return NULL;
}

static void
begin_init(struct idem_bytes in)
{
	schema_task.uri = process_read_text(&in);
	schema_task.role = process_read_text(&in);
	schema_task.print = idem_wire_read_number(&in) != 0;
	schema_task.upgrade = idem_wire_read_number(&in) != 0;
	schema_task.single_statement = idem_wire_read_number(&in) != 0;
	output.failed |= !thread_start(run_init, NULL);
}

/* ---- messages ---- */

static void
begin_use(uint32_t type, uint32_t number, struct idem_bytes in)
{
	if (state != UNUSED) {
		fail(number, "an instance of the engine serves only one store");
		return;
	}
	state = ENDED; /* begin_opening() changes this to OPEN if it succeeds */
	first_number = number;
	process_read(&in);
	if (type == IN_OPEN)
		begin_opening(in);
	else
		begin_init(in);
}

void
life_obey(uint32_t type, uint32_t number, struct idem_bytes rest)
{
	if (type == IN_COMPUTE)
		compute(number, rest);
	else if (type == IN_OPEN || type == IN_INIT)
		begin_use(type, number, rest);
	else if (type == IN_STOP)
		stop(number, idem_wire_read_number(&rest));
	else if (type == IN_SUMMARIZE)
		summary_add_piece(number, rest);
}

void
life_pass_to_driver(struct idem_bytes message)
{
	if (state == OPEN)
		idem_channel_receive(&self.channel, message.data, message.len);
}

double
life_take_turn(void)
{
	return env.store != NULL ? run_until_idle(env.loop) : HUGE_VAL;
}
