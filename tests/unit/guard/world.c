/* The fixture of the guard's tests. */
#include "world.h"

static void
count_decided(struct idem_guard *guard, void *data)
{
	struct host *host = data;

	host->decided++;
	if (host->leave)
		idem_guard_free(guard);
}

static void
count_settled(struct idem_guard *guard, void *data)
{
	struct host *host = data;

	host->settled++;
	if (host->leave)
		idem_guard_free(guard);
}

static void
count_lost(struct idem_guard *guard, void *data)
{
	(void)guard;
	((struct host *)data)->lost++;
}

const struct idem_guard_events events = {count_decided, count_settled, count_lost};

void
init_world(struct world *world)
{
	*world = (struct world){.loop = sim_loop_make(), .seed = 1, .policy = {3000, 60000, false}};
	world->store = sim_store_make(&world->loop);
	world->env = (struct idem_guard_env){.store = &world->store.base,
	                                     .loop = &world->loop.base,
	                                     .random = sim_random,
	                                     .random_data = &world->seed,
	                                     .store_timeout_ms = 500};
}

void
assert_quiet(struct world *world)
{
	assert_int_equal(world->env.busy, 0);
	assert_int_equal(world->loop.count, 0);
	assert_null(world->store.watches);
	assert_int_equal(world->store.releases, world->store.finished);
}

struct idem_guard *
make_guard(struct world *world, char request, struct host *host)
{
	struct idem_guard_request wanted = {.policy = world->policy, .wait_ms = world->wait_ms};
	struct idem_guard *guard = NULL;

	memset(wanted.id.b, 7, sizeof wanted.id.b);
	memset(wanted.fingerprint.b, request, sizeof wanted.fingerprint.b);
	assert_ok(idem_guard_new(&world->env, &wanted, &events, host, &guard));
	return guard;
}

int
complete(struct idem_guard *guard, const char *text)
{
	return idem_guard_complete(guard, strdup(text), strlen(text));
}

enum idem_verdict
probe_verdict(struct world *world)
{
	struct host host = {0};
	uint64_t wait_ms = world->wait_ms;
	struct idem_guard *guard;
	enum idem_verdict verdict;

	world->wait_ms = 0;
	guard = make_guard(world, 'a', &host);
	assert_ok(idem_guard_begin(guard));
	assert_ok(idem_guard_status(guard));
	verdict = idem_guard_verdict(guard);
	if (verdict == IDEM_EXECUTE)
		assert_ok(idem_guard_release(guard));
	idem_guard_free(guard);
	world->wait_ms = wait_ms;
	return verdict;
}

int
resolve_done(struct idem_guard *guard, const char *text)
{
	return idem_guard_resolve_done(guard, strdup(text), strlen(text));
}

struct idem_guard *
make_guard_with_former_fingerprints(struct world *world, char request, struct host *host)
{
	struct idem_guard *guard = make_guard(world, request, host);
	struct idem_former_fingerprints former = {.count = 2};

	memset(former.each[0].b, 'z', IDEM_FINGERPRINT_LEN);
	memset(former.each[1].b, 'a', IDEM_FINGERPRINT_LEN);
	idem_guard_set_former(guard, &former);
	return guard;
}

const struct idem_cell *
plant_cell(struct world *world, enum idem_state state, char request)
{
	struct sim_cell *slot;
	struct idem_id id;

	memset(id.b, 7, sizeof id.b);
	slot = sim_find(&world->store, &id);
	*slot = (struct sim_cell){.id = id, .stamp_ms = world->loop.now_ms, .payload = {(uint8_t)request}};
	if (state != IDEM_ABSENT) {
		slot->cell = (struct idem_cell){.state = state,
		                                .attempt = 1,
		                                .lease_ms = 3000,
		                                .retain_ms = 60000,
		                                .payload = {slot->payload, 1}};
		memset(slot->cell.fingerprint.b, request, IDEM_FINGERPRINT_LEN);
		assert_ok(sim_random(&world->seed, slot->cell.tag.b, IDEM_TAG_LEN));
	}
	return &slot->cell;
}

enum idem_verdict
predict_verdict(enum idem_state state, char request, bool retry)
{
	if (state == IDEM_ABSENT)
		return IDEM_EXECUTE;
	if (request == 'x')
		return IDEM_MISMATCH;
	if (state == IDEM_DOUBT)
		return retry ? IDEM_EXECUTE : IDEM_IN_DOUBT;
	return state == IDEM_STORED ? IDEM_REPLAY : IDEM_IN_PROGRESS;
}

const struct idem_id *
make_id(char letter)
{
	static struct idem_id id;

	memset(id.b, letter, sizeof id.b);
	return &id;
}
