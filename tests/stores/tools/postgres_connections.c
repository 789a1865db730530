/* All connections that a PostgreSQL store may have. */
#include "postgres_connections.h"

#include "../../../src/stores/postgres/internal.h"

#define PATIENCE_MS 10000
#define TURN_MS 10

/* One of several requests at the same time. */
struct overlap {
	struct idem_io io;
	struct server_scene *scene;
	bool answered;
};

static bool
all_are_up(const struct server_scene *scene)
{
	const struct postgres_store *store = (const struct postgres_store *)scene->actor.store;

	return idem_postgres_count_connections(store, CONNECTION_UP) == store->shared.uri.connections;
}

static void
note_answer(struct idem_io *io)
{
	struct overlap *overlap = (struct overlap *)(void *)io;

	overlap->scene->actor.store->ops->release(overlap->scene->actor.store, io);
	overlap->answered = true;
}

/* Asks for a new key while the one before waits for a lock: the last one needs the last connection. */
static void
overlap(struct server_scene *scene)
{
	struct overlap asked[CONNECTIONS_MAX];
	struct idem_store *store = scene->actor.store;
	size_t count = ((struct postgres_store *)store)->shared.uri.connections;

	assert_string_equal(postgres_server_say(&scene->world.postgres, "BEGIN; LOCK idem.cells"), "");
	for (size_t i = 0; i < count; i++) {
		asked[i] = (struct overlap){.scene = scene};
		asked[i].io = (struct idem_io){.id = scene_key(scene).id,
		                               .expect = actor_tag(),
		                               .write = {.tag = actor_tag()},
		                               .done = note_answer};
		assert_int_equal(store->ops->cas(store, &asked[i].io), IDEM_PENDING);
		scene_run(scene, TURN_MS);
	}
	assert_string_equal(postgres_server_say(&scene->world.postgres, "COMMIT"), "");
	for (size_t i = 0; i < count; i++)
		assert_ok(idem_poll_loop_run(scene->actor.loop, &asked[i].answered, PATIENCE_MS));
}

void
scene_use_all_connections(struct server_scene *scene)
{
	uint64_t until_ms = scene_now_ms(scene) + PATIENCE_MS;

	while (!all_are_up(scene)) {
		assert_true(scene_now_ms(scene) < until_ms);
		overlap(scene);
		scene_run(scene, TURN_MS);
	}
}
