/* Passes operations and answers between the members of a team and its leader: see team.h. */
#include <errno.h>
#include <linux/futex.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "team.h"

/* A waiting member notices the leader's death after this time. */
#define WAIT_MS 10

static enum slot_state
state_of(uint64_t mark)
{
	return (enum slot_state)(mark % SLOT_STATES);
}

static uint64_t
owner_of(uint64_t mark)
{
	return mark / SLOT_STATES;
}

static uint64_t
mark_of(uint64_t owner, enum slot_state state)
{
	return owner * SLOT_STATES + state;
}

static bool
change(struct team *team, size_t i, uint64_t from, uint64_t to)
{
	return atomic_load(&team->marks[i]) == from &&
	       atomic_compare_exchange_strong(&team->marks[i], &from, to);
}

static void
put_cell(struct slot *slot, const struct idem_cell *cell)
{
	slot->cell = *cell;
	slot->cell.payload.data = NULL;
	if (cell->payload.len > 0)
		memcpy(slot->payload, cell->payload.data, cell->payload.len);
}

/* ---- waking ---- */

static void
ring(struct team *team, uint64_t member)
{
	_Atomic uint32_t *bell = &team->bells[member % TEAM_BELLS];

	atomic_fetch_add(bell, 1);
	(void)syscall(SYS_futex, bell, FUTEX_WAKE, INT_MAX, NULL, NULL, 0);
}

void
idem_lmdb_team_wake(struct lmdb_env *env)
{
	ring(env->team, env->member);
}

void
idem_lmdb_team_wait(struct lmdb_env *env)
{
	_Atomic uint32_t *bell = &env->team->bells[env->member % TEAM_BELLS];
	struct timespec limit = {.tv_nsec = WAIT_MS * 1000000};

	(void)syscall(SYS_futex, bell, FUTEX_WAIT, env->rings_heard, &limit, NULL, 0);
	env->rings_heard = atomic_load(bell);
}

/* ---- a member ---- */

/* Frees the slots of dead members, except posted and taken slots, which the leader must still answer. */
static void
free_slots_of_the_dead(struct lmdb_env *env)
{
	for (size_t i = 0; i < TEAM_SLOTS; i++) {
		uint64_t mark = atomic_load(&env->team->marks[i]);

		if (state_of(mark) != SLOT_POSTED && state_of(mark) != SLOT_TAKEN &&
		    owner_of(mark) != env->member && idem_lmdb_team_has_left(env, owner_of(mark)))
			(void)change(env->team, i, mark, 0);
	}
}

static bool
can_post(const struct op *op)
{
	return op != NULL && !op->returned && op->write.payload.len <= SLOT_BYTES;
}

bool
idem_lmdb_team_post_queue(struct lmdb_env *env)
{
	for (size_t i = 0; i < TEAM_SLOTS && can_post(env->queue.first); i++) {
		struct slot *slot = &env->team->slots[i];
		struct op *op;

		if (!change(env->team, i, 0, mark_of(env->member, SLOT_FILLING)))
			continue;
		op = env->posted[i] = idem_lmdb_list_take(&env->queue);
		env->posted_count++;
		op->slot = i;
		slot->id = op->id;
		slot->expect = op->expect;
		slot->want_payload = op->want_payload;
		slot->rider = op->rider;
		put_cell(slot, &op->write);
		atomic_store(&env->team->marks[i], mark_of(env->member, SLOT_POSTED));
	}
	return env->queue.first == NULL;
}

bool
idem_lmdb_team_post(struct lmdb_env *env)
{
	bool all, no_slot;

	(void)pthread_mutex_lock(&env->lock);
	all = idem_lmdb_team_post_queue(env);
	no_slot = can_post(env->queue.first);
	(void)pthread_mutex_unlock(&env->lock);
	if (no_slot)
		free_slots_of_the_dead(env);
	return all;
}

bool
idem_lmdb_team_withdraw(struct lmdb_env *env, const struct op *op)
{
	if (env->posted[op->slot] != op || !change(env->team, op->slot, mark_of(env->member, SLOT_POSTED), 0))
		return false;
	env->posted[op->slot] = NULL;
	env->posted_count--;
	return true;
}

void
idem_lmdb_team_recall(struct lmdb_env *env)
{
	for (size_t i = 0; i < TEAM_SLOTS; i++)
		(void)change(env->team, i, mark_of(env->member, SLOT_POSTED),
		             mark_of(env->member, SLOT_RETURNED));
}

static void
read_answer(const struct slot *slot, struct op *op)
{
	op->status = slot->status;
	if (op->status != IDEM_OK)
		return;
	if (slot->cell.payload.len > 0) {
		op->seen_payload = malloc(slot->cell.payload.len);
		if (op->seen_payload == NULL) {
			/* the operation has written nothing: it found a conflicting cell */
			op->status = IDEM_E_NOMEM;
			return;
		}
		memcpy(op->seen_payload, slot->payload, slot->cell.payload.len);
	}
	op->applied = slot->applied;
	op->rider.is_written = slot->rider.is_written;
	op->seen = slot->cell;
	op->seen.payload.data = op->seen_payload;
}

size_t
idem_lmdb_team_collect(struct lmdb_env *env, struct op **ops)
{
	size_t count = 0;

	(void)pthread_mutex_lock(&env->lock);
	for (size_t i = 0; i < TEAM_SLOTS && env->posted_count > 0; i++) {
		struct op *op = env->posted[i];
		enum slot_state state = state_of(atomic_load(&env->team->marks[i]));

		if (op == NULL || state < SLOT_ANSWERED)
			continue;
		op->returned = state == SLOT_RETURNED;
		if (!op->returned)
			read_answer(&env->team->slots[i], op);
		if (op->returned && op->io != NULL)
			idem_lmdb_list_add(&env->queue, op);
		else
			ops[count++] = op;
		atomic_store(&env->team->marks[i], 0);
		env->posted[i] = NULL;
		env->posted_count--;
	}
	(void)pthread_mutex_unlock(&env->lock);
	return count;
}

/* ---- the leader ---- */

static void
hand_back(struct lmdb_env *env, size_t i, enum slot_state state)
{
	uint64_t owner = owner_of(atomic_load(&env->team->marks[i]));

	atomic_store(&env->team->marks[i], mark_of(owner, state));
	env->bells_due[owner % TEAM_BELLS] = true;
}

/* Wakes each member once for all its answers, so that it does not have to run once per answer. */
void
idem_lmdb_team_wake_answered(struct lmdb_env *env)
{
	for (size_t bell = 0; bell < TEAM_BELLS; bell++) {
		if (env->bells_due[bell])
			ring(env->team, bell);
		env->bells_due[bell] = false;
	}
}

bool
idem_lmdb_team_lead(struct lmdb_env *env)
{
	struct team *team = env->team;
	int rc = pthread_mutex_trylock(&team->lead);

	if (rc != 0 && rc != EOWNERDEAD)
		return false;
	atomic_store(&team->has_leader, true);
	if (rc == 0)
		return true;
	for (size_t i = 0; i < TEAM_SLOTS; i++) {
		if (state_of(atomic_load(&team->marks[i])) == SLOT_TAKEN) {
			team->slots[i].status = IDEM_E_INDOUBT;
			hand_back(env, i, SLOT_ANSWERED);
		}
	}
	idem_lmdb_team_wake_answered(env);
	(void)pthread_mutex_consistent(&team->lead); /* cannot fail after EOWNERDEAD */
	return true;
}

size_t
idem_lmdb_team_count_posted(const struct lmdb_env *env)
{
	size_t count = 0;

	for (size_t i = 0; i < TEAM_SLOTS; i++)
		count += state_of(atomic_load(&env->team->marks[i])) == SLOT_POSTED;
	return count;
}

size_t
idem_lmdb_team_take(struct lmdb_env *env, struct op **ops)
{
	struct team *team = env->team;
	size_t count = 0;

	for (size_t i = 0; i < TEAM_SLOTS; i++) {
		uint64_t mark = atomic_load(&team->marks[i]);
		const struct slot *slot = &team->slots[i];
		struct op *op;

		if (state_of(mark) != SLOT_POSTED ||
		    !change(team, i, mark, mark_of(owner_of(mark), SLOT_TAKEN)))
			continue;
		op = calloc(1, sizeof *op);
		if (op == NULL) {
			hand_back(env, i, SLOT_RETURNED);
			continue;
		}
		op->slot = i;
		op->id = slot->id;
		op->expect = slot->expect;
		op->want_payload = slot->want_payload;
		op->rider = slot->rider;
		op->write = slot->cell;
		op->write.payload.data = slot->payload;
		ops[count++] = op;
	}
	return count;
}

void
idem_lmdb_team_answer(struct lmdb_env *env, struct op *op)
{
	struct slot *slot = &env->team->slots[op->slot];
	bool answers =
		(op->status == IDEM_OK || op->status == IDEM_E_INDOUBT) && op->seen.payload.len <= SLOT_BYTES;

	if (answers) {
		slot->status = op->status;
		slot->applied = op->applied;
		slot->rider.is_written = op->rider.is_written;
		put_cell(slot, &op->seen);
	}
	hand_back(env, op->slot, answers ? SLOT_ANSWERED : SLOT_RETURNED);
	idem_lmdb_op_free(op);
}

/*
 * Ends this process's role as the team's leader, and wakes the members that have posted operations.  No
 * member is missed: a member posts before it checks has_leader, so it either sees that there is no leader, or
 * is woken here.
 */
void
idem_lmdb_team_resign(struct lmdb_env *env)
{
	atomic_store(&env->team->has_leader, false);
	(void)pthread_mutex_unlock(&env->team->lead);
	for (size_t i = 0; i < TEAM_SLOTS; i++) {
		uint64_t mark = atomic_load(&env->team->marks[i]);

		if (state_of(mark) == SLOT_POSTED)
			ring(env->team, owner_of(mark));
	}
}
