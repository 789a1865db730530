/*
 * A team is a group of processes whose operations share commits.
 *
 * A writer thread that has work tries to become the leader.  If another process leads, the thread posts its
 * operations in slots of shared memory.  While it waits for answers, the store handles of its process post
 * further operations directly.  The leader commits all posted operations with its own, and answers when they
 * are durable.  A slot goes through these states:
 *
 *   free -> FILLING -> POSTED -> TAKEN -> ANSWERED or RETURNED -> free
 *
 * The leader makes the steps to and from TAKEN, and the slot's owner all others.  Each is one atomic write.
 *
 *  - The team protects no data.  The leader takes the write lock like any writer (txn.c), so other teams
 *    can write beside it.  A member takes that lock too if its operation fits no slot.
 *  - The leader returns an operation that it cannot do, unwritten.  The owner then tries the operation
 *    itself, so each process reports only its own errors.
 *  - If the leader dies, the next one answers all taken operations with IDEM_E_INDOUBT.  Guards repeat such
 *    operations with the same tags.  A suspended leader blocks its team.
 *  - No process waits for other members.  The operations that a dead member has posted are written within a
 *    second, as if it had died just after a commit.
 *  - A cancelled operation is never written after a later operation of its process, such as the release of
 *    its key.  It is withdrawn unless it is taken, and dropped if it is returned.  A member writes by itself
 *    only while no other leader holds any of its operations.
 */
#ifndef IDEM_LMDB_TEAM_H
#define IDEM_LMDB_TEAM_H

#include "layout.h"

/*
 * Raise this version with any change to struct team or the rules above.  Only processes with the same version
 * form a team.
 */
#define TEAM_VERSION 3
#define SLOT_BYTES 65536

_Static_assert(TEAM_SLOTS < BATCH_OPS, "a batch has room for the leader's own operations");

enum slot_state { SLOT_FILLING, SLOT_POSTED, SLOT_TAKEN, SLOT_ANSWERED, SLOT_RETURNED, SLOT_STATES };

struct slot {
	struct idem_id id;
	struct idem_tag expect;
	bool want_payload, applied;
	int status;
	struct op_rider rider;
	struct idem_cell cell; /* what to write, and later what was seen; payload.data is NULL */
	uint8_t payload[SLOT_BYTES];
};

struct team {
	uint8_t name[32];         /* a hash of what all members must share: see make_name() */
	pthread_mutex_t lead;     /* the leader holds this robust mutex; others only use trylock */
	_Atomic bool has_leader;  /* stays set if the leader dies */
	_Atomic uint32_t members; /* the number of processes that have ever joined */
	/* futexes that wake the members; if members share one, they only wake needlessly */
	_Atomic uint32_t bells[TEAM_BELLS];
	_Atomic uint64_t marks[TEAM_SLOTS]; /* owner * SLOT_STATES + state, or 0 if the slot is free */
	struct slot slots[TEAM_SLOTS];
};

/* member.c */

/*
 * Joins or creates a team of processes that share commits.  Call it between idem_lmdb_run_open() and
 * idem_lmdb_run_opened().  Returns 0 or an errno.  After an error, the process works without a team.
 */
int idem_lmdb_team_join(struct lmdb_env *env) IDEM_MUST_CHECK;
/* Detaches the team's memory.  Call it after idem_lmdb_run_close(), when no operation is posted. */
void idem_lmdb_team_leave(struct lmdb_env *env);
/* Tells whether another member has left or died.  Do not pass this process's own member number. */
bool idem_lmdb_team_has_left(const struct lmdb_env *env, uint64_t member);

/* team.c: any thread, while env->lock is held */

/* Moves the queued operations into the team's slots.  Returns false if some must stay queued. */
bool idem_lmdb_team_post_queue(struct lmdb_env *env);
/*
 * Wakes this process's writer thread from idem_lmdb_team_wait().  Call it only while this process has an
 * operation in a team slot, or env->handles_post is set.
 */
void idem_lmdb_team_wake(struct lmdb_env *env);
/* Takes a posted operation back.  Returns false if it is not posted, or the leader has taken it. */
bool idem_lmdb_team_withdraw(struct lmdb_env *env, const struct op *op);

/* team.c: the writer's thread */

/* Like idem_lmdb_team_post_queue(), but takes the lock.  If slots run out, frees those of dead members. */
bool idem_lmdb_team_post(struct lmdb_env *env);
/* Sets SLOT_RETURNED on each of this process's slots that is still in SLOT_POSTED. */
void idem_lmdb_team_recall(struct lmdb_env *env);
/* Sleeps until this member is woken, or it is time to check whether the team's leader is alive. */
void idem_lmdb_team_wait(struct lmdb_env *env);
/*
 * Moves this process's answered operations to ops, and returns their number.  An operation that came back
 * unwritten is queued again, or goes to ops too if it was cancelled.
 */
size_t idem_lmdb_team_collect(struct lmdb_env *env, struct op **ops);
/* Tries to become the team's leader.  Returns false if another process leads. */
bool idem_lmdb_team_lead(struct lmdb_env *env);

/* team.c: the leader */

size_t idem_lmdb_team_count_posted(const struct lmdb_env *env);
/* Copies all posted operations into ops, marks them as taken, and returns their number. op->store is NULL. */
size_t idem_lmdb_team_take(struct lmdb_env *env, struct op **ops);
/* Answers a taken operation, and frees it.  It does not wake the owner. */
void idem_lmdb_team_answer(struct lmdb_env *env, struct op *op);
/* Wakes each member that has new answers. */
void idem_lmdb_team_wake_answered(struct lmdb_env *env);
/* Gives up the lead.  Answer all taken operations first. */
void idem_lmdb_team_resign(struct lmdb_env *env);

#endif
