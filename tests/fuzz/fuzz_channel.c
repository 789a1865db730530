/*
 * What a package sends to a channel.  Input: messages, on a new memory store.  The rest of a message whose
 * type is not the channel's goes to idem_channel_compute().
 */
#include "fuzz.h"
#include "host/channel.h"
#include "stores/kinds.h"

#define FIRST_OTHER_TYPE 32

static void
check_replies(struct idem_channel *channel, void *bytes, size_t len)
{
	(void)channel;
	require(bytes != NULL);
	for (struct idem_bytes in = {bytes, len}; in.len > 0;) {
		require(idem_wire_read_number(&in) <= IDEM_REPLY_FAIL);
		(void)idem_wire_read_number(&in);
		require(idem_wire_read_bytes(&in).len > 0);
	}
	free(bytes);
}

static void
compute(struct idem_bytes in)
{
	char *copy = exact_copy(in.data, in.len);
	struct idem_writer out = {0};

	idem_channel_compute((struct idem_bytes){copy, in.len}, &out);
	free(out.bytes);
	free(copy);
}

static void
take_turn(struct idem_loop *loop)
{
	const bool stop = false;

	require(idem_poll_loop_run(loop, &stop, 0) != IDEM_E_SYSTEM);
}

static void
send_messages(struct idem_channel *channel, struct idem_bytes in)
{
	while (in.len > 0) {
		const struct idem_bytes before = in;
		uint32_t type = idem_wire_read_number(&in);
		struct idem_bytes rest;

		(void)idem_wire_read_number(&in);
		rest = idem_wire_read_bytes(&in);
		if (type >= FIRST_OTHER_TYPE)
			compute(rest);
		else
			idem_channel_receive(channel, before.data, before.len - in.len);
		take_turn(channel->driver->env->loop);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static _Alignas(4096) char region[IDEM_MEMORY_MIN_BYTES];
	static struct idem_driver driver;
	static struct idem_channel channel;
	struct idem_memory_options options = {.region = region, .len = sizeof region};
	struct idem_guard_env env = {.store_timeout_ms = 1000};
	struct uri_fault fault;
	struct store_uri uri;

	require(idem_uri_parse("memory:", &uri, &fault) == IDEM_OK);
	require(idem_poll_loop_new(&env.loop) == IDEM_OK);
	options.loop = env.loop;
	memset(region, 0, sizeof region);
	require(idem_memory_format(region, sizeof region, (struct idem_bytes){"fuzz", 4}) == IDEM_OK);
	require(idem_memory_open(&options, &env.store) == IDEM_OK);
	driver = (struct idem_driver){.env = &env, .uri = &uri, .name = "fuzz"};
	channel = (struct idem_channel){.driver = &driver, .deliver = check_replies};

	send_messages(&channel, (struct idem_bytes){data, size});

	idem_channel_stop(&channel);
	while (env.busy > 0)
		take_turn(env.loop);
	idem_store_close(env.store);
	idem_poll_loop_free(env.loop);
	idem_uri_free(&uri);
	return 0;
}
