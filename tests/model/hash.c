/*
 * When two worlds are the same: in both, the same can happen from now on.  So times
 * count from now, and tags and responses by the order in which they are met.
 */
#include <string.h>

#include "digest.h"
#include "world.h"

static void
add_tag(struct digest *digest, const struct idem_tag *tag)
{
	uint32_t owner, count;

	_Static_assert(sizeof count == IDEM_TAG_LEN - IDEM_TAG_OWNER_LEN, "an owner, then a count");
	memcpy(&owner, tag->b + IDEM_TAG_TRUST_LEN, sizeof owner);
	memcpy(&count, tag->b + IDEM_TAG_OWNER_LEN, sizeof count);
	add_named(digest, &digest->owners, owner);
	add(digest, count);
}

/* How long ago, up to when it makes no difference any more. */
static void
add_age(struct digest *digest, uint64_t since_ms, uint64_t cap_ms)
{
	uint64_t age = world.now_ms - since_ms;

	add(digest, age < cap_ms ? age : cap_ms);
}

static void
add_cell(struct digest *digest)
{
	const struct idem_cell *cell = &world.cell;

	add(digest, cell->state);
	if (cell->state == IDEM_ABSENT)
		return;
	add_tag(digest, &cell->tag);
	add(digest, cell->attempt);
	add(digest, cell->lease_ms);
	add(digest, cell->retain_ms);
	add(digest, cell->fingerprint.b[0]);
	add_age(digest, world.stamp_ms, cell->retain_ms);
	if (cell->state == IDEM_STORED)
		add_named(digest, &digest->responses, world.payload);
}

static void
add_op(struct digest *digest, const struct actor *actor)
{
	const struct idem_op *op = &actor->op;
	const struct idem_io *io = &actor->io;

	add(digest, op->verb);
	add_tag(digest, &op->fresh);
	add_tag(digest, &op->won);
	add_tag(digest, &op->owner);
	add(digest, op->attempt);
	add(digest, op->held);
	add_tag(digest, &io->expect);
	add_tag(digest, &io->write.tag);
	add(digest, io->write.state);
	add(digest, io->write.attempt);
	add_age(digest, actor->op_since_ms, world.policy.ttl_ms);
}

static void
add_actor(struct digest *digest, const struct actor *actor)
{
	add(digest, actor->service.works);
	if (actor->service.works) {
		add_tag(digest, &actor->service.owner);
		add(digest, actor->service.life == world.life);
	}
	add(digest, actor->at);
	if (actor->at == IDLE)
		return;
	add(digest, (uint64_t)actor->request);
	if (actor->at == CLAIMING || actor->at == SETTLING)
		add_op(digest, actor);
	if (actor->at == CLAIMING && actor->op.verb == IDEM_CLAIM)
		return;
	add_tag(digest, &actor->owner);
	add(digest, actor->attempt);
	add(digest, actor->life == world.life);
	add(digest, actor->held_until_ms > world.now_ms ? actor->held_until_ms - world.now_ms : 0);
	if (actor->at == DOUBTING || actor->at == CLAIMING) {
		add_named(digest, &digest->responses, actor->answer);
		return;
	}
	add(digest, actor->executed);
	if (actor->executed || world.transactions)
		add_named(digest, &digest->responses, actor->response);
}

static void
add_promises(struct digest *digest)
{
	add(digest, world.policy.retry_in_doubt);
	add(digest, world.ask);
	add_named(digest, &digest->responses, world.effect);
	add(digest, world.fenced_attempt);
	add(digest, world.policy.ttl_ms);
	add(digest, world.transactions);
	add(digest, world.loses);
	add(digest, world.executions > 0);
	add(digest, world.last_attempt);
	add_named(digest, &digest->responses, world.acknowledged);
	add(digest, world.remembered_until > world.now_ms ? world.remembered_until - world.now_ms : 0);
}

uint64_t
world_hash(void)
{
	struct digest digest;

	digest_begin(&digest);
	add_promises(&digest);
	add_cell(&digest);
	for (unsigned i = 0; i < world.actor_count; i++)
		add_actor(&digest, &world.actors[i]);
	return digest.hash != 0 ? digest.hash : 1;
}
