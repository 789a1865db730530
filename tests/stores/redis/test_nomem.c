/* Every allocation of the Redis store, and of what it uses, fails once: each request has its answer, what was
 * asked is settled as soon as there is memory, and nothing leaks. */
#include <openssl/crypto.h>

#include "../../support/test.h"
#include "../servers/nomem.h"

/* ---- memory ---- */

/* OpenSSL's allocations, which the store's buffers use too, go to the functions that the linker wraps. */

static void *
allocate(size_t size, const char *file, int line)
{
	(void)file;
	(void)line;
	return malloc(size);
}

static void *
reallocate(void *memory, size_t size, const char *file, int line)
{
	(void)file;
	(void)line;
	return realloc(memory, size);
}

static void
release_memory(void *memory, const char *file, int line)
{
	(void)file;
	(void)line;
	free(memory);
}

/* ---- tests ---- */

/* There may be no other command that would take the WAIT along. */
TEST(nobody_waits_for_ever_for_replicas)
{
	struct nomem *nomem = nomem_new(true, NULL, "&wait_replicas=1,1000");
	struct redis_server other = {0};

	nomem_open(nomem);
	redis_server_start_replica(&other, &nomem->world.redis);
	nomem_fail_each(nomem, nomem_nothing, nomem_claim, 4);
	nomem_fail_each(nomem, nomem_claim, nomem_complete, 4);
	nomem_free(nomem);
	redis_server_free(&other);
}

/* The check for shards goes along with a connection's first two swaps. */
static void
begin_batches(struct nomem *nomem)
{
	nomem_close(nomem);
	nomem_open_and_claim(nomem);
	nomem_complete(nomem);
	nomem->request.id.b[0] ^= 0x80;
}

TEST(every_allocation_for_batches_may_fail)
{
	struct nomem *nomem = nomem_new(true, NULL, "&batch=on");

	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_close, nomem_open_and_claim, 64);
	nomem_fail_each(nomem, begin_batches, nomem_claim_and_complete, 8);
	nomem_free(nomem);
}

static void
assert_all_may_fail_at(struct nomem *nomem, const char *form, unsigned port)
{
	(void)snprintf(nomem->world.uri, sizeof nomem->world.uri, form, port);
	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_nothing, nomem_claim, 3);
	nomem_fail_each(nomem, nomem_close, nomem_open_and_claim, 15);
	nomem_fail_each(nomem, nomem_claim, nomem_watch_its_end, 8);
	nomem_fail_each(nomem, nomem_close, nomem_open_and_watch, 20);
	nomem_free(nomem);
}

TEST(every_allocation_for_a_cluster_may_fail)
{
	struct nomem *nomem;
	char bus[8];
	const char *const more[] = {"--cluster-enabled", "yes", "--cluster-port", bus, NULL};

	(void)snprintf(bus, sizeof bus, "%u", free_port());
	nomem = nomem_new(true, more, "");
	assert_string_equal(redis_server_say(&nomem->world.redis, "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");
	redis_server_await(&nomem->world.redis, "CLUSTER INFO", "cluster_state:ok");
	assert_all_may_fail_at(nomem, "redis+cluster://127.0.0.1:%u?connections=1", nomem->world.redis.port);
}

static void
set_slot(const struct redis_server *server, const char *state, const struct redis_server *other)
{
	char id[64], slot[8];

	(void)snprintf(id, sizeof id, "%s", redis_server_say(other, "CLUSTER MYID"));
	(void)snprintf(slot, sizeof slot, "%s", redis_server_say(server, "CLUSTER KEYSLOT x"));
	redis_server_await(server, "CLUSTER NODES", id);
	redis_server_await(server, "CLUSTER INFO", "cluster_state:ok");
	assert_string_equal(redis_server_say(server, "CLUSTER SETSLOT %s %s %s", slot, state, id), "OK");
}

static unsigned long
calls_of(const struct redis_server *server, const char *name)
{
	const char *line = strstr(redis_server_say(server, "INFO commandstats"), name);

	assert_non_null(line);
	return strtoul(line + strlen(name) + strlen("calls="), NULL, 10);
}

/* A large response makes the link's buffer grow between ASKING and its command.  Both go out, or neither. */
TEST(every_allocation_after_an_ask_may_fail)
{
	static const char large[300000] = "the answer";
	char bus[8];
	const char *const more[] = {"--cluster-enabled", "yes", "--cluster-port", bus, NULL};
	struct redis_server target = {0}, *source;
	struct nomem *nomem;

	(void)snprintf(bus, sizeof bus, "%u", free_port());
	nomem = nomem_new(true, more, "");
	source = &nomem->world.redis;
	(void)snprintf(bus, sizeof bus, "%u", free_port());
	redis_server_start(&target, more);
	assert_string_equal(redis_server_say(source, "CLUSTER ADDSLOTSRANGE 1 16383"), "OK");
	assert_string_equal(redis_server_say(&target, "CLUSTER ADDSLOTS 0"), "OK");
	assert_string_equal(redis_server_say(source, "CLUSTER MEET 127.0.0.1 %u %s", target.port, bus), "OK");
	set_slot(&target, "IMPORTING", source);
	set_slot(source, "MIGRATING", &target);
	(void)snprintf(nomem->world.uri, sizeof nomem->world.uri,
	               "redis+cluster://127.0.0.1:%u?connections=1&prefix={x}", source->port);
	nomem->response = (struct idem_bytes){large, sizeof large};
	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_claim, nomem_complete, 5);
	nomem_replay(nomem);
	assert_string_equal(redis_server_say(source, "DBSIZE"), "0");
	/* The probe of each connection has loaded the scripts. */
	assert_int_equal(calls_of(&target, "cmdstat_asking:"), calls_of(&target, "cmdstat_evalsha:"));
	nomem_free(nomem);
	redis_server_free(&target);
}

TEST(every_allocation_for_sentinels_may_fail)
{
	struct nomem *nomem = nomem_new(true, NULL, "");
	struct redis_server other = {0};

	redis_server_start_sentinel(&other, &nomem->world.redis, 1);
	assert_all_may_fail_at(nomem, "redis+sentinel://127.0.0.1:%u/shop?connections=1", other.port);
	redis_server_free(&other);
}

int
main(void)
{
	if (CRYPTO_set_mem_functions(allocate, reallocate, release_memory) != 1)
		return 1;
	return tests_run(NULL, NULL);
}
