/*
 * Power cuts, at every instant: while many requests run, copies of data.mdb are made that have only what had
 * been synced, and a random half of the sectors of what had not.  Each is opened afterwards, and held to
 * what had been acknowledged when it was made.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../support/test.h"
#include "../tools/crowd.h"
#include "../tools/lmdb_world.h"
#include "bench.h"
#include "disk.h"

#define CUTS short_or_full(30, 120)
#define EVERY 7 /* steps: all of a commit's have their turn */
#define KEYS 1500

struct cut {
	uint8_t notes[CROWD_KEYS];
	struct lmdb_world world; /* whose store is what was left */
};

struct outage {
	struct crowd crowd;
	struct cut *cuts;
	size_t count;
	bool faulty;      /* now and then a sync fails */
	unsigned missing; /* cuts after which something acknowledged was not there */
	unsigned wrong;   /* or was not what it had been */
};

/* In the writer's thread, in the middle of whatever it does. */
static void
cut(uint64_t step, void *data)
{
	struct outage *outage = data;
	struct cut *cut = &outage->cuts[outage->count];
	char name[128];

	/* Which steps are syncs depends on timing, so the fault lasts until it has struck. */
	if (outage->faulty && step % 101 == 0)
		disk_break(DISK_SYNC_FAILS);
	else if (outage->faulty && step % 101 >= 3 && disk_struck() > 0)
		disk_break(DISK_FINE);
	if (step % EVERY != 0 || outage->count == CUTS)
		return;
	/* Notes first: what is acknowledged during the copy need not be in it. */
	for (size_t i = 0; i < CROWD_KEYS; i++)
		cut->notes[i] = __atomic_load_n(&outage->crowd.notes[i], __ATOMIC_SEQ_CST);
	if (!lmdb_world_make(&cut->world, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL) ||
	    mkdir(cut->world.path, 0700) != 0)
		abort();
	(void)snprintf(name, sizeof name, "%s/data.mdb", cut->world.path);
	if (!disk_cut(name, step))
		abort();
	outage->count++;
}

enum { FINE = 0, MISSING = 1, WRONG = 2 };

static int
check_key(struct actor *actor, enum note promised, uint64_t key)
{
	enum note found = crowd_ask(actor, key);

	if (found == NOTE_UNKNOWN || crowd_has_pin(actor, key) != (found != NOTE_NOTHING))
		return WRONG;
	if (promised == NOTE_COMPLETED && found != NOTE_COMPLETED)
		return MISSING;
	/* These claims have pins, which sync=completion makes durable too. */
	if (promised == NOTE_CLAIMED && found != NOTE_CLAIMED && found != NOTE_COMPLETED)
		return MISSING;
	return FINE;
}

static int
check_store(struct cut *cut)
{
	struct actor actor;
	char fault[512];
	int found = FINE;

	if (idem_poll_loop_new(&actor.loop) != IDEM_OK)
		return WRONG;
	actor.store = lmdb_world_open(&cut->world, actor.loop);
	if (actor.store == NULL || idem_lmdb_verify(actor.store, NULL, NULL, fault, sizeof fault) != IDEM_OK)
		return WRONG;
	for (uint64_t key = 0; key < KEYS; key++)
		if (cut->notes[key] != NOTE_NOTHING)
			found |= check_key(&actor, (enum note)cut->notes[key], key);
	idem_store_close(actor.store);
	idem_poll_loop_free(actor.loop);
	return found;
}

/* In a child: LMDB believes what is in its pages, and falls over one that is half written. */
static void
check_cut(struct outage *outage, struct cut *cut)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0) {
		(void)signal(SIGSEGV, SIG_DFL);
		(void)signal(SIGBUS, SIG_DFL);
		(void)signal(SIGABRT, SIG_DFL);
		_exit(check_store(cut));
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	if (!WIFEXITED(status) || (WEXITSTATUS(status) & WRONG) != 0)
		outage->wrong++;
	if (WIFEXITED(status) && (WEXITSTATUS(status) & MISSING) != 0)
		outage->missing++;
}

static void
run(struct outage *outage, enum idem_lmdb_sync sync, bool faulty)
{
	struct lmdb_world world;
	char name[128];

	memset(outage, 0, sizeof *outage);
	outage->faulty = faulty;
	outage->crowd.offers_pins = true;
	outage->cuts = calloc(CUTS, sizeof *outage->cuts);
	assert_non_null(outage->cuts);
	assert_true(lmdb_world_make(&world, (size_t)8 << 20, sync));
	assert_ok(idem_poll_loop_new(&outage->crowd.actor.loop));
	outage->crowd.actor.store = lmdb_world_open(&world, outage->crowd.actor.loop);
	assert_non_null(outage->crowd.actor.store);
	(void)snprintf(name, sizeof name, "%s/data.mdb", world.path);
	disk_watch(name);
	disk_on_step(cut, outage);
	assert_true(crowd_run(&outage->crowd, KEYS));
	disk_on_step(NULL, NULL);
	disk_break(DISK_FINE);
	idem_store_close(outage->crowd.actor.store);
	idem_poll_loop_free(outage->crowd.actor.loop);
	for (size_t i = 0; i < outage->count; i++) {
		check_cut(outage, &outage->cuts[i]);
		lmdb_world_free(&outage->cuts[i].world);
	}
	lmdb_world_free(&world);
	free(outage->cuts);
}

TEST(with_full_nothing_that_was_acknowledged_is_missing_after_a_power_cut)
{
	struct outage outage;

	run(&outage, IDEM_LMDB_SYNC_FULL, false);
	assert_int_equal(outage.count, CUTS);
	assert_int_equal(outage.missing, 0);
	assert_int_equal(outage.wrong, 0);
}

TEST(with_completion_no_acknowledged_completion_or_pinned_claim_is_missing)
{
	struct outage outage;

	run(&outage, IDEM_LMDB_SYNC_COMPLETION, false);
	assert_int_equal(outage.count, CUTS);
	assert_int_equal(outage.missing, 0);
	assert_int_equal(outage.wrong, 0);
}

TEST(not_even_if_an_fsync_failed_before)
{
	static const enum idem_lmdb_sync syncs[] = {IDEM_LMDB_SYNC_FULL, IDEM_LMDB_SYNC_COMPLETION};
	struct outage outage;

	for (int i = 0; i < 2; i++) {
		run(&outage, syncs[i], true);
		assert_int_equal(outage.count, CUTS);
		assert_true(outage.crowd.refused + outage.crowd.unknown > 0);
		assert_int_equal(outage.missing, 0);
		assert_int_equal(outage.wrong, 0);
	}
}

/* Whichever unsynced sectors a power cut takes now, a claim gets this verdict afterwards. */
static void
assert_after_cuts(const struct request *request, int verdict)
{
	for (uint64_t seed = 0; seed < 4; seed++) {
		struct bench left;

		bench_make(&left, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL);
		assert_int_equal(mkdir(left.world.path, 0700), 0);
		assert_true(disk_cut(left.data, seed));
		bench_open(&left);
		assert_int_equal(actor_claim(&left.crowd.actor, request, NULL), verdict);
		bench_free(&left);
	}
}

/*
 * With completion the meta page of a commit waits for a later fsync.  If that fails, the page is lost to the
 * disk, and the kernel says so once: an owner who asks again may be told that it is stored only after it was
 * written anew.
 */
TEST(who_asks_again_after_a_failed_fsync_is_not_told_too_early)
{
	struct request request = actor_request(1, 60000, 3600000);
	struct idem_tag fresh = actor_tag();
	struct lmdb_world world;
	struct actor actor;
	struct claim claim;
	char name[128];

	assert_true(lmdb_world_make(&world, (size_t)8 << 20, IDEM_LMDB_SYNC_COMPLETION));
	assert_ok(idem_poll_loop_new(&actor.loop));
	actor.store = lmdb_world_open(&world, actor.loop);
	assert_non_null(actor.store);
	(void)snprintf(name, sizeof name, "%s/data.mdb", world.path);
	disk_watch(name);
	assert_int_equal(actor_claim(&actor, &request, &claim), IDEM_EXECUTE);
	disk_break_once(DISK_SYNC_FAILS, 1); /* not the commit's own, but the one that waits for it */
	assert_int_equal(actor_settle_again(&actor, &request, &claim, IDEM_COMPLETE, bytes_of("x"), &fresh),
	                 IDEM_E_INDOUBT);
	assert_int_equal(disk_struck(), 1);
	assert_int_equal(actor_settle_again(&actor, &request, &claim, IDEM_COMPLETE, bytes_of("x"), &fresh),
	                 IDEM_RECORDED);
	assert_after_cuts(&request, IDEM_REPLAY);
	idem_store_close(actor.store);
	idem_poll_loop_free(actor.loop);
	lmdb_world_free(&world);
}

/* Each failed fsync leaves a commit that readers can see, but that the disk lacks. */
TEST(with_full_no_answer_tells_of_a_claim_or_a_release_that_is_not_durable)
{
	static const int verdicts[] = {IDEM_EXECUTE, IDEM_IN_PROGRESS, IDEM_MISMATCH};
	struct bench bench;
	struct actor *actor = &bench.crowd.actor;
	struct request request;
	struct claim claim;
	struct idem_io io;

	bench_make(&bench, (size_t)8 << 20, IDEM_LMDB_SYNC_FULL);
	bench_open(&bench);
	disk_watch(bench.data);
	for (uint64_t i = 0; i < 3; i++) {
		struct request second = request = actor_request(i, 60000, 3600000);

		second.fingerprint.b[0] ^= verdicts[i] == IDEM_MISMATCH;
		disk_break_once(DISK_SYNC_FAILS, 1);
		assert_int_equal(actor_claim(actor, &request, &claim), IDEM_E_INDOUBT);
		assert_int_equal(verdicts[i] == IDEM_EXECUTE ? actor_claim_again(actor, &request, &claim)
		                                             : actor_claim(actor, &second, NULL),
		                 verdicts[i]);
		assert_after_cuts(&request, IDEM_IN_PROGRESS);
	}
	request = actor_request(3, 60000, 3600000);
	assert_int_equal(actor_claim(actor, &request, &claim), IDEM_EXECUTE);
	io = (struct idem_io){.id = request.id, .expect = claim.owner};
	disk_break_once(DISK_SYNC_FAILS, 1);
	assert_int_equal(actor_cas(actor, &io), IDEM_E_INDOUBT);
	actor->store->ops->release(actor->store, &io);
	assert_ok(actor_cas(actor, &io));
	assert_true(!io.applied && io.seen.state == IDEM_ABSENT);
	actor->store->ops->release(actor->store, &io);
	assert_after_cuts(&request, IDEM_EXECUTE);
	bench_free(&bench);
}

/* It promises nothing, and so shows that these cuts hurt. */
TEST(with_process_they_are)
{
	struct outage outage;

	run(&outage, IDEM_LMDB_SYNC_PROCESS, false);
	assert_true(outage.missing + outage.wrong > 0);
}
