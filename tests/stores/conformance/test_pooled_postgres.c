/* The PostgreSQL store behind a pooler that hands out a connection for each transaction, held to what every
 * store promises. */
#include "../tools/pooler.h"
#include "../tools/server_world.h"
#include "conformance.h"

#include <stdio.h>
#include <string.h>

/* Whether it answers in time is not asked here, and the machine may be busy. */
#define TIMEOUT_MS 10000

struct pooled_world {
	struct server_world world;
	struct pooler pooler;
};

static struct idem_store *
open_handle(struct conformance *fixture, struct idem_loop *loop)
{
	struct pooled_world *pooled = fixture->data;

	return server_world_open(&pooled->world, loop);
}

static void
advance(struct conformance *fixture, uint64_t ms)
{
	(void)fixture;
	server_world_advance(ms);
}

/* Behind a pooler nothing may be locked for a session. */
static bool
has_left_locks(struct pooled_world *pooled)
{
	const char *locks = postgres_server_say(&pooled->world.postgres,
	                                        "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'");

	if (locks != NULL && strcmp(locks, "0") == 0)
		return false;
	(void)fprintf(stderr, "advisory locks: %s\n", locks != NULL ? locks : "no answer");
	return true;
}

static int
complaints(struct conformance *fixture)
{
	static const char expected[] = "LISTEN does not work through a pooler";
	struct pooled_world *pooled = fixture->data;
	int failed = 0;

	for (char *line = strtok(pooled->world.report, "\n"); line != NULL; line = strtok(NULL, "\n"))
		if (strstr(line, expected) == NULL) {
			(void)fprintf(stderr, "it complained: %s\n", line);
			failed++;
		}
	return failed;
}

static bool
choose_variant(const struct postgres_server *server, const char *variant)
{
	return strcmp(variant, "no-fast-path") == 0 &&
	       strcmp(postgres_server_say(server, "REVOKE ALL ON FUNCTION idem.swap_one FROM gateway"), "") ==
	               0;
}

int
main(int argc, char **argv)
{
	struct pooled_world pooled;
	struct conformance fixture = {
		.name = "pooled postgres",
		.takes_riders = argc == 1,
		.unit_ms = 350,
		.payload_max = (size_t)5 << 20,
		.open = open_handle,
		.advance = advance,
		.complaints = complaints,
		.sleeps = true,
		.data = &pooled,
	};
	int failed;

	server_world_make_postgres(&pooled.world, NULL);
	if (argc > 1 && !choose_variant(&pooled.world.postgres, argv[1])) {
		(void)fprintf(stderr, "cannot set up the variant \"%s\": give no-fast-path\n", argv[1]);
		server_world_free(&pooled.world);
		return 2;
	}
	pooled.world.timeout_ms = TIMEOUT_MS;
	pooler_start(&pooled.pooler, &pooled.world.postgres, 3);
	(void)snprintf(pooled.world.uri, sizeof pooled.world.uri, "postgres://gateway@127.0.0.1:%u/postgres",
	               pooled.pooler.port);
	failed = conformance_run(&fixture);
	if (pooled.world.reports == 0) {
		(void)fprintf(stderr, "it did not notice the pooler\n");
		failed++;
	}
	failed += has_left_locks(&pooled);
	pooler_free(&pooled.pooler);
	server_world_free(&pooled.world);
	return failed;
}
