/* Processes that share commits.  The tests choose the leader, and the step at which a process dies. */
#include <errno.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/team.h"
#include "bench.h"
#include "disk.h"

#define SIZE ((size_t)8 << 20)
#define PATIENCE_MS 60000
#define AWAIT(condition)                                                                                     \
	for (int ms = 0; !(condition); ms++, usleep(1000))                                                   \
	assert_true(ms < PATIENCE_MS)

static struct bench bench, after_cut;
static struct actor *const actor = &bench.crowd.actor;
static _Atomic bool may_lead, stops_after_taking, has_no_memory, holds_writer, writer_is_held;
static _Atomic unsigned steps_left; /* 0: this process is not to die */
static _Atomic unsigned *answers;   /* that leaders have given; shared with the children */

/* ---- steps ---- */

static void
step(uint64_t number, void *data)
{
	(void)number;
	(void)data;
	if (steps_left > 0 && --steps_left == 0)
		(void)raise(disk_cut(after_cut.data, 0) ? SIGKILL : SIGABRT);
}

__typeof__(idem_lmdb_team_lead) __real_idem_lmdb_team_lead, __wrap_idem_lmdb_team_lead;
__typeof__(idem_lmdb_team_take) __real_idem_lmdb_team_take, __wrap_idem_lmdb_team_take;
__typeof__(idem_lmdb_team_answer) __real_idem_lmdb_team_answer, __wrap_idem_lmdb_team_answer;
__typeof__(idem_lmdb_team_join) __real_idem_lmdb_team_join, __wrap_idem_lmdb_team_join;
__typeof__(idem_lmdb_team_wait) __real_idem_lmdb_team_wait, __wrap_idem_lmdb_team_wait;

bool
__wrap_idem_lmdb_team_lead(struct lmdb_env *env)
{
	if (!may_lead || !__real_idem_lmdb_team_lead(env))
		return false;
	step(0, NULL);
	return true;
}

size_t
__wrap_idem_lmdb_team_take(struct lmdb_env *env, struct op **ops)
{
	size_t count;

	step(0, NULL);
	count = __real_idem_lmdb_team_take(env, ops);
	step(0, NULL);
	if (atomic_exchange(&stops_after_taking, false))
		(void)raise(SIGSTOP);
	return count;
}

void
__wrap_idem_lmdb_team_answer(struct lmdb_env *env, struct op *op)
{
	step(0, NULL);
	++*answers;
	__real_idem_lmdb_team_answer(env, op);
	step(0, NULL);
}

int
__wrap_idem_lmdb_team_join(struct lmdb_env *env)
{
	return has_no_memory ? ENOSPC : __real_idem_lmdb_team_join(env);
}

void
__wrap_idem_lmdb_team_wait(struct lmdb_env *env)
{
	while (holds_writer) {
		writer_is_held = true;
		usleep(1000);
	}
	__real_idem_lmdb_team_wait(env);
}

/* ---- members and leaders ---- */

static int
set_up(void **state)
{
	(void)state;
	answers = mmap(NULL, sizeof *answers, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	assert_true((void *)answers != MAP_FAILED);
	may_lead = has_no_memory = false;
	bench_make(&bench, SIZE, IDEM_LMDB_SYNC_FULL);
	bench_open(&bench);
	return 0;
}

static int
tear_down(void **state)
{
	char fault[512];

	(void)state;
	may_lead = true;
	holds_writer = false;
	assert_ok(idem_lmdb_verify(actor->store, NULL, NULL, fault, sizeof fault));
	bench_free(&bench);
	return munmap((void *)answers, sizeof *answers);
}

static struct lmdb_env *
our_env(void)
{
	return idem_lmdb_downcast(actor->store)->env;
}

static unsigned
slots_in(enum slot_state state)
{
	unsigned count = 0;

	for (size_t i = 0; i < TEAM_SLOTS; i++)
		count += our_env()->team->marks[i] % SLOT_STATES == state;
	return count;
}

struct call {
	union {
		struct idem_io io;
		struct idem_offer offer;
	};
	bool done;
};

static void
note_done(struct idem_io *io)
{
	((struct call *)(void *)io)->done = true;
}

/* Posts a claim.  expect: the first byte of the expected tag. */
static void
post(struct call *call, uint64_t key, uint8_t expect)
{
	struct request request = actor_request(key, 60000, 3600000);
	unsigned before = slots_in(SLOT_POSTED);

	*call = (struct call){
		.io = {.id = request.id, .expect = {{expect}}, .want_payload = true, .done = note_done}};
	call->io.write = (struct idem_cell){.tag = actor_tag(),
	                                    .state = IDEM_LOCKED,
	                                    .attempt = 1,
	                                    .lease_ms = 60000,
	                                    .retain_ms = 3600000,
	                                    .fingerprint = request.fingerprint};
	assert_int_equal(actor->store->ops->cas(actor->store, &call->io), IDEM_PENDING);
	AWAIT(slots_in(SLOT_POSTED) > before);
}

static int
status_of(struct call *call)
{
	if (!call->done)
		assert_ok(idem_poll_loop_run(actor->loop, &call->done, PATIENCE_MS));
	return call->io.status;
}

/* As fork(), and the child has its own handle. */
static pid_t
fork_member(void)
{
	pid_t child = fork();

	assert_true(child >= 0);
	if (child == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		assert_ok(idem_poll_loop_new(&actor->loop));
		bench_open(&bench);
	}
	return child;
}

static int
wait_for(pid_t child)
{
	int status;

	assert_int_equal(waitpid(child, &status, WUNTRACED), child);
	return status;
}

/* A child that leads for one write of its own. */
static pid_t
start_leader(unsigned steps, enum disk_fault fault, bool stops)
{
	pid_t child = fork_member();

	if (child != 0)
		return child;
	disk_watch(bench.data);
	disk_on_step(step, NULL);
	disk_break(fault);
	steps_left = steps;
	stops_after_taking = stops;
	may_lead = true;
	(void)crowd_ask(actor, 1000000 + (uint64_t)getpid());
	bench_close(&bench);
	_exit(0);
}

/* ---- the tests ---- */

/* Returns how the leader ended.  late_deaths counts the deaths that come after an answer. */
static int
kill_leader_at(unsigned steps, unsigned *doubts, unsigned *late_deaths)
{
	struct call calls[3];
	unsigned answered;
	int how;

	may_lead = false;
	bench_close(&bench); /* so that our writer is not still leading */
	bench_open(&bench);
	*answers = 0;
	bench_make(&after_cut, SIZE, IDEM_LMDB_SYNC_FULL);
	assert_int_equal(mkdir(after_cut.world.path, 0700), 0);
	for (unsigned i = 0; i < 3; i++)
		post(&calls[i], 3 * steps + i, 0);
	how = wait_for(start_leader(steps, DISK_FINE, false));
	answered = *answers;
	may_lead = true;
	for (unsigned i = 0; i < 3; i++) {
		struct idem_io *io = &calls[i].io;

		if (status_of(&calls[i]) == IDEM_E_INDOUBT) {
			++*doubts;
			assert_true(i >= answered);
			assert_ok(actor_cas(actor, io));
			assert_true(io->applied || memcmp(&io->seen.tag, &io->write.tag, IDEM_TAG_LEN) == 0);
		} else {
			assert_true(io->applied);
		}
		assert_int_equal(crowd_ask(actor, 3 * steps + i), NOTE_CLAIMED);
	}
	if (how != 0 && answered > 0) {
		++*late_deaths;
		bench_open(&after_cut);
		for (unsigned i = 0; i < answered; i++)
			assert_int_equal(crowd_ask(&after_cut.crowd.actor, 3 * steps + i), NOTE_CLAIMED);
	}
	bench_free(&after_cut);
	return how;
}

TEST_F(a_leader_that_dies_at_any_step_blocks_nobody_and_its_answers_survive_a_power_cut)
{
	unsigned doubts = 0, late_deaths = 0;
	int how;

	for (unsigned steps = 1; (how = kill_leader_at(steps, &doubts, &late_deaths)) != 0; steps++)
		assert_int_equal(how, SIGKILL);
	assert_int_equal(*answers, 3);
	assert_true(doubts > 10);
	assert_true(late_deaths > 0);
}

TEST_F(a_member_that_is_suspended_or_dies_with_all_slots_blocks_nobody)
{
	static struct call calls[TEAM_SLOTS];
	pid_t member = fork_member();

	if (member == 0) {
		for (uint64_t key = 0; key < TEAM_SLOTS; key++)
			post(&calls[key], key, 0);
		_exit(raise(SIGSTOP));
	}
	assert_true(WIFSTOPPED(wait_for(member)));
	assert_int_equal(crowd_ask(actor, 1000), NOTE_NOTHING);
	assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
	assert_int_equal(crowd_ask(actor, 1001), NOTE_NOTHING);
	assert_int_equal(slots_in(SLOT_ANSWERED), TEAM_SLOTS);
	assert_int_equal(kill(member, SIGKILL), 0);
	assert_int_equal(wait_for(member), SIGKILL);
	our_env()->team->marks[0] = 0; /* one free slot must not hide the loss of the others */
	post(&calls[0], 1002, 0);
	post(&calls[1], 1003, 0);
	may_lead = true;
	assert_true(status_of(&calls[0]) == IDEM_OK && status_of(&calls[1]) == IDEM_OK);
	assert_int_equal(slots_in(SLOT_ANSWERED), 0);
}

TEST_F(a_leader_that_fails_fails_nobody_else_and_cancelled_claims_are_not_written_later)
{
	struct call wanted, taken, posted;
	pid_t leader;

	post(&wanted, 1, 0);
	post(&taken, 2, 0);
	leader = start_leader(0, DISK_SYNC_FAILS, true);
	assert_true(WIFSTOPPED(wait_for(leader)));
	post(&posted, 3, 0);
	actor->store->ops->cancel(actor->store, &taken.io);
	actor->store->ops->cancel(actor->store, &posted.io);
	assert_int_equal(slots_in(SLOT_POSTED), 0);
	assert_int_equal(kill(leader, SIGCONT), 0);
	assert_int_equal(wait_for(leader), 0);
	assert_ok(status_of(&wanted));
	may_lead = true;
	assert_int_equal(crowd_ask(actor, 1), NOTE_CLAIMED);
	assert_int_equal(crowd_ask(actor, 2), NOTE_NOTHING);
	assert_int_equal(crowd_ask(actor, 3), NOTE_NOTHING);
}

static uint32_t
our_rings(void)
{
	return our_env()->team->bells[our_env()->member % TEAM_BELLS];
}

/* Posts a claim that a new leader takes before it stops, and then holds our writer in its wait. */
static pid_t
stop_leader_and_hold_writer(struct call *taken)
{
	pid_t leader;

	post(taken, 1, 0);
	leader = start_leader(0, DISK_FINE, true);
	assert_true(WIFSTOPPED(wait_for(leader)));
	writer_is_held = false;
	holds_writer = true;
	AWAIT(writer_is_held);
	return leader;
}

TEST_F(a_handle_posts_while_its_writer_sleeps_and_wakes_it_only_if_nobody_leads)
{
	struct call first, with_leader, without_leader;
	pid_t leader = stop_leader_and_hold_writer(&first);
	uint32_t rings = our_rings();

	post(&with_leader, 2, 0);
	assert_int_equal(our_rings(), rings);
	assert_int_equal(kill(leader, SIGCONT), 0);
	assert_int_equal(wait_for(leader), 0);
	assert_int_not_equal(our_rings(), rings);
	rings = our_rings();
	post(&without_leader, 3, 0);
	assert_int_not_equal(our_rings(), rings);
	may_lead = true;
	holds_writer = false;
	assert_ok(status_of(&first));
	assert_ok(status_of(&with_leader));
	assert_ok(status_of(&without_leader));
	for (uint64_t key = 1; key <= 3; key++)
		assert_int_equal(crowd_ask(actor, key), NOTE_CLAIMED);
}

TEST_F(what_a_handle_posts_for_a_dead_leader_is_written)
{
	struct call taken, posted;
	pid_t leader = stop_leader_and_hold_writer(&taken);

	assert_int_equal(kill(leader, SIGKILL), 0);
	assert_int_equal(wait_for(leader), SIGKILL);
	post(&posted, 2, 0);
	may_lead = true;
	holds_writer = false;
	assert_int_equal(status_of(&taken), IDEM_E_INDOUBT);
	assert_ok(status_of(&posted));
	assert_int_equal(crowd_ask(actor, 2), NOTE_CLAIMED);
}

TEST_F(a_leader_wakes_a_member_once_for_all_answers_of_a_batch)
{
	struct call calls[3];
	uint32_t rings;

	for (unsigned i = 0; i < 3; i++)
		post(&calls[i], i, 0);
	rings = our_rings();
	assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
	assert_int_equal(our_rings(), rings + 1);
	for (unsigned i = 0; i < 3; i++)
		assert_ok(status_of(&calls[i]));
}

TEST_F(a_leader_writes_the_rider_of_a_member_and_confirms_only_the_first_for_a_pin)
{
	for (uint64_t key = 1; key <= 2; key++) {
		const struct request request = actor_request(key, 60000, 3600000);
		struct call call = {.offer = actor_make_offer(&request, 1)};

		call.io.done = note_done;
		idem_offer_rider(&call.offer, &call.offer.rider);
		assert_int_equal(actor->store->ops->cas(actor->store, &call.io), IDEM_PENDING);
		AWAIT(slots_in(SLOT_POSTED) == 1);
		assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
		assert_ok(status_of(&call));
		assert_true(call.io.applied);
		assert_int_equal(call.offer.is_confirmed, key == 1);
	}
	assert_true(crowd_has_pin(actor, 1));
}

TEST_F(payloads_around_the_size_of_a_slot_arrive_whole_in_both_directions)
{
	for (size_t len = SLOT_BYTES; len <= SLOT_BYTES + 1; len++) {
		void *payload = payload_make(len, len);
		struct call call;

		post(&call, len, 0);
		actor->store->ops->cancel(actor->store, &call.io);
		call.io.write.payload = (struct idem_bytes){payload, len};
		assert_int_equal(actor->store->ops->cas(actor->store, &call.io), IDEM_PENDING);
		AWAIT(len > SLOT_BYTES || slots_in(SLOT_POSTED) == 1);
		assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
		assert_ok(status_of(&call));
		free(payload);
		post(&call, len, 1);
		assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
		assert_ok(status_of(&call));
		assert_true(payload_is(call.io.seen.payload, len, len));
		actor->store->ops->release(actor->store, &call.io);
	}
}

TEST_F(a_process_with_another_sync_mode_or_size_takes_no_operation_of_ours)
{
	struct call call;

	post(&call, 1, 0);
	bench.world.sync = IDEM_LMDB_SYNC_COMPLETION;
	assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
	bench.world.sync = IDEM_LMDB_SYNC_FULL;
	bench.world.size = SIZE / 2;
	assert_int_equal(wait_for(start_leader(0, DISK_FINE, false)), 0);
	assert_int_equal(*answers, 0);
	may_lead = true;
	assert_ok(status_of(&call));
}

TEST_F(without_shared_memory_a_process_works_alone_and_says_so)
{
	bench_close(&bench);
	has_no_memory = true;
	bench_open(&bench);
	assert_int_equal(crowd_ask(actor, 1), NOTE_NOTHING);
	assert_non_null(strstr(bench.world.report, "let them allocate 17 MB of System V shared memory"));
}
