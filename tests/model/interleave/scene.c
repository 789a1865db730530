/* What the store, the backend and the host of each guard do. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/judge.h>
#include <idem/key.h>

#include "scene.h"

struct scene scene;
struct setup setup;

static struct request *current; /* whose event is being played */
static struct idem_id ids[2];   /* by caller */
static uint64_t serials;        /* of tags and responses; a state does not depend on their values */

static void
expect(int rc, int wanted)
{
	if (rc == wanted)
		return;
	(void)fprintf(stderr, "the engine returned %d, not %d\n", rc, wanted);
	exit(2);
}

/* ---- the guards' memory, randomness and loop ---- */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
void *__real_malloc(size_t size), *__wrap_malloc(size_t size);
void __real_free(void *p), __wrap_free(void *p);

void *
__wrap_malloc(size_t size)
{
	if (current != NULL && size == sizeof current->note)
		return current->note;
	return current != NULL && size == sizeof current->guard ? &current->guard : __real_malloc(size);
}

void
__wrap_free(void *p)
{
	if (current != NULL && p == &current->guard)
		current->has_guard = false;
	else if (current == NULL || (p != &current->response && p != current->note))
		__real_free(p);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int
draw(void *unused, void *buf, size_t len)
{
	(void)unused;
	memset(buf, 0, len);
	for (size_t at = 0; at < len; at += IDEM_TAG_LEN) {
		uint64_t owner = ++serials;

		memcpy((char *)buf + at, &owner, sizeof owner);
		/* A pin takes its tag from the later bytes. */
		memcpy((char *)buf + at + sizeof owner, &(uint32_t){(uint32_t)owner}, sizeof(uint32_t));
	}
	return IDEM_OK;
}

static uint64_t
now_ms(struct idem_loop *loop)
{
	(void)loop;
	return scene.now_ms;
}

static void
timer_start(struct idem_loop *loop, struct idem_timer *timer, uint64_t after_ms)
{
	(void)loop, (void)after_ms;
	timer->armed = true;
}

static void
timer_stop(struct idem_loop *loop, struct idem_timer *timer)
{
	(void)loop;
	timer->armed = false;
}

static void
fire_timer(struct request *request)
{
	request->guard.timer.armed = false;
	request->guard.timer.fire(&request->guard.timer);
}

/* ---- the store ---- */

struct key *
key_of(const struct request *request)
{
	return &scene.keys[request->caller != 0 && memcmp(&ids[0], &ids[1], sizeof ids[0]) != 0];
}

static struct call
call_of(const struct request *request)
{
	const struct idem_io *io = &request->guard.io;
	struct call call = {
		.expect = io->expect, .write = io->write, .settles = !idem_tag_is_zero(&request->lock)};

	call.key = idem_id_is_pin(&io->id) ? &scene.pin
	                                   : &scene.keys[memcmp(&io->id, &ids[0], IDEM_ID_LEN) != 0];
	if (call.key != &scene.pin && io->write.payload.len == sizeof call.response)
		memcpy(&call.response, io->write.payload.data, sizeof call.response);
	if (setup.riders != NO_RIDERS && !request->is_old && idem_io_rider(io) != NULL)
		call.rider = idem_io_rider(io)->cell;
	return call;
}

static bool
write_rider(const struct request *request, const struct call *call)
{
	if (call->rider.state == IDEM_ABSENT || scene.pin.cell.state != IDEM_ABSENT)
		return false;
	scene.pin = (struct key){.cell = call->rider, .written_ms = scene.now_ms, .caller = request->caller};
	return true;
}

static bool
swap(const struct request *request, const struct call *call)
{
	struct key *key = call->key;

	check_access(request);
	if (memcmp(&call->expect, &key->cell.tag, sizeof call->expect) != 0)
		return false;
	if (key != &scene.pin)
		check_write(request, call);
	else if (request->is_old && call->write.state == IDEM_ABSENT)
		return true;
	key->cell = call->write.state != IDEM_ABSENT ? call->write : (struct idem_cell){0};
	key->cell.payload = (struct idem_bytes){NULL, 0};
	key->record = call->response;
	key->written_ms = scene.now_ms;
	key->caller = request->caller;
	return true;
}

/* An answer that is late is not an event of its own: whatever the guard does next can be late instead. */
static void
end_call(struct request *request, bool reaches_store, int status)
{
	const struct call call = call_of(request);
	struct idem_io *io = &request->guard.io;
	struct key *key = call.key;

	io->applied = reaches_store && swap(request, &call);
	if (io->applied && write_rider(request, &call) && status == IDEM_OK)
		idem_io_confirm_rider(io);
	io->applied &= status == IDEM_OK;
	io->status = status;
	io->seen = status == IDEM_OK && !io->applied ? key->cell : (struct idem_cell){0};
	io->seen.age_ms = scene.now_ms - key->written_ms;
	if (io->want_payload && io->seen.state == IDEM_STORED && io->seen.fingerprint.b[0] == request->body)
		io->seen.payload = (struct idem_bytes){&key->record, sizeof key->record};
	io->done(io);
	/* Nor is the pause before a call is repeated. */
	if (request->has_guard && request->guard.op.status == IDEM_PENDING && !request->guard.io_pending)
		fire_timer(request);
}

static int
cas(struct idem_store *store, struct idem_io *io)
{
	const struct call call = call_of(current);

	(void)store;
	if (setup.riders == EARLY_RIDERS && write_rider(current, &call))
		idem_io_confirm_rider(io);
	return IDEM_PENDING;
}

static void
cancel(struct idem_store *store, struct idem_io *io)
{
	unsigned stragglers = 0;

	(void)store, (void)io;
	for (unsigned i = 0; i < setup.requests; i++)
		stragglers += scene.requests[i].has_cancelled;
	if (stragglers >= setup.stragglers)
		return;
	current->cancelled = call_of(current);
	current->has_cancelled = true;
}

static void
release(struct idem_store *store, struct idem_io *io)
{
	(void)store, (void)io;
}

/* ---- the host ---- */

static void
leave(struct request *request)
{
	request->at = GONE;
	idem_guard_free(&request->guard);
}

static void
decided(struct idem_guard *guard, void *host)
{
	struct request *request = host;
	enum idem_verdict verdict = idem_guard_verdict(guard);

	check_verdict(request);
	if (verdict == IDEM_EXECUTE) {
		request->at = EXECUTING;
		request->backend = WORKING;
		memcpy(request->lock.b, guard->owner.b, IDEM_TAG_OWNER_LEN);
		request->attempt = idem_guard_attempt(guard);
	} else if (verdict == IDEM_IN_PROGRESS && idem_guard_found(guard)->attempt == 1) {
		/*
		 * A waiter claims anew, as a request that arrives does.  It waits for a first attempt only,
		 * or two could take the key from each other for ever.
		 */
		leave(request);
		request->at = UNSENT;
	} else if (verdict == IDEM_IN_DOUBT && setup.way == ASK && guard->op.verb == IDEM_CLAIM) {
		request->at = DOUBTING;
	} else {
		leave(request);
	}
}

static void
settled(struct idem_guard *guard, void *host)
{
	(void)guard;
	check_settlement(host);
	leave(host);
}

static void
arrive(struct request *request)
{
	static const struct idem_loop_ops loop_ops = {now_ms, timer_start, timer_stop, NULL};
	static const struct idem_store_ops store_ops = {.cas = cas, .cancel = cancel, .release = release};
	static const struct idem_guard_events events = {.decided = decided, .settled = settled};
	static struct idem_loop loop = {&loop_ops};
	static struct idem_store store = {&store_ops};
	static struct idem_guard_env env = {
		.store = &store, .loop = &loop, .random = draw, .store_timeout_ms = LEASE_MS};
	const struct idem_guard_request claim = {
		.id = ids[request->caller],
		.fingerprint = {{request->body}},
		.policy = {LEASE_MS, TTL_MS, setup.way == RETRY || setup.way == TRANSACTION},
	};
	struct idem_guard *guard = NULL;

	request->at = CLAIMING;
	request->has_guard = true;
	expect(idem_guard_new(&env, &claim, &events, request, &guard), IDEM_OK);
	if (setup.has_pins)
		idem_guard_set_pin(guard, IDEM_PIN_CALLER, (struct idem_bytes){"k", 1});
	expect(idem_guard_begin(guard), IDEM_PENDING);
}

static int
settle(struct request *request, enum idem_judgement judgement)
{
	if (judgement == IDEM_JUDGED_NOT_EXECUTED)
		return idem_guard_release(&request->guard);
	if (judgement == IDEM_JUDGED_UNKNOWN)
		return idem_guard_give_up(&request->guard);
	request->unoffered = !request->guard.lost;
	return (judgement == IDEM_JUDGED_REFUSED ? idem_guard_refuse : idem_guard_complete)(
		&request->guard, &request->response, sizeof request->response);
}

/*
 * status 0: no answer comes, and the backend may go on.  A failure after the execution is the answer to a
 * second try of the host.  Earlier attempts of the key are left to the step.
 */
static void
answer(struct request *request, unsigned status)
{
	const struct idem_evidence evidence = {.earlier_doubt = request->backend == DONE && status >= 400,
	                                       .sent = true,
	                                       .answered = status != 0,
	                                       .whole = true,
	                                       .status = status};

	if (status == 422)
		request->response = (struct response){++serials, request->body,
		                                      request->attempt == 1 && request->backend != DONE};
	if (status != 0 || request->backend == DONE)
		request->backend = IDLE;
	request->at = SETTLING;
	if (settle(request, idem_judge(&idem_judge_rules_default, &evidence)) == IDEM_OK)
		settled(&request->guard, request);
}

/* ---- the backend ---- */

static bool
may_execute(const struct request *request)
{
	const struct key *key = key_of(request);

	if (setup.way == TRANSACTION)
		return key->cell.state == IDEM_LOCKED && idem_tag_same_owner(&key->cell.tag, &request->lock);
	return request->attempt > key->fenced;
}

static void
execute(struct request *request)
{
	struct key *key = key_of(request);

	check_execution(request);
	key->effect = request->response = (struct response){++serials, request->body, false};
	request->backend = request->at == EXECUTING ? DONE : IDLE;
	if (setup.way != TRANSACTION)
		return;
	key->cell.state = IDEM_STORED;
	key->cell.tag.b[IDEM_TAG_LEN - 1] ^= 0x80;
	key->record = key->effect;
}

static void
ask(struct request *request)
{
	struct idem_guard *guard = &request->guard;
	struct key *key = key_of(request);

	request->at = CLAIMING;
	request->response = key->effect;
	if (key->effect.serial != 0) {
		expect(idem_guard_resolve_done(guard, &request->response, sizeof request->response),
		       IDEM_PENDING);
		return;
	}
	if (key->fenced < idem_guard_attempt(guard))
		key->fenced = idem_guard_attempt(guard);
	expect(idem_guard_resolve_retry(guard), IDEM_PENDING);
}

/* ---- the end of a pin ---- */

static bool
expires_in_next_era(const struct key *key)
{
	return key->cell.state != IDEM_ABSENT &&
	       scene.now_ms + ERA_MS - key->written_ms >= key->cell.retain_ms;
}

/* No call to the store is on its way for that long. */
static bool
may_era_pass(void)
{
	for (const struct request *each = scene.requests; each < scene.requests + setup.requests; each++)
		if (each->has_cancelled || (each->has_guard && each->guard.io_pending))
			return false;
	return setup.has_eras && scene.now_ms < 2 * ERA_MS && !expires_in_next_era(&scene.keys[0]) &&
	       !expires_in_next_era(&scene.keys[1]);
}

static void
pass_era(void)
{
	if (expires_in_next_era(&scene.pin))
		scene.pin = (struct key){0};
	scene.now_ms += ERA_MS;
}

/* What "idem purge" does about a pin without a key. */
static void
step_purge(void)
{
	const struct key *named = &scene.keys[memcmp(&scene.purged.fingerprint, &ids[0], IDEM_ID_LEN) != 0];

	if (scene.purge == PURGE_READS_PIN) {
		scene.purged = scene.pin.cell;
		scene.purge = PURGE_READS_KEY;
		return;
	}
	if (scene.purge == PURGE_READS_KEY && named->cell.state == IDEM_ABSENT) {
		scene.purge = PURGE_REMOVES;
		return;
	}
	if (scene.purge == PURGE_REMOVES && memcmp(&scene.pin.cell.tag, &scene.purged.tag, IDEM_TAG_LEN) == 0)
		scene.pin = (struct key){0};
	scene.purged = (struct idem_cell){0};
	scene.purge = PURGE_OVER;
}

/* ---- events ---- */

void
scene_begin(const char *cast)
{
	static const struct idem_key key = {.len = 1, .text = "k"};

	scene = (struct scene){.now_ms = 1, .purge = setup.has_purge ? PURGE_READS_PIN : PURGE_OVER};
	scene.may_leave_pin = scene.requests[0].is_old = setup.has_old_gateway;
	for (setup.requests = 0; cast[setup.requests] != '\0'; setup.requests++) {
		scene.requests[setup.requests].body = (uint8_t)tolower(cast[setup.requests]);
		scene.requests[setup.requests].caller = isupper(cast[setup.requests]) != 0;
	}
	expect(idem_id_make((struct idem_bytes){"alice", 5}, &key, &ids[0]), IDEM_OK);
	expect(idem_id_make((struct idem_bytes){"bob", 3}, &key, &ids[1]), IDEM_OK);
}

/* Between two operations, the timer of an execution starts a renewal. */
static bool
renews_next(const struct request *request)
{
	return request->at == EXECUTING && request->guard.op.status != IDEM_PENDING;
}

/* A renewal that finds its own lost write makes a new one.  Were that lost, too, there would be no end. */
static bool
renews_again(const struct idem_guard *guard)
{
	return guard->op.verb == IDEM_RENEW &&
	       memcmp(&guard->op.owner, &guard->owner, sizeof guard->owner) != 0;
}

bool
scene_allows(const struct request *request, enum event event)
{
	bool calling = request->has_guard && request->guard.io_pending;

	if (event == CALL_LOST_AFTER && renews_again(&request->guard))
		return false;
	switch (event) {
	case CALL_FAILS:
	case CALL_LOST_BEFORE:
	case CALL_LOST_AFTER:
	case CALL_TIMES_OUT:
		return calling && (setup.faults == 0 || scene.faults < setup.faults);
	case CALL_ANSWERED:
		return calling;
	case CANCELLED_CALL_LANDS:
		return request->has_cancelled;
	case ARRIVES:
		return request->at == UNSENT;
	case TIMER_FIRES:
		return request->has_guard && request->guard.timer.armed && !calling &&
		       !(renews_next(request) && request->renewals == setup.renewals);
	case BACKEND_EXECUTES:
		return request->backend == WORKING && may_execute(request);
	case BACKEND_SAYS_201:
		return request->at == EXECUTING && request->backend == DONE;
	case BACKEND_SAYS_422:
	case BACKEND_SAYS_429:
	case BACKEND_IS_SILENT:
		return request->at == EXECUTING;
	case BACKEND_IS_ASKED:
		return request->at == DOUBTING;
	case CLIENT_LEAVES:
		return request->at != UNSENT && request->at != GONE;
	case GATEWAY_CRASHES:
		return request->has_guard;
	case ERA_PASSES:
		return request == &scene.requests[0] && may_era_pass();
	case PURGE_STEPS:
		return request == &scene.requests[0] && scene.purge != PURGE_OVER &&
		       scene.pin.cell.state != IDEM_ABSENT;
	default:
		return request == &scene.requests[0]; /* time passes for all */
	}
}

static void
play(struct request *request, enum event event)
{
	switch (event) {
	case CALL_FAILS:
		end_call(request, false, IDEM_E_UNAVAILABLE);
		return;
	case CALL_LOST_BEFORE:
	case CALL_LOST_AFTER:
		end_call(request, event == CALL_LOST_AFTER, IDEM_E_INDOUBT);
		return;
	case CALL_ANSWERED:
		end_call(request, true, IDEM_OK);
		return;
	case CANCELLED_CALL_LANDS:
		request->has_cancelled = false;
		if (swap(request, &request->cancelled))
			(void)write_rider(request, &request->cancelled);
		return;
	case ARRIVES:
		arrive(request);
		return;
	case CALL_TIMES_OUT:
	case TIMER_FIRES:
		request->renewals += renews_next(request);
		fire_timer(request);
		return;
	case BACKEND_EXECUTES:
		execute(request);
		return;
	case BACKEND_SAYS_201:
		answer(request, 201);
		return;
	case BACKEND_SAYS_422:
		answer(request, 422);
		return;
	case BACKEND_SAYS_429:
		answer(request, 429);
		return;
	case BACKEND_IS_SILENT:
		answer(request, 0);
		return;
	case BACKEND_IS_ASKED:
		ask(request);
		return;
	case CLIENT_LEAVES:
		leave(request);
		return;
	case GATEWAY_CRASHES:
		request->at = GONE;
		request->has_guard = request->unoffered = false;
		scene.may_leave_pin = setup.has_pins;
		return;
	case ERA_PASSES:
		pass_era();
		return;
	case PURGE_STEPS:
		step_purge();
		return;
	default:
		scene.now_ms += LEASE_MS;
	}
}

void
scene_play(struct request *request, enum event event)
{
	scene.faults += setup.faults != 0 && event < CALL_ANSWERED;
	scene.may_leave_pin |= setup.has_pins && event < CALL_ANSWERED;
	request->unoffered &= event > CALL_ANSWERED;
	current = request;
	play(request, event);
	current = NULL;
	check_guard(request);
	check_pin();
}
