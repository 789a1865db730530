/* Of several PostgreSQL servers the one that was promoted last is used, whatever the others do: hang, come
 * back, or never have gone. */
#define _GNU_SOURCE /* RTLD_NEXT */
#include <dlfcn.h>
#include <netdb.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../../src/stores/postgres/internal.h"
#include "../tools/postgres_connections.h"

#define TIMEOUT_MS 1000
#define OF_THE_STORE "SELECT count(*) FROM pg_stat_activity WHERE usename = 'gateway'"

struct pair {
	struct server_scene scene; /* its server is the old primary, and the first in the URI */
	struct postgres_server newer;
	char uri[256];
};

static void
begin(struct pair *pair)
{
	const struct postgres_server *old = &pair->scene.world.postgres;

	scene_make_postgres(&pair->scene, NULL);
	pair->scene.world.timeout_ms = TIMEOUT_MS;
	postgres_server_start_standby(&pair->newer, old);
	(void)snprintf(pair->uri, sizeof pair->uri,
	               "postgres://gateway@127.0.0.1:%u,127.0.0.1:%u/postgres?connections=2", old->port,
	               pair->newer.port);
	scene_open_uri(&pair->scene, pair->uri);
	(void)scene_recover(&pair->scene);
}

static void
end(struct pair *pair)
{
	scene_close(&pair->scene);
	postgres_server_free(&pair->newer);
	scene_free(&pair->scene);
}

static void
promote(const struct pair *pair)
{
	assert_string_equal(postgres_server_say(&pair->newer, "SELECT pg_promote()"), "t");
}

static struct request
pay(struct pair *pair)
{
	struct request request = scene_key(&pair->scene);
	struct claim claim = scene_win(&pair->scene, &request);

	assert_int_equal(actor_complete(&pair->scene.actor, &request, &claim, bytes_of("paid")),
	                 IDEM_RECORDED);
	return request;
}

/* As a guard does it: until there is an answer. */
static void
assert_replayed(struct pair *pair, const struct request *request)
{
	struct claim found;
	int verdict = IDEM_E_UNAVAILABLE;

	for (int i = 0; i < 200 && verdict < 0; i++) {
		verdict = actor_claim(&pair->scene.actor, request, &found);
		if (verdict < 0)
			scene_run(&pair->scene, 50);
	}
	assert_int_equal(verdict, IDEM_REPLAY);
	claim_free(&found);
}

/* ---- one that hangs ---- */

static void
wake(struct idem_watch *watch)
{
	(void)watch;
}

static void
await_listener(struct pair *pair)
{
	static const char statement[] = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'LISTEN%'";

	for (int i = 0; strcmp(postgres_server_say(&pair->newer, "%s", statement), "1") != 0; i++) {
		assert_true(i < 500);
		scene_run(&pair->scene, 10);
	}
}

/* The kernel still answers for it.  When it goes on, it says what it was asked long ago. */
TEST(a_primary_that_hangs_is_left_for_the_one_that_was_promoted)
{
	struct idem_watch watch = {.changed = wake};
	struct pair pair;
	struct request paid;

	begin(&pair);
	watch.id = scene_key(&pair.scene).id;
	assert_ok(pair.scene.actor.store->ops->watch(pair.scene.actor.store, &watch));
	scene_use_all_connections(&pair.scene);
	postgres_server_signal_all(&pair.scene.world.postgres, SIGSTOP);
	assert_int_equal(scene_claim(&pair.scene), IDEM_E_INDOUBT);
	promote(&pair);
	(void)scene_recover(&pair.scene);
	paid = pay(&pair);
	await_listener(&pair);
	postgres_server_signal_all(&pair.scene.world.postgres, SIGCONT);
	scene_use_all_connections(&pair.scene);
	assert_replayed(&pair, &paid);
	postgres_server_await(&pair.scene.world.postgres, OF_THE_STORE, "0");
	pair.scene.actor.store->ops->unwatch(pair.scene.actor.store, &watch);
	end(&pair);
}

static atomic_bool name_has_moved;

/* libpq and the store call this one. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found)
{
	static int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

	if (name != NULL && strcmp(name, "silent.invalid") == 0) {
		(void)sleep(60);
		return EAI_AGAIN;
	}
	if (name != NULL && strcmp(name, "moving.invalid") == 0 && !(hints->ai_flags & AI_NUMERICHOST))
		name = name_has_moved ? "127.0.0.2" : "127.0.0.1";
	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	return real(name, service, hints, found);
}

TEST(a_name_that_nobody_resolves_keeps_nobody_from_the_other_host)
{
	struct server_scene scene;
	char uri[128];

	scene_make_postgres(&scene, NULL);
	scene.world.timeout_ms = TIMEOUT_MS;
	(void)snprintf(uri, sizeof uri, "postgres://gateway@silent.invalid,127.0.0.1:%u/postgres",
	               scene.world.postgres.port);
	scene_open_uri(&scene, uri);
	(void)scene_recover(&scene);
	assert_string_equal(scene.world.report, "");
	scene_free(&scene);
}

/* ---- one that comes back ---- */

static void
fail_over(struct pair *pair)
{
	postgres_server_end(&pair->scene.world.postgres, SIGQUIT);
	promote(pair);
	(void)scene_recover(&pair->scene);
}

static void
open_again(struct pair *pair, const char *uri)
{
	scene_close(&pair->scene);
	pair->scene.world.report[0] = '\0';
	scene_open_uri(&pair->scene, uri);
}

/* As nginx does it with a service in a file. */
static void
put_service(const struct pair *pair)
{
	char path[128];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/services", pair->newer.directory);
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fprintf(file,
	                    "[keys]\nhost=127.0.0.1,127.0.0.1\nport=%u,%u\ndbname=postgres\nuser=gateway\n",
	                    pair->scene.world.postgres.port, pair->newer.port) > 0);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(setenv("PGSERVICEFILE", path, 1), 0);
}

TEST(an_old_primary_that_comes_back_is_not_used_by_those_who_begin)
{
	struct pair pair;
	struct request paid;

	begin(&pair);
	fail_over(&pair);
	paid = pay(&pair);
	postgres_server_start_again(&pair.scene.world.postgres);
	open_again(&pair, pair.uri);
	assert_replayed(&pair, &paid);
	put_service(&pair);
	open_again(&pair, "postgres://?service=keys");
	assert_replayed(&pair, &paid);
	assert_int_equal(unsetenv("PGSERVICEFILE"), 0);
	end(&pair);
}

/* Nor by those who know the newer one, though that one is away. */
TEST(an_old_primary_that_comes_back_is_not_used_while_the_newer_one_is_away)
{
	struct pair pair;
	struct request paid;

	begin(&pair);
	fail_over(&pair);
	paid = pay(&pair);
	postgres_server_start_again(&pair.scene.world.postgres);
	postgres_server_end(&pair.newer, SIGQUIT);
	scene_await_report(&pair.scene, "a server reached at this address is on timeline 1, but another "
	                                "server was promoted to timeline 2");
	for (int i = 0; i < 10; i++) {
		assert_true(actor_claim(&pair.scene.actor, &paid, NULL) < 0);
		scene_run(&pair.scene, 100);
	}
	postgres_server_start_again(&pair.newer);
	assert_replayed(&pair, &paid);
	end(&pair);
}

/* ---- one that never went ---- */

TEST(all_connections_leave_the_old_primary_as_soon_as_one_has_found_the_newer)
{
	struct pair pair;
	struct request paid;

	begin(&pair);
	promote(&pair);
	scene_use_all_connections(&pair.scene);
	paid = pay(&pair);
	assert_replayed(&pair, &paid);
	postgres_server_await(&pair.scene.world.postgres, OF_THE_STORE, "0");
	assert_string_equal(
		postgres_server_say(&pair.newer, "SELECT count(*) FROM idem.cells WHERE state = 'stored'"),
		"1");
	end(&pair);
}

/* As a provider fails over: one name, which moves, and an old primary that still takes writes. */
TEST(all_connections_follow_the_name_and_no_request_is_refused)
{
	static const char *const elsewhere[] = {"listen_addresses=127.0.0.2", NULL};
	struct idem_watch watch = {.changed = wake};
	struct pair pair;
	uint64_t until_ms;

	begin(&pair);
	postgres_server_end(&pair.newer, SIGINT);
	pair.newer.more = elsewhere;
	pair.newer.port = pair.scene.world.postgres.port;
	postgres_server_start_again(&pair.newer);
	(void)snprintf(pair.uri, sizeof pair.uri, "postgres://gateway@moving.invalid:%u/postgres",
	               pair.newer.port);
	pair.scene.world.timeout_ms = 10000;
	open_again(&pair, pair.uri);
	watch.id = scene_key(&pair.scene).id;
	assert_ok(pair.scene.actor.store->ops->watch(pair.scene.actor.store, &watch));
	scene_use_all_connections(&pair.scene);
	promote(&pair);
	(void)pay(&pair);
	name_has_moved = true;
	until_ms = scene_now_ms(&pair.scene) + 30000;
	while (strcmp(postgres_server_say(&pair.scene.world.postgres, OF_THE_STORE), "0") != 0) {
		int verdict = scene_claim(&pair.scene);

		/* The old primary's answer does not count once the new one is known: a guard repeats the
		 * claim. */
		assert_true(verdict == IDEM_EXECUTE || verdict == IDEM_E_INDOUBT);
		assert_true(scene_now_ms(&pair.scene) < until_ms);
	}
	await_listener(&pair);
	scene_await_report(&pair.scene, "the store has lost data");
	assert_null(strstr(pair.scene.world.report, "cannot"));
	pair.scene.actor.store->ops->unwatch(pair.scene.actor.store, &watch);
	end(&pair);
}
