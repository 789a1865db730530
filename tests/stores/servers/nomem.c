/* Every allocation of a store on a server fails once. */
#include "nomem.h"

#include "../../support/test.h"

/* The store's clock runs this much faster. */
#define TIMES 100
#define PATIENCE_MS 10000
#define LEASE_MS 3600000
#define TTL_MS 7200000

/* ---- life ---- */

struct nomem *
nomem_new(bool on_redis, const char *const *more, const char *options)
{
	struct nomem *nomem = calloc(1, sizeof *nomem);
	size_t len;

	assert_non_null(nomem);
	if (on_redis)
		server_world_make_redis(&nomem->world, more);
	else
		server_world_make_postgres(&nomem->world, more);
	len = strlen(nomem->world.uri);
	(void)snprintf(nomem->world.uri + len, sizeof nomem->world.uri - len, "%sconnections=1%s",
	               on_redis ? "?" : "&", options);
	nomem->world.timeout_ms = 2000 * TIMES;
	nomem->response = bytes_of("the answer");
	assert_ok(idem_poll_loop_new(&nomem->loop));
	hasty_loop_init(&nomem->hasty, nomem->loop, TIMES);
	return nomem;
}

void
nomem_open(struct nomem *nomem)
{
	int rc;

	do {
		rc = server_world_try_to_open(&nomem->world, &nomem->hasty.base, &nomem->store);
		if (rc != IDEM_OK)
			assert_int_equal(rc, IDEM_E_NOMEM);
	} while (rc != IDEM_OK);
}

void
nomem_close(struct nomem *nomem)
{
	idem_store_close(nomem->store);
	nomem->store = NULL;
}

void
nomem_free(struct nomem *nomem)
{
	nomem_close(nomem);
	idem_poll_loop_free(nomem->loop);
	server_world_free(&nomem->world);
	free(nomem);
}

static void
new_key(struct nomem *nomem)
{
	nomem->request = actor_request(nomem->next_key++, LEASE_MS, TTL_MS);
	nomem->claim = (struct claim){.attempt = 1};
	nomem->watch.id = nomem->request.id;
}

/* ---- one who asks until there is an answer ---- */

struct question {
	struct idem_io io;
	struct nomem *nomem;
};

static void
answered(struct idem_io *io)
{
	((struct question *)(void *)io)->nomem->answered = true;
}

static int
ask_once(struct nomem *nomem, struct idem_io *io)
{
	io->done = answered;
	nomem->answered = false;
	if (nomem->store->ops->cas(nomem->store, io) == IDEM_OK)
		(void)(idem_poll_loop_run(nomem->loop, NULL, 2) == IDEM_OK);
	else
		assert_ok(idem_poll_loop_run(nomem->loop, &nomem->answered, PATIENCE_MS));
	return io->status;
}

/* At most one allocation fails; then there is memory again. */
static void
ask_until_answered(struct nomem *nomem, struct idem_io *io)
{
	struct idem_loop *loop = nomem->loop;
	uint64_t until_ms = loop->ops->now_ms(loop) + PATIENCE_MS;

	while (ask_once(nomem, io) != IDEM_OK) {
		assert_true(loop->ops->now_ms(loop) < until_ms);
		if (io->status != IDEM_E_NOMEM && io->status != IDEM_E_UNAVAILABLE)
			assert_int_equal(io->status, IDEM_E_INDOUBT);
		nomem->store->ops->release(nomem->store, io);
	}
}

static int
act(struct nomem *nomem, enum idem_verb verb)
{
	struct idem_op op = {
		.verb = verb,
		.policy = nomem->request.policy,
		.id = nomem->request.id,
		.fingerprint = nomem->request.fingerprint,
		.fresh = actor_tag(),
		.owner = nomem->claim.owner,
		.attempt = nomem->claim.attempt,
		.payload = verb == IDEM_COMPLETE ? nomem->response : bytes_of(""),
	};
	struct question question = {.nomem = nomem};
	struct idem_io *io = &question.io;
	bool asked = false;

	while (idem_step(&op, asked ? io : NULL, io)) {
		asked = true;
		ask_until_answered(nomem, io);
	}
	assert_ok(op.status);
	if (verb == IDEM_CLAIM || verb == IDEM_RENEW)
		nomem->claim.owner = op.won;
	if (op.verdict == IDEM_REPLAY) {
		assert_int_equal(op.found.payload.len, nomem->response.len);
		assert_memory_equal(op.found.payload.data, nomem->response.data, nomem->response.len);
	}
	nomem->store->ops->release(nomem->store, io);
	return (int)op.verdict;
}

/* ---- deeds ---- */

void
nomem_claim(struct nomem *nomem)
{
	assert_int_equal(act(nomem, IDEM_CLAIM), IDEM_EXECUTE);
}

void
nomem_renew(struct nomem *nomem)
{
	assert_int_equal(act(nomem, IDEM_RENEW), IDEM_RECORDED);
}

void
nomem_complete(struct nomem *nomem)
{
	assert_int_equal(act(nomem, IDEM_COMPLETE), IDEM_RECORDED);
}

void
nomem_release(struct nomem *nomem)
{
	assert_int_equal(act(nomem, IDEM_RELEASE), IDEM_RECORDED);
}

void
nomem_replay(struct nomem *nomem)
{
	assert_int_equal(act(nomem, IDEM_CLAIM), IDEM_REPLAY);
}

void
nomem_claim_and_complete(struct nomem *nomem)
{
	nomem_claim(nomem);
	nomem_complete(nomem);
}

void
nomem_open_and_claim(struct nomem *nomem)
{
	nomem_open(nomem);
	nomem_claim(nomem);
}

void
nomem_nothing(struct nomem *nomem)
{
	(void)nomem;
}

static void
changed(struct idem_watch *watch)
{
	struct nomem *nomem = (struct nomem *)(void *)((char *)watch - offsetof(struct nomem, watch));

	nomem->changed = true;
}

void
nomem_watch_its_end(struct nomem *nomem)
{
	struct idem_store *store = nomem->store;
	struct idem_tag owner = nomem->claim.owner;

	nomem->watch.changed = changed;
	while (store->ops->watch(store, &nomem->watch) != IDEM_OK)
		;
	assert_int_equal(act(nomem, IDEM_CLAIM), IDEM_IN_PROGRESS);
	nomem->claim.owner = owner;
	nomem->changed = false;
	nomem_complete(nomem);
	assert_ok(idem_poll_loop_run(nomem->loop, &nomem->changed, PATIENCE_MS));
	store->ops->unwatch(store, &nomem->watch);
}

void
nomem_open_and_watch(struct nomem *nomem)
{
	nomem_open(nomem);
	nomem_claim(nomem);
	nomem_watch_its_end(nomem);
}

void
nomem_fail_each(struct nomem *nomem, nomem_deed *before, nomem_deed *during, unsigned long at_least)
{
	unsigned long first = atomic_load(&allocations_failed), failed;
	unsigned long n = 0;

	do {
		failed = atomic_load(&allocations_failed);
		new_key(nomem);
		before(nomem);
		atomic_store(&allocations_left, ++n);
		during(nomem);
		atomic_store(&allocations_left, 0);
	} while (atomic_load(&allocations_failed) != failed);
	assert_true(atomic_load(&allocations_failed) - first >= at_least);
}
