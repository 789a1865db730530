/* Every allocation of the Redis store, and of what it uses, fails once: each request has its answer, what was
 * asked is settled as soon as there is memory, and nothing leaks. */
#include <openssl/crypto.h>

#include "../../support/test.h"
#include "../servers/nomem.h"
#include "../tools/server_world.h"

/* ---- memory ---- */

/* The linker sends the library's calls here, and hiredis'. */

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
char *__real_strdup(const char *text);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);
char *__wrap_strdup(const char *text);

void *
__wrap_malloc(size_t size)
{
	return nomem_fails_now() ? NULL : __real_malloc(size);
}

void *
__wrap_calloc(size_t count, size_t size)
{
	return nomem_fails_now() ? NULL : __real_calloc(count, size);
}

void *
__wrap_realloc(void *memory, size_t size)
{
	return nomem_fails_now() ? NULL : __real_realloc(memory, size);
}

char *
__wrap_strdup(const char *text)
{
	return nomem_fails_now() ? NULL : __real_strdup(text);
}

/* OpenSSL's, through which the store's buffers go too. */

static void *
allocate(size_t size, const char *file, int line)
{
	(void)file;
	(void)line;
	return __wrap_malloc(size);
}

static void *
reallocate(void *memory, size_t size, const char *file, int line)
{
	(void)file;
	(void)line;
	return __wrap_realloc(memory, size);
}

static void
release_memory(void *memory, const char *file, int line)
{
	(void)file;
	(void)line;
	free(memory);
}

/* ---- the bench ---- */

struct bench {
	struct server_world world;
	struct redis_server other; /* a replica, or a Sentinel */
	struct nomem nomem;
};

static struct bench *bench;

static int
open_store(void *data, struct idem_loop *loop, struct idem_store **ret)
{
	(void)data;
	return server_world_try_to_open(&bench->world, loop, ret);
}

/* A server, and no store yet. */
static void
bench_make_server(const char *const *more)
{
	bench = calloc(1, sizeof *bench);
	assert_non_null(bench);
	server_world_make_redis(&bench->world, more);
	bench->world.timeout_ms = NOMEM_TIMEOUT_MS;
	bench->nomem.open = open_store;
	nomem_make(&bench->nomem);
}

static void
bench_make(const char *options)
{
	bench_make_server(NULL);
	(void)snprintf(bench->world.uri, sizeof bench->world.uri, "unix:%s?connections=1%s",
	               bench->world.redis.socket, options);
	nomem_open(&bench->nomem);
}

static void
bench_free(void)
{
	nomem_free(&bench->nomem);
	server_world_free(&bench->world);
	if (bench->other.pid != 0)
		redis_server_free(&bench->other);
	free(bench);
}

static void
fail_each(nomem_deed *before, nomem_deed *during, unsigned long at_least)
{
	nomem_fail_each(&bench->nomem, before, during, at_least);
}

/* ---- tests ---- */

TEST(every_allocation_for_a_request_may_fail)
{
	bench_make("");
	fail_each(nomem_nothing, nomem_claim, 3);
	fail_each(nomem_claim, nomem_renew, 3);
	fail_each(nomem_claim, nomem_complete, 3);
	fail_each(nomem_claim, nomem_release, 3);
	fail_each(nomem_claim_and_complete, nomem_replay, 4);
	bench_free();
}

TEST(every_allocation_of_the_beginning_may_fail)
{
	bench_make("&db=3&prefix=x:");
	fail_each(nomem_close, nomem_open_and_claim, 10);
	fail_each(nomem_close, nomem_open_and_watch, 15);
	bench_free();
}

TEST(every_allocation_for_a_watch_may_fail)
{
	bench_make("");
	fail_each(nomem_claim, nomem_watch_its_end, 8);
	bench_free();
}

/* There may be no other command that would take the WAIT along. */
TEST(nobody_waits_for_ever_for_replicas)
{
	char port[8];
	const char *const more[] = {"--replicaof", "127.0.0.1", port, NULL};

	bench_make("&wait_replicas=1,1000");
	(void)snprintf(port, sizeof port, "%u", bench->world.redis.port);
	redis_server_start(&bench->other, more);
	redis_server_await(&bench->world.redis, "INFO replication", "state=online");
	fail_each(nomem_nothing, nomem_claim, 4);
	fail_each(nomem_claim, nomem_complete, 4);
	bench_free();
}

static void
assert_all_may_fail_at(const char *form, unsigned port)
{
	(void)snprintf(bench->world.uri, sizeof bench->world.uri, form, port);
	nomem_open(&bench->nomem);
	fail_each(nomem_nothing, nomem_claim, 3);
	fail_each(nomem_close, nomem_open_and_claim, 15);
	fail_each(nomem_claim, nomem_watch_its_end, 8);
	fail_each(nomem_close, nomem_open_and_watch, 20);
	bench_free();
}

TEST(every_allocation_for_a_cluster_may_fail)
{
	char bus[8];
	const char *const more[] = {"--cluster-enabled", "yes", "--cluster-port", bus, NULL};

	(void)snprintf(bus, sizeof bus, "%u", free_port());
	bench_make_server(more);
	assert_string_equal(redis_server_say(&bench->world.redis, "CLUSTER ADDSLOTSRANGE 0 16383"), "OK");
	redis_server_await(&bench->world.redis, "CLUSTER INFO", "cluster_state:ok");
	assert_all_may_fail_at("redis+cluster://127.0.0.1:%u?connections=1", bench->world.redis.port);
}

TEST(every_allocation_for_sentinels_may_fail)
{
	static const char *const more[] = {"--sentinel", NULL};

	bench_make_server(NULL);
	redis_server_start(&bench->other, more);
	assert_string_equal(redis_server_say(&bench->other, "SENTINEL MONITOR shop 127.0.0.1 %u 1",
	                                     bench->world.redis.port),
	                    "OK");
	assert_all_may_fail_at("redis+sentinel://127.0.0.1:%u/shop?connections=1", bench->other.port);
}

int
main(void)
{
	if (CRYPTO_set_mem_functions(allocate, reallocate, release_memory) != 1)
		return 1;
	return tests_run(NULL, NULL);
}
