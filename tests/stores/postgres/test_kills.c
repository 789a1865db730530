/* The PostgreSQL store, while its users are killed: what they had sent half, and what they were not told. */
#include "../../support/test.h"
#include "../tools/kills.h"
#include "../tools/server_world.h"

static struct server_world world;

/* Each row is a whole cell, which ends some time and is looked at by then; and nothing is held for the dead.
 */
static const char look_at_all[] =
	"SELECT coalesce((SELECT 'a row: ' || c::text FROM idem.cells c WHERE attempt < 1 OR lease_ms < 0 "
	"OR expires <> written + idem.cell_keep_ms(state, lease_ms, retain_ms) * interval '1 millisecond' "
	"OR created > written OR (state <> 'stored' AND payload <> '') LIMIT 1), "
	"(SELECT 'a transaction: ' || query FROM pg_stat_activity WHERE usename = 'gateway' "
	"AND state LIKE 'idle in transaction%' LIMIT 1), '')";

static int
verify(struct idem_store *store, char *buf, size_t cap)
{
	const char *answer = postgres_server_say(&world.postgres, "%s", look_at_all);

	(void)store;
	assert_non_null(answer);
	(void)snprintf(buf, cap, "%s", answer);
	return buf[0] == '\0' ? IDEM_OK : IDEM_E_CORRUPT;
}

TEST(no_kill_damages_the_store_or_changes_an_answer)
{
	const struct kills kills = {
		.open = server_world_open_quietly, .data = &world, .verify = verify, .instants_us = 60000};

	server_world_make_postgres(&world, NULL);
	kills_run(&kills);
	server_world_free(&world);
}
