/* The world of the model: one cell, time, actors, and what must never happen to them. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "choice.h"
#include "world.h"

struct world world;
bool drop_tags, tell;

static void __attribute__((format(printf, 2, 3))) say(const struct actor *actor, const char *format, ...)
{
	va_list args;

	if (!tell)
		return;
	printf("%8llu  ", (unsigned long long)world.now_ms);
	if (actor != NULL)
		printf("actor %d: ", (int)(actor - world.actors));
	va_start(args, format);
	(void)vprintf(format, args);
	va_end(args);
	printf("\n");
}

/* All begin alike, as those of verified callers do.  The last bytes count the owner's writes, from anywhere.
 */
static struct idem_tag
fresh_tag(void)
{
	struct idem_tag tag = {{0}};

	world.tags++;
	memset(tag.b, 'v', IDEM_TAG_TRUST_LEN);
	memcpy(tag.b + IDEM_TAG_TRUST_LEN, &world.tags, sizeof world.tags);
	tag.b[IDEM_TAG_LEN - 1] = 1;
	return tag;
}

/* ---- the cell ---- */

/* A new life of the key begins. */
static void
forget(void)
{
	world.life++;
	world.executions = 0;
	world.effect = 0;
	world.fenced_attempt = 0;
	world.last_attempt = 0;
	world.acknowledged = 0;
	world.remembered_until = 0;
}

static void
expire(void)
{
	if (world.cell.state == IDEM_ABSENT || world.now_ms - world.stamp_ms < world.cell.retain_ms)
		return;
	memset(&world.cell, 0, sizeof world.cell);
	if (world.now_ms < world.remembered_until)
		broke("the cell was forgotten too early");
	say(NULL, "the cell is over");
	forget();
}

static void
show(struct idem_io *io)
{
	io->seen = world.cell;
	io->seen.age_ms = world.now_ms - world.stamp_ms;
	if (!io->want_payload || world.cell.state != IDEM_STORED ||
	    memcmp(io->write.fingerprint.b, world.cell.fingerprint.b, IDEM_FINGERPRINT_LEN) != 0)
		io->seen.payload = (struct idem_bytes){NULL, 0};
}

/* A write that comes a second time, after its cell was lost, brings back a tag that somebody has seen. */
static void
check_robbery(const struct idem_io *io)
{
	if (!world.loses && world.cell.state == IDEM_LOCKED && io->write.state == IDEM_LOCKED &&
	    !idem_tag_same_owner(&io->write.tag, &world.cell.tag) &&
	    world.now_ms - world.stamp_ms < world.cell.lease_ms)
		broke("a living owner was robbed of its lock");
}

static void
write_cell(const struct idem_io *io)
{
	check_robbery(io);
	if (io->write.state == IDEM_ABSENT) {
		memset(&world.cell, 0, sizeof world.cell);
		if (world.executions > 0)
			broke("a request that was executed was forgotten");
		forget();
		return;
	}
	world.cell = io->write;
	world.stamp_ms = world.now_ms;
	if (io->write.payload.len == sizeof world.payload)
		memcpy(&world.payload, io->write.payload.data, sizeof world.payload);
	world.cell.payload.data = &world.payload;
	/* Whatever was executed is remembered for the ttl from the last word on it. */
	world.remembered_until = world.now_ms + world.policy.ttl_ms;
}

static void
swap(struct idem_io *io)
{
	expire();
	io->status = IDEM_OK;
	io->applied = drop_tags || memcmp(&io->expect, &world.cell.tag, sizeof io->expect) == 0;
	if (io->applied)
		write_cell(io);
	else
		show(io);
}

/* ---- what actors are told ---- */

static void
told_to_execute(struct actor *actor)
{
	if (world.cell.state != IDEM_LOCKED ||
	    memcmp(&world.cell.tag, &actor->op.won, sizeof actor->op.won) != 0)
		return; /* won once, and lost again before its reply came: it will be told */
	if (actor->op.attempt <= world.last_attempt)
		broke("an attempt has the number of an earlier one");
	world.last_attempt = actor->op.attempt;
	if ((!world.policy.retry_in_doubt || world.transactions) && world.executions > 0)
		broke("a request that was executed is to be executed again");
	if (world.acknowledged != 0)
		broke("a request is executed after its response was acknowledged");
	actor->owner = actor->op.won;
	actor->attempt = actor->op.attempt;
	actor->life = world.life;
	actor->held_until_ms = actor->op_since_ms + LEASE_MS;
	actor->executed = false;
	actor->at = EXECUTING;
	actor->service.works = world.transactions;
	actor->service.owner = actor->op.won;
	actor->service.life = world.life;
}

static void
told_to_replay(const struct actor *actor)
{
	const struct idem_cell *found = &actor->op.found;
	unsigned response;

	if (memcmp(found->fingerprint.b, actor->op.fingerprint.b, IDEM_FINGERPRINT_LEN) != 0)
		broke("a response is replayed to another request");
	if (found->payload.len != sizeof response)
		broke("a replay without a response");
	memcpy(&response, found->payload.data, sizeof response);
	if (world.acknowledged != 0 && world.acknowledged != response)
		broke("a response has changed");
	world.acknowledged = response; /* its client has seen it */
}

static void
told_to_wait(const struct actor *actor)
{
	if (idem_tag_same_owner(&actor->op.found.tag, &actor->op.fresh))
		broke("a claim waits for itself");
	if (actor->op.wait_ms == 0 || actor->op.wait_ms > LEASE_MS)
		broke("a wait is no part of a lease");
}

static void
told_of_another_request(const struct actor *actor)
{
	static const struct idem_cell nothing;

	if (world.cell.state != IDEM_ABSENT &&
	    memcmp(world.cell.fingerprint.b, actor->op.fingerprint.b, IDEM_FINGERPRINT_LEN) == 0)
		broke("a request is told to differ from itself");
	if (memcmp(&actor->op.found, &nothing, sizeof nothing) != 0)
		broke("something of another request's record is shown");
}

/* The backend knows what has happened so far, and from then on refuses what it said has not. */
static void
ask(struct actor *actor)
{
	const struct idem_cell *found = &actor->op.found;

	if (found->state == IDEM_ABSENT)
		return; /* nothing is in doubt any more */
	if (found->state == IDEM_STORED || (found->state == IDEM_LOCKED && found->age_ms < found->lease_ms))
		broke("a doubt where there is none");
	actor->at = DOUBTING;
	actor->owner = found->tag;
	actor->attempt = found->attempt;
	actor->life = world.life;
	actor->answer = world.effect;
	if (actor->answer == 0 && found->attempt > world.fenced_attempt &&
	    memcmp(&found->tag, &world.cell.tag, sizeof found->tag) == 0)
		world.fenced_attempt = found->attempt;
	say(actor, "asks, and hears of %u", actor->answer);
}

static void
claimed(struct actor *actor)
{
	actor->at = IDLE;
	switch (actor->op.verdict) {
	case IDEM_EXECUTE:
		told_to_execute(actor);
		return;
	case IDEM_REPLAY:
		told_to_replay(actor);
		return;
	case IDEM_MISMATCH:
		told_of_another_request(actor);
		return;
	case IDEM_IN_PROGRESS:
		told_to_wait(actor);
		return;
	case IDEM_IN_DOUBT:
		if (world.policy.retry_in_doubt)
			broke("in doubt, and the policy says retry");
		if (world.ask)
			ask(actor);
		return;
	default:
		broke("a claim without a verdict");
	}
}

static void
settled(struct actor *actor)
{
	actor->at = actor->op.verb == IDEM_RENEW ? EXECUTING : IDLE;
	if (actor->op.verdict == IDEM_REPLAY) {
		if (!world.transactions)
			broke("an owner is told of a record that nobody made in its name");
		if (actor->op.verb != IDEM_RENEW)
			told_to_replay(actor);
		return;
	}
	if (actor->op.verdict != IDEM_RECORDED && actor->op.verdict != IDEM_LOST)
		broke("a settlement without a verdict");
	if (actor->op.verdict == IDEM_LOST && world.cell.state == IDEM_STORED &&
	    idem_tag_same_owner(&world.cell.tag, &actor->owner))
		broke("an owner is told that it lost what is recorded in its name");
	if (actor->op.verdict == IDEM_LOST && world.cell.state == IDEM_LOCKED &&
	    idem_tag_same_owner(&world.cell.tag, &actor->owner))
		broke("an owner is told that it lost a lock it holds");
	if (actor->op.verdict == IDEM_LOST && world.cell.state == IDEM_ABSENT && actor->op.held)
		broke("an owner loses a lock that nobody else wants");
	if (actor->op.verb == IDEM_RENEW && actor->op.verdict == IDEM_RECORDED) {
		actor->owner = actor->op.won;
		actor->held_until_ms = actor->op_since_ms + LEASE_MS;
	}
	if (actor->op.verdict == IDEM_LOST || actor->op.verb != IDEM_COMPLETE)
		return;
	if (actor->attempt < world.last_attempt)
		broke("a stale owner was recorded");
	if (world.acknowledged != 0 && world.acknowledged != actor->response)
		broke("two responses were acknowledged");
	world.acknowledged = actor->response;
}

/* ---- what actors do ---- */

static const char *const verbs[] = {"claim",   "complete",     "release",      "renew",
                                    "give up", "resolve done", "resolve retry"};

static void
begin_op(struct actor *actor, enum idem_verb verb)
{
	memset(&actor->op, 0, sizeof actor->op);
	actor->op.verb = verb;
	actor->op.policy = world.policy;
	memset(actor->op.fingerprint.b, actor->request, sizeof actor->op.fingerprint.b);
	actor->op.fresh = fresh_tag();
	actor->op.owner = actor->owner;
	actor->op.attempt = actor->attempt;
	actor->op.payload = verb == IDEM_RESOLVE_DONE
	                            ? (struct idem_bytes){&actor->answer, sizeof actor->answer}
	                            : (struct idem_bytes){&actor->response, sizeof actor->response};
	actor->op_since_ms = world.now_ms;
	actor->op.held = world.now_ms < actor->held_until_ms;
	say(actor, "wants to %s", verbs[verb]);
	if (!idem_step(&actor->op, NULL, &actor->io))
		broke("an op ended before it began");
}

/* Performs the io that is due; the reply may be lost, and then the same io comes again. */
static void
perform(struct actor *actor)
{
	enum { ARRIVES, LOST_BEFORE, LOST_AFTER };
	unsigned fate = pick(3, 6);

	if (fate == LOST_BEFORE) {
		say(actor, "is not heard by the store");
		return;
	}
	swap(&actor->io);
	if (fate == LOST_AFTER) {
		say(actor, "does not hear the store, whose write was%s applied",
		    actor->io.applied ? "" : " not");
		return;
	}
	if (idem_step(&actor->op, &actor->io, &actor->io)) {
		say(actor, "asks once more");
		return;
	}
	say(actor, "is told %s", idem_verdict_name(actor->op.verdict));
	if (actor->op.status != IDEM_OK)
		broke("an op failed in a store that works");
	if (actor->at == CLAIMING)
		claimed(actor);
	else
		settled(actor);
}

static void
claim(struct actor *actor)
{
	actor->request = seldom(8) ? 'b' : 'a';
	begin_op(actor, IDEM_CLAIM);
	actor->at = CLAIMING;
	perform(actor);
}

static void
resolve(struct actor *actor)
{
	begin_op(actor, actor->answer != 0 ? IDEM_RESOLVE_DONE : IDEM_RESOLVE_RETRY);
	actor->at = CLAIMING;
	perform(actor);
}

/* The request takes effect.  What happens after the ttl is another life of the key: that is documented. */
static void
take_effect(struct actor *actor)
{
	if (actor->executed)
		return;
	if (actor->life == world.life && actor->attempt <= world.fenced_attempt)
		return;
	actor->executed = true;
	actor->response = ++world.responses;
	if (actor->life == world.life) {
		world.executions++;
		world.effect = actor->response;
	}
	say(actor, "executes the request");
}

/*
 * The service to whom the claim was given.  What it does takes effect in the instant in which its response is
 * recorded, or not at all; whoever gave it the claim may be dead, or have settled meanwhile.
 */
static void
serve(struct actor *actor)
{
	actor->service.works = false;
	expire();
	if (world.cell.state != IDEM_LOCKED || !idem_tag_same_owner(&world.cell.tag, &actor->service.owner)) {
		say(actor, "has a service that rolls back");
		return;
	}
	say(actor, "has a service that executes and records");
	if (actor->service.life == world.life)
		world.executions++;
	if (world.executions > 1)
		broke("a request is executed twice");
	world.cell.state = IDEM_STORED;
	world.cell.tag.b[IDEM_TAG_LEN - 1] ^= 0x80;
	world.cell.lease_ms = 0;
	world.cell.retain_ms = world.policy.ttl_ms;
	world.stamp_ms = world.now_ms;
	world.payload = ++world.responses;
	world.cell.payload = (struct idem_bytes){&world.payload, sizeof world.payload};
	world.remembered_until = world.now_ms + world.policy.ttl_ms;
}

/* It says nothing of what the service has done: any settlement may come before, after, or instead. */
static void
settle_for_a_service(struct actor *actor)
{
	static const enum idem_verb settlements[] = {IDEM_COMPLETE, IDEM_RENEW, IDEM_GIVE_UP, IDEM_RELEASE};
	unsigned what = pick(4, 2);

	actor->response = ++world.responses;
	begin_op(actor, settlements[what]);
	actor->at = SETTLING;
	perform(actor);
}

static void
execute(struct actor *actor)
{
	static const enum idem_verb settlements[] = {IDEM_COMPLETE, IDEM_RENEW, IDEM_GIVE_UP, IDEM_RELEASE};
	unsigned what = pick(5, 2);

	if (what == 4) {
		take_effect(actor);
		return;
	}
	/* Only what was executed is completed, only what was not is released. */
	if ((settlements[what] == IDEM_COMPLETE && !actor->executed) ||
	    (settlements[what] == IDEM_RELEASE && actor->executed))
		return;
	begin_op(actor, settlements[what]);
	actor->at = SETTLING;
	perform(actor);
}

static bool
op_is_too_old(const struct actor *actor)
{
	return (actor->at == CLAIMING || actor->at == DOUBTING || actor->at == SETTLING) &&
	       world.now_ms - actor->op_since_ms >= world.policy.ttl_ms;
}

static void
act(struct actor *actor)
{
	if (actor->service.works && pick(2, 1) == 1) {
		serve(actor);
		return;
	}
	if (op_is_too_old(actor)) {
		actor->at = IDLE; /* an op has a time limit, which is shorter than the ttl */
		return;
	}
	if (actor->at != IDLE && seldom(12)) {
		say(actor, "dies");
		actor->at = IDLE;
		return;
	}
	if (actor->at == SETTLING && actor->op.verb == IDEM_RENEW && seldom(4)) {
		say(actor, "does not wait for its renewal");
		actor->at = EXECUTING;
	}
	if (actor->at == IDLE)
		claim(actor);
	else if (actor->at == DOUBTING)
		resolve(actor);
	else if (actor->at == EXECUTING && world.transactions)
		settle_for_a_service(actor);
	else if (actor->at == EXECUTING)
		execute(actor);
	else
		perform(actor);
}

static void
pass_time(void)
{
	static const uint64_t steps[] = {1, LEASE_MS - 1, LEASE_MS, 5 * LEASE_MS};

	world.now_ms += steps[pick(4, 1)];
}

void
world_begin(unsigned actors)
{
	memset(&world, 0, sizeof world);
	world.actor_count = actors;
	world.policy.lease_ms = LEASE_MS;
	world.ask = pick(3, 1) == 2;
	world.policy.retry_in_doubt = !world.ask && pick(2, 1) == 1;
	world.policy.ttl_ms = pick(2, 1) == 1 ? 5 * LEASE_MS : 1000 * LEASE_MS;
	world.transactions = !world.ask && pick(2, 1) == 1;
	world.loses = !world.ask && !world.transactions && pick(2, 1) == 1;
	say(NULL, "policy %s, ttl %llu ms%s%s",
	    world.ask                     ? "ask"
	    : world.policy.retry_in_doubt ? "retry"
	                                  : "reject",
	    (unsigned long long)world.policy.ttl_ms,
	    world.transactions ? ", responses are recorded in transactions" : "",
	    world.loses ? ", the store loses cells" : "");
}

/* It came back empty, or somebody emptied it.  What was executed before may be executed again: that is
 * documented. */
static void
lose_cell(void)
{
	say(NULL, "the store loses the cell");
	memset(&world.cell, 0, sizeof world.cell);
	forget();
}

void
world_turn(void)
{
	if (world.loses && seldom(12))
		lose_cell();
	else if (pick(2, 3) == 1)
		pass_time();
	else
		act(&world.actors[pick(world.actor_count, 1)]);
}
