/* The driver and its store, as WebAssembly.  node/lib/wasm/instance.js makes an instance for each store. */
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>

#include <idem/call.h>
#include <idem/memory.h>
#include <idem/postgres.h>

#include "../node/src/schema.h"
#include "../src/engine/doubt.h"
#include "../src/host/operator.h"
#include "../src/stores/open.h"
#include "turns.h"

#define DRAIN_POLL_MS 5

/* Calls opened() and returns NULL, or returns why the store cannot be opened. */
const char *EXPORTED(open)(const char *text);
void EXPORTED(receive)(const void *bytes, size_t len);
/* Gives the loop its turn.  Returns the milliseconds until its next timer, or -1. */
int EXPORTED(run)(void);
/* Returns the address and the length of the result, which last until the next call.  NULL: out of memory. */
const struct idem_bytes *EXPORTED(compute)(const void *bytes, size_t len);
/* Gives up all requests, waits for background work, and calls finished().  A second call changes the wait. */
void EXPORTED(close)(double grace_ms);
/* Makes or prints PostgreSQL's schema, and calls finished().  It keeps the texts. */
void EXPORTED(init)(char *text, char *role, bool print, bool upgrade);

void IMPORTED(opened)(const char *kind, bool encrypted, double timeout_ms);
void IMPORTED(deliver)(struct idem_channel *channel, void *bytes, size_t len);
void IMPORTED(report)(void *unused, const char *sentence);
void IMPORTED(finished)(bool is_done, const char *output);

static struct idem_guard_env env;
static struct store_uri uri;
static char name[IDEM_GATEWAY_SIZE];
static struct idem_driver driver;
static struct idem_operator self;
static double close_at_ms; /* 0 until the store is being closed */

static int
make_region(struct store_host *host)
{
	host->region_len = idem_uri_size(&uri);
	if (posix_memalign(&host->region, PAGESIZE, host->region_len) != 0)
		return IDEM_E_NOMEM;
	return idem_memory_format(host->region, host->region_len, (struct idem_bytes){"idem", 4});
}

static int
open_store(const char *text, char *why, size_t cap)
{
	struct store_host host = {.loop = env.loop, .report = report};
	struct idem_keyring *keyring = NULL;
	int rc = idem_uri_read(text, &uri, why, cap);

	if (rc != IDEM_OK)
		return rc;
	env.store_timeout_ms = uri.timeout_ms != 0 ? uri.timeout_ms : IDEM_DEFAULT_STORE_TIMEOUT_MS;
	host.timeout_ms = env.store_timeout_ms;
	rc = idem_uri_read_keyring(&uri, &keyring, why, cap);
	if (rc == IDEM_OK && uri.kind->in_region)
		rc = make_region(&host);
	if (rc == IDEM_OK)
		rc = idem_uri_open(&uri, &host, keyring, &env.store, why, cap);
	idem_keyring_free(keyring);
	return rc;
}

/* Frees nothing: all memory goes with the instance. */
const char *
module_open(const char *text)
{
	static char why[1024];
	int rc = idem_poll_loop_new(&env.loop);

	if (rc == IDEM_OK)
		rc = open_store(text, why, sizeof why);
	if (rc != IDEM_OK)
		return why[0] != '\0' ? why : idem_strerror(rc);
	idem_doubt_name_gateway(name);
	driver.env = &env;
	driver.uri = &uri;
	driver.name = name;
	driver.schema_version = idem_postgres_schema_version;
	self.channel.driver = &driver;
	self.channel.deliver = deliver;
	idem_operator_start(&self);
	opened(uri.kind->name, uri.key_file != NULL, (double)env.store_timeout_ms);
	return NULL;
}

void
module_receive(const void *bytes, size_t len)
{
	if (close_at_ms == 0)
		idem_channel_receive(&self.channel, bytes, len);
}

int
module_run(void)
{
	return env.store != NULL ? run_until_idle(env.loop) : -1;
}

const struct idem_bytes *
module_compute(const void *bytes, size_t len)
{
	static struct idem_writer out;
	static struct idem_bytes result;

	out.len = 0;
	out.failed = false;
	idem_channel_compute((struct idem_bytes){bytes, len}, &out);
	result = (struct idem_bytes){out.bytes, out.len};
	return out.failed ? NULL : &result;
}

static void
start_thread(void *(*run)(void *), void *data)
{
	if (pthread_create(&(pthread_t){0}, NULL, run, data) != 0)
		finished(false, idem_strerror(IDEM_E_NOMEM));
}

static void *
drain_and_close(void *store)
{
	while (env.busy > 0 && now_ms() < close_at_ms)
		await_turn(now_ms() + DRAIN_POLL_MS);
	env.store = NULL; /* the loop must not run while closing waits for the server */
	idem_store_close(store);
	finished(true, "");
	return NULL;
}

void
module_close(double grace_ms)
{
	if (close_at_ms == 0) {
		idem_operator_stop(&self);
		start_thread(drain_and_close, env.store);
	}
	close_at_ms = now_ms() + grace_ms + 2 * (double)env.store_timeout_ms;
}

static void *
run_init(void *data)
{
	struct schema_task *task = data;

	run_schema_task(task);
	finished(task->is_done, task->output != NULL ? task->output : idem_strerror(IDEM_E_NOMEM));
	return NULL;
}

void
module_init(char *text, char *role, bool print, bool upgrade)
{
	static struct schema_task task;

	task = (struct schema_task){.uri = text, .role = role, .print = print, .upgrade = upgrade};
	start_thread(run_init, &task);
}
