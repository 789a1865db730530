/* A store writes a rider only together with its claim, and confirms exactly those that it has written. */
#include "scene.h"

#define RACERS 16

static void
offer(struct scene *scene, struct idem_offer *claim, bool is_applied, bool can_ride)
{
	assert_ok(actor_offer(&scene->actor, claim));
	assert_int_equal(claim->io.applied, is_applied);
	if (scene->fixture->takes_riders || !can_ride)
		assert_int_equal(claim->is_confirmed, can_ride);
	look_end(scene, &claim->io);
}

static void
assert_written_if_confirmed(struct scene *scene, const struct idem_offer *claim)
{
	const struct idem_cell *rider = &claim->rider.cell;
	const struct request pin = {.id = claim->rider.id, .fingerprint = rider->fingerprint};
	struct idem_io io = look(scene, &pin, true);

	assert_int_equal(io.seen.state != IDEM_ABSENT && memcmp(&io.seen.tag, &rider->tag, IDEM_TAG_LEN) == 0,
	                 claim->is_confirmed);
	if (claim->is_confirmed) {
		assert_true(claim->io.applied);
		assert_int_equal(io.seen.state, IDEM_STORED);
		assert_int_equal(io.seen.attempt, 1);
		assert_int_equal(io.seen.retain_ms, rider->retain_ms);
		assert_int_equal(io.seen.payload.len, rider->payload.len);
		assert_memory_equal(io.seen.payload.data, rider->payload.data, rider->payload.len);
	}
	look_end(scene, &io);
}

/* A new connection may need some round trips to learn what its server can do. */
static void
warm_up(struct scene *scene)
{
	for (int i = 0; i < 4; i++) {
		struct request key = new_key(scene);

		(void)win(scene, &key);
	}
}

static void
a_rider_is_written_only_with_its_claim_and_replaces_nothing(void **state)
{
	struct scene scene = scene_open(state);
	struct request one = new_key(&scene), other = new_key(&scene);
	uint64_t pin = scene.fixture->next_key++;
	struct idem_offer first = actor_make_offer(&one, pin), rival = actor_make_offer(&other, pin);
	struct idem_offer duplicate = actor_make_offer(&one, scene.fixture->next_key++);

	warm_up(&scene);
	offer(&scene, &first, true, true);
	offer(&scene, &rival, true, false);
	offer(&scene, &duplicate, false, false);
	assert_written_if_confirmed(&scene, &first);
	assert_written_if_confirmed(&scene, &rival);
	assert_written_if_confirmed(&scene, &duplicate);
	scene_close(&scene);
}

static unsigned unanswered;
static bool are_all_answered;

static void
count_answer(struct idem_io *io)
{
	(void)io;
	are_all_answered = --unanswered == 0;
}

/* Four keys and two pins, in every combination, are sent at once over two handles. */
static void
race(struct scene *scene, struct idem_store *const stores[2])
{
	const struct request keys[] = {new_key(scene), new_key(scene), new_key(scene), new_key(scene)};
	uint64_t first_pin = scene->fixture->next_key;
	struct idem_offer claims[RACERS];
	unsigned applied = 0;

	scene->fixture->next_key += 2;
	unanswered = RACERS;
	are_all_answered = false;
	for (unsigned i = 0; i < RACERS; i++) {
		struct idem_store *store = stores[i % 2];

		claims[i] = actor_make_offer(&keys[i % 2 ? 3 - i / 4 : i / 4], first_pin + (i + 1) / 2 % 2);
		claims[i].io.done = count_answer;
		idem_offer_rider(&claims[i], &claims[i].rider);
		if (store->ops->cas(store, &claims[i].io) == IDEM_OK)
			count_answer(&claims[i].io);
	}
	assert_ok(idem_poll_loop_run(scene->loop, &are_all_answered, 30000));
	for (unsigned i = 0; i < RACERS; i++) {
		assert_ok(claims[i].io.status);
		applied += claims[i].io.applied;
		stores[i % 2]->ops->release(stores[i % 2], &claims[i].io);
		assert_written_if_confirmed(scene, &claims[i]);
	}
	assert_int_equal(applied, 4);
}

static void
a_claim_that_loses_a_race_leaves_no_rider(void **state)
{
	struct scene scene = scene_open(state);
	struct idem_store *const stores[] = {scene.actor.store,
	                                     scene.fixture->open(scene.fixture, scene.loop)};

	assert_non_null(stores[1]);
	for (int round = 0; round < 20; round++)
		race(&scene, stores);
	idem_store_close(stores[1]);
	scene_close(&scene);
}

static void
a_rider_expires_by_its_own_retention(void **state)
{
	struct scene scene = scene_open(state);
	struct request key = new_key(&scene);
	struct idem_offer claim = actor_make_offer(&key, scene.fixture->next_key++);

	warm_up(&scene);
	claim.rider.cell.retain_ms = scene.fixture->unit_ms;
	offer(&scene, &claim, true, true);
	pass(&scene, 2);
	assert_int_equal(state_of(&scene, &(struct request){.id = claim.rider.id}), IDEM_ABSENT);
	assert_int_equal(state_of(&scene, &key), IDEM_LOCKED);
	scene_close(&scene);
}

const struct promise conformance_riders[] = {
	PROMISE(a_rider_is_written_only_with_its_claim_and_replaces_nothing),
	PROMISE(a_claim_that_loses_a_race_leaves_no_rider),
	SLOW_PROMISE(a_rider_expires_by_its_own_retention),
	{0},
};
