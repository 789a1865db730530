/* The promises of docs/reference/guarantees.md as rules. */
#include <string.h>

#include "scene.h"

/* Was it executed, or can a backend still execute it?  A transaction without its lock cannot. */
static bool
may_be_executed(const struct key *key)
{
	for (unsigned i = 0; i < setup.requests && setup.way != TRANSACTION; i++) {
		const struct request *request = &scene.requests[i];

		if (key_of(request) == key && request->backend == WORKING && request->attempt > key->fenced)
			return true;
	}
	return key->effect.serial != 0;
}

/* A claim that lands after its guard has given up leaves a lock that nobody holds. */
static bool
is_held(const struct idem_cell *lock)
{
	for (unsigned i = 0; i < setup.requests; i++)
		if (scene.requests[i].at == EXECUTING &&
		    idem_tag_same_owner(&scene.requests[i].lock, &lock->tag))
			return true;
	return false;
}

void
check_access(const struct request *request)
{
	const struct key *key = key_of(request);

	require(NOT_FOR_ANOTHER_CALLER, key->cell.state == IDEM_ABSENT || key->caller == request->caller,
	        "a request meets the record of another caller");
}

void
check_write(const struct request *request, const struct call *call)
{
	const struct key *key = key_of(request);
	const struct idem_cell *cell = &key->cell;

	require(NOT_FOR_ANOTHER_CALLER, call->key == key, "a request writes the cell of another caller");
	if (call->write.state == IDEM_ABSENT || idem_cell_is_correctable(&call->write))
		require(DOUBT_IS_NOT_HIDDEN, !may_be_executed(key),
		        "a key that may have been executed is set free");
	if (cell->state == IDEM_ABSENT)
		return;
	if (call->settles)
		require(STALE_EXECUTION_NEVER_WINS, idem_tag_same_owner(&cell->tag, &request->lock),
		        "an execution writes over what is not its lock");
	if (cell->state == IDEM_STORED)
		require(ONE_ANSWER, key->record.harmless && key->record.body != request->body,
		        "a response is replaced");
	if (cell->state == IDEM_LOCKED && call->write.state == IDEM_LOCKED && !call->settles && is_held(cell))
		require(AT_MOST_ONE_EXECUTION, scene.now_ms > key->written_ms,
		        "a lock is taken while its lease lasts");
	if (cell->fingerprint.b[0] == request->body)
		return;
	require(NOT_FOR_ANOTHER_REQUEST, key->record.harmless,
	        "another request takes a key that was not refused");
	require(REFUSAL_DOES_NOT_BIND, call->write.attempt == 1,
	        "a corrected request does not begin at attempt 1");
}

void
check_execution(const struct request *request)
{
	const struct response *earlier = &key_of(request)->effect;

	require(AT_MOST_ONE_EXECUTION,
	        earlier->serial == 0 || (setup.way == RETRY && earlier->body == request->body),
	        "a key is executed twice");
	require(AT_MOST_ONE_EXECUTION, !setup.has_pins || scene.keys[!request->caller].effect.serial == 0,
	        "a request is executed under two credentials");
}

/* A client is sent this response. */
static void
check_shown(const struct request *request, struct idem_bytes payload)
{
	struct key *key = key_of(request);
	struct response response = {0};

	if (payload.len == sizeof response)
		memcpy(&response, payload.data, sizeof response);
	require(NOT_FOR_ANOTHER_REQUEST, response.body == request->body,
	        "a request is answered with the record of another");
	require(ONE_ANSWER, response.serial == key->record.serial,
	        "a client sees a response that the store does not have");
	require(ONE_ANSWER, key->shown == 0 || key->shown == response.serial,
	        "two clients see different responses");
	if (!response.harmless)
		key->shown = response.serial;
}

void
check_verdict(const struct request *request)
{
	const struct idem_cell *found = idem_guard_found(&request->guard);
	const struct key *key = key_of(request);

	switch (idem_guard_verdict(&request->guard)) {
	case IDEM_EXECUTE:
		require(DOUBT_IS_NOT_HIDDEN,
		        !may_be_executed(key) ||
		                (setup.way == RETRY && idem_guard_attempt(&request->guard) > 1),
		        "a key in doubt is taken for a new one");
		return;
	case IDEM_REPLAY:
		check_shown(request, found->payload);
		return;
	case IDEM_MISMATCH:
		require(NOT_FOR_ANOTHER_REQUEST, found->state == IDEM_ABSENT,
		        "another request's cell is shown");
		if (idem_guard_refusing_pin(&request->guard) != IDEM_PIN_NONE) {
			key = &scene.keys[!request->caller];
			require(REFUSAL_DOES_NOT_BIND,
			        key->cell.state != IDEM_LOCKED || key->cell.attempt > 1 ||
			                scene.now_ms > key->written_ms,
			        "a new credential is refused before the first attempt has ended");
		}
		require(REFUSAL_DOES_NOT_BIND, key->cell.state != IDEM_ABSENT, "a free key is refused");
		require(REFUSAL_DOES_NOT_BIND, !key->record.harmless, "a corrected request is refused");
		return;
	default:
		return;
	}
}

void
check_settlement(const struct request *request)
{
	const struct idem_guard *guard = &request->guard;
	enum idem_verdict verdict = idem_guard_settled_verdict(guard);

	if (idem_guard_settled_status(guard) != IDEM_OK)
		return; /* the exception of ONE_ANSWER */
	if (verdict == IDEM_REPLAY)
		check_shown(request, idem_guard_found(guard)->payload);
	else if (guard->op.verb != IDEM_COMPLETE && guard->op.verb != IDEM_REFUSE)
		return;
	else if (verdict == IDEM_RECORDED)
		check_shown(request, guard->op.payload);
	else if (request->response.harmless)
		require(ONE_ANSWER, key_of(request)->record.serial != request->response.serial,
		        "a client is not sent the refusal that its retries get");
}

void
check_guard(const struct request *request)
{
	const struct idem_guard *guard = &request->guard;

	require(EXECUTION_OUTLIVES_CLIENT, !request->unoffered || (request->has_guard && guard->io_pending),
	        "a response is dropped on its way to the store");
	if (request->at == EXECUTING && !guard->lost && guard->op.verdict != IDEM_REPLAY)
		require(AT_MOST_ONE_EXECUTION, guard->timer.armed,
		        "a running execution does not renew its lease");
}

void
check_pin(void)
{
	if (setup.has_pins && (may_be_executed(&scene.keys[0]) || may_be_executed(&scene.keys[1])))
		require(AT_MOST_ONE_EXECUTION, scene.pin.cell.state != IDEM_ABSENT,
		        "a key that may have been executed has no pin");
	for (unsigned i = 0; i < setup.requests; i++)
		if (scene.requests[i].has_guard || key_of(&scene.requests[i])->cell.state != IDEM_ABSENT)
			return;
	require(REFUSAL_DOES_NOT_BIND, scene.may_leave_pin || scene.pin.cell.state == IDEM_ABSENT,
	        "a key that never ran leaves its pin behind");
}
