/* The driver over a memory store, as WebAssembly.  lib/wasm.js makes an instance for each store. */
#include <imported.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>

#include <idem/call.h>
#include <idem/memory.h>

#include "../../src/host/channel.h"
#include "../../src/stores/kinds.h"

#define EXPORTED(name) __attribute__((export_name(#name))) module_##name

/* Returns NULL, or why the store cannot be opened. */
const char *EXPORTED(open)(const char *text);
void EXPORTED(receive)(const void *bytes, size_t len);
/* Fires the timers that are due.  Returns the milliseconds until the next one, or -1. */
int EXPORTED(run)(void);
/* Returns the address and the length of the result, which last until the next call.  NULL: out of memory. */
const struct idem_bytes *EXPORTED(check)(const void *options, size_t len);
void IMPORTED(deliver)(struct idem_channel *channel, void *bytes, size_t len);

static struct idem_guard_env env = {.store_timeout_ms = IDEM_DEFAULT_STORE_TIMEOUT_MS};
static struct store_uri uri;
static struct idem_driver driver;
static struct idem_channel channel;
static bool is_idle;
static int idle_ms;

/* In the place of stores/kinds.c, for the parser of URIs. */
const struct store_kind idem_kinds[] = {
	{
		.name = "memory",
		.schemes = (const char *const[]){"memory:", NULL},
		.options = (const struct uri_option[]){{URI_OPTION("size"), .type = URI_OPTION_SIZE}, {0}},
		.uri_usage = "\"memory:\", or \"memory:?size=SIZE\"",
		.option_cure = "a memory store has one option: \"memory:?size=SIZE\"",
		.min_size = IDEM_MEMORY_MIN_BYTES,
		.max_size = 1 << 30,
		.default_size = 64 << 20,
		.min_size_text = "1m",
		.max_size_text = "1g",
		.in_region = true,
	},
	{0},
};

const struct store_kind *
idem_kind_find(const char *text)
{
	return idem_scheme_find(idem_kinds->schemes, text) != NULL ? idem_kinds : NULL;
}

/* Frees nothing: all memory goes with the instance. */
const char *
module_open(const char *text)
{
	static char why[1024];
	static struct idem_memory_options options;
	struct uri_fault fault;
	int rc;

	if (idem_uri_parse(text, &uri, &fault) != IDEM_OK) {
		idem_uri_explain(&fault, why, sizeof why);
		return why;
	}
	if (uri.key_file != NULL)
		return "the WebAssembly engine cannot encrypt: remove key_file from the URI";
	options.len = idem_uri_size(&uri);
	if (posix_memalign(&options.region, PAGESIZE, options.len) != 0 ||
	    idem_poll_loop_new(&env.loop) != IDEM_OK)
		return idem_strerror(IDEM_E_NOMEM);
	options.loop = env.loop;
	driver.env = &env;
	driver.uri = &uri;
	driver.name = "wasm";
	channel.driver = &driver;
	channel.deliver = deliver;
	rc = idem_memory_format(options.region, options.len, (struct idem_bytes){"idem", 4});
	if (rc == IDEM_OK)
		rc = idem_memory_open(&options, &env.store);
	return rc == IDEM_OK ? NULL : idem_strerror(rc);
}

void
module_receive(const void *bytes, size_t len)
{
	idem_channel_receive(&channel, bytes, len);
}

const struct idem_bytes *
module_check(const void *options, size_t len)
{
	static struct idem_writer out;
	static struct idem_bytes result;

	out.len = 0;
	out.failed = false;
	idem_channel_check_options((struct idem_bytes){options, len}, &out);
	result = (struct idem_bytes){out.bytes, out.len};
	return out.failed ? NULL : &result;
}

/* Where the loop would sleep, it stops instead, and JavaScript sets a timer. */
int
poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
	(void)fds;
	(void)count;
	is_idle = timeout_ms != 0;
	idle_ms = timeout_ms;
	return 0;
}

int
module_run(void)
{
	is_idle = false;
	return idem_poll_loop_run(env.loop, &is_idle, -1) == IDEM_OK ? idle_ms : -1;
}
