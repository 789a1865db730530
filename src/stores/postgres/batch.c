/*
 * Sends the waiting compare-and-swaps as one statement when a connection is free.  They share one round trip
 * and one commit, so batches grow with the load.
 *
 * The common steps take the fast path: they form batches of their own for swap_many(), which also writes the
 * riders of claims.  A batch of one step goes to swap_one(), or with a rider to claim_one().  A step that the
 * fast path declines, or in which it fails, is repeated with swap().
 *
 * Equal claims in a batch share one step, so that their response is fetched once.  The first is the leader,
 * and the others follow it.  All began before the statement, so no answer is older than its request.
 *
 * A step skips a locked row, and the gateway repeats it later, so that other keys do not wait.  Inserts have
 * a fixed order and cannot deadlock.
 *
 * Reading a record also waits for the synchronous standby.  A cancelled commit can become visible before it
 * is replicated.  The read therefore makes its own commit, which waits for all earlier ones.
 *
 * NOTIFY is sent only if a duplicate waits, because it serializes commits.
 *
 * libpq's pipeline mode would commit each step separately.
 */
#include <stdlib.h>
#include <string.h>

#include <idem/key.h>

#include "../../engine/rider.h"
#include "../../engine/tag.h"
#include "../rules.h"
#include "internal.h"

/* A call is repeated at most this often after an error, such as a conflict (SQLSTATE 40001, 40P01). */
#define RETRIES_MAX 20

/* A row that stays locked for longer than this is held by more than a commit. */
#define COMMIT_MS 250

#define MS_MAX UINT64_C(999999999999999) /* 31 thousand years */

enum { OUTCOME_REFUSED, OUTCOME_APPLIED, OUTCOME_TOO_LATE, OUTCOME_LOCKED, OUTCOME_APPLIED_WITH_RIDER };

static statement_ended handle_swaps;

/* ---- sending ---- */

static const struct {
	Oid element, array;
} types[COLUMNS] = {
	[COLUMN_SCOPE] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_KEY] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_EXPECT] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_TAG] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_STATE] = {OID_TEXT, OID_TEXT_ARRAY},
	[COLUMN_ATTEMPT] = {OID_INT8, OID_INT8_ARRAY},
	[COLUMN_LEASE] = {OID_INT8, OID_INT8_ARRAY},
	[COLUMN_RETAIN] = {OID_INT8, OID_INT8_ARRAY},
	[COLUMN_FINGERPRINT] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_PAYLOAD] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_WANT] = {OID_BOOL, OID_BOOL_ARRAY},
	[COLUMN_WAIT] = {OID_BOOL, OID_BOOL_ARRAY},
	[COLUMN_NOT_AFTER] = {OID_TIMESTAMPTZ, OID_TIMESTAMPTZ_ARRAY},
	[COLUMN_RIDER] = {OID_BYTEA, OID_BYTEA_ARRAY},
	[COLUMN_RIDER_RETAIN] = {OID_INT8, OID_INT8_ARRAY},
};

static int64_t
clamp_ms(uint64_t ms)
{
	return (int64_t)(ms < MS_MAX ? ms : MS_MAX);
}

static void
put_call(struct batch *batch, const struct call *call)
{
	const struct idem_io *io = call->io;
	struct column *columns = batch->columns;
	const char *state = idem_postgres_states[io->write.state];

	idem_postgres_column_put(&columns[COLUMN_SCOPE], io->id.b, IDEM_ID_LEN / 2);
	idem_postgres_column_put(&columns[COLUMN_KEY], io->id.b + IDEM_ID_LEN / 2, IDEM_ID_LEN / 2);
	if (idem_tag_is_zero(&io->expect))
		idem_postgres_column_put_null(&columns[COLUMN_EXPECT]);
	else
		idem_postgres_column_put(&columns[COLUMN_EXPECT], io->expect.b, IDEM_TAG_LEN);
	idem_postgres_column_put(&columns[COLUMN_TAG], io->write.tag.b, IDEM_TAG_LEN);
	idem_postgres_column_put(&columns[COLUMN_STATE], state, strlen(state));
	idem_postgres_column_put_int8(&columns[COLUMN_ATTEMPT], io->write.attempt);
	idem_postgres_column_put_int8(&columns[COLUMN_LEASE], clamp_ms(io->write.lease_ms));
	idem_postgres_column_put_int8(&columns[COLUMN_RETAIN], clamp_ms(io->write.retain_ms));
	idem_postgres_column_put(&columns[COLUMN_FINGERPRINT], io->write.fingerprint.b, IDEM_FINGERPRINT_LEN);
	idem_postgres_column_put(&columns[COLUMN_PAYLOAD], io->write.payload.data,
	                         io->write.state != IDEM_ABSENT ? io->write.payload.len : 0);
	idem_postgres_column_put_bool(&columns[COLUMN_WANT], io->want_payload);
	idem_postgres_column_put_bool(&columns[COLUMN_WAIT],
	                              !((const struct swap *)call)->unhinted &&
	                                      idem_server_store_find_watchers(call->core, &io->id) != NULL);
	if (batch->link.clock_known && idem_rule_is_claim(io))
		idem_postgres_column_put_int8(&columns[COLUMN_NOT_AFTER],
		                              (int64_t)call->until_ms * 1000 + batch->link.clock_us);
	else
		idem_postgres_column_put_null(&columns[COLUMN_NOT_AFTER]);
}

/* Returns the call's rider, or NULL.  The SQL functions assume the attempt and the lease of a pin. */
static const struct idem_rider *
find_rider(const struct call *call)
{
	const struct idem_rider *rider = idem_io_rider(call->io);

	if (rider == NULL || rider->cell.attempt != 1 || rider->cell.lease_ms != 0)
		return NULL;
	return rider;
}

/* One value holds most of a rider, because a replay pays for each parameter too.  rider may be NULL. */
static void
put_rider(struct column *columns, const struct idem_rider *rider)
{
	struct packed_rider {
		struct idem_id id;
		struct idem_tag tag;
		struct idem_fingerprint fingerprint;
		uint8_t payload[IDEM_RIDER_PAYLOAD_MAX];
	} packed;

	_Static_assert(offsetof(struct packed_rider, payload) == 80, "swap_many() describes these bytes");
	if (rider == NULL) {
		idem_postgres_column_put_null(&columns[COLUMN_RIDER]);
		idem_postgres_column_put_null(&columns[COLUMN_RIDER_RETAIN]);
		return;
	}
	packed = (struct packed_rider){rider->id, rider->cell.tag, rider->cell.fingerprint, {0}};
	if (rider->cell.payload.len > 0)
		memcpy(packed.payload, rider->cell.payload.data, rider->cell.payload.len);
	idem_postgres_column_put(&columns[COLUMN_RIDER], &packed,
	                         offsetof(struct packed_rider, payload) + rider->cell.payload.len);
	idem_postgres_column_put_int8(&columns[COLUMN_RIDER_RETAIN], clamp_ms(rider->cell.retain_ms));
}

/* Returns true for a call that the fast path may accept: a new cell without a waiter, or a response. */
static bool
is_fast(const struct call *call)
{
	const struct swap *swap = (const struct swap *)call;
	const struct idem_io *io = call->io;

	if (!((const struct postgres_shared *)call->core)->survey.may_use_fast_path || swap->declined ||
	    swap->alone)
		return false;
	/* The fast path replaces only locks, so it would decline to replace a record from finish(). */
	if (!idem_tag_is_zero(&io->expect))
		return io->write.state == IDEM_STORED && !idem_tag_is_backends(&io->expect);
	return io->write.state != IDEM_ABSENT && idem_server_store_find_watchers(call->core, &io->id) == NULL;
}

static enum function
choose_fast_function(const struct batch *batch)
{
	if (batch->steps > 1)
		return FUNCTION_SWAP_MANY;
	return find_rider(batch->calls[0]) != NULL ? FUNCTION_CLAIM_ONE : FUNCTION_SWAP_ONE;
}

static bool
may_share(const struct idem_io *io)
{
	return io->write.state == IDEM_LOCKED && idem_tag_is_zero(&io->expect) && io->want_payload;
}

/* Returns the step of a claim that finds what this swap would find, or count if there is none. */
static size_t
find_leader(const struct swap *swap, const struct swap *const *steps, size_t count)
{
	const struct idem_io *io = swap->base.io;

	if (!may_share(io))
		return count;
	for (size_t step = 0; step < count; step++) {
		const struct idem_io *other = steps[step]->base.io;

		if (memcmp(&other->id, &io->id, sizeof io->id) == 0 && may_share(other) &&
		    memcmp(&other->write.fingerprint, &io->write.fingerprint, IDEM_FINGERPRINT_LEN) == 0 &&
		    steps[step]->unhinted == swap->unhinted)
			return step;
	}
	return count;
}

/*
 * Puts a call behind the others of its step.  Equal responses are then handed out in a row, so a host can
 * keep one copy for all of them.
 */
static void
add_call(struct batch *batch, struct swap *swap)
{
	size_t at = batch->count++;

	for (; at > 0 && ((const struct swap *)batch->calls[at - 1])->step > swap->step; at--)
		batch->calls[at] = batch->calls[at - 1];
	batch->calls[at] = &swap->base;
}

/* Moves the first waiting call into the batch, then as many later ones of its kind as fit, in order. */
static void
gather_calls(struct batch *batch)
{
	struct server_store *core = &batch->store->shared.core;
	struct call *next = TAILQ_FIRST(&core->waiting);
	const struct swap *steps[BATCH_MAX];
	bool fast = is_fast(next);

	for (size_t i = 0; i < COLUMNS; i++)
		idem_postgres_column_begin(&batch->columns[i], types[i].element);
	batch->count = batch->steps = 0;
	while (batch->steps < BATCH_MAX && batch->count < BATCH_CALLS_MAX && next != NULL &&
	       next->scan == NULL) {
		struct call *call = next;
		struct swap *swap = (struct swap *)call;
		bool alone = swap->alone;
		size_t len = call->io->write.payload.len;

		next = TAILQ_NEXT(call, in_queue);
		if (is_fast(call) != fast)
			continue;
		if (batch->count > 0 && (alone || batch->columns[COLUMN_PAYLOAD].len + len > BATCH_BYTES))
			break;
		idem_server_store_leave_queue(call);
		swap->step = find_leader(swap, steps, batch->steps);
		swap->follows = swap->step < batch->steps;
		add_call(batch, swap);
		if (swap->follows)
			continue;
		steps[batch->steps++] = swap;
		put_call(batch, call);
		put_rider(batch->columns, fast ? find_rider(call) : NULL);
		if (alone)
			break;
	}
	batch->function = fast ? choose_fast_function(batch) : FUNCTION_SWAP;
}

static bool
has_all_columns(const struct batch *batch)
{
	for (size_t i = 0; i < COLUMNS; i++)
		if (batch->columns[i].failed)
			return false;
	return true;
}

/*
 * This argument passes the timeout, and overrides two settings of the role, the database or the server.  The
 * commit must wait for a standby, and only a warning tells that this wait was cancelled.  The transaction's
 * only statement sets both, because a pooler may give the next statement to another session.  It does so in
 * an argument, which is evaluated before swap() begins.
 */
#define PATIENCE                                                                                             \
	"CASE WHEN pg_catalog.set_config('client_min_messages','warning',true) IS NOT NULL "                 \
	"AND pg_catalog.set_config('synchronous_commit',CASE WHEN pg_catalog.current_setting("               \
	"'synchronous_commit') OPERATOR(pg_catalog.=) 'remote_apply' THEN 'remote_apply' ELSE 'on' END,"     \
	"true) IS NOT NULL THEN $16 END"

static const char *const statements[] = {
	[FUNCTION_SWAP] =
		"SELECT * FROM \"%s\".swap($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$12,$13," PATIENCE ")",
	[FUNCTION_SWAP_ONE] = "SELECT \"%s\".swap_one($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$13,$16)",
	[FUNCTION_SWAP_MANY] =
		"SELECT * FROM \"%s\".swap_many($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$13,$14,$15," PATIENCE ")",
	[FUNCTION_CLAIM_ONE] = "SELECT \"%s\".claim_one($1,$2,$4,$6,$7,$8,$9,$10,$11,$13,$14,$15,$16)",
};

/* Tells whether the batch's function takes single values instead of arrays, and returns a composite value. */
static bool
is_scalar(const struct batch *batch)
{
	return batch->function == FUNCTION_SWAP_ONE || batch->function == FUNCTION_CLAIM_ONE;
}

static int
send_statement(struct batch *batch)
{
	struct parameter parameters[COLUMNS + 1];
	unsigned char patience[4];

	if (!has_all_columns(batch))
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < COLUMNS; i++)
		parameters[i] = is_scalar(batch)
		                        ? idem_postgres_column_get_only(&batch->columns[i], types[i].element)
		                        : (struct parameter){types[i].array, batch->columns[i].data,
		                                             batch->columns[i].len};
	idem_postgres_put_int4(patience, (uint32_t)batch->store->shared.core.options.timeout_ms);
	parameters[COLUMNS] = (struct parameter){OID_INT4, patience, sizeof patience};
	return idem_postgres_send(&batch->link, handle_swaps, statements[batch->function], COLUMNS + 1,
	                          parameters);
}

/* Finishes all calls of the batch with the same status. */
static void
finish_all(struct batch *batch, int status)
{
	size_t count = batch->count;

	/* A callback may start a new call, but not on this link, which is not idle yet. */
	batch->count = 0;
	for (size_t i = 0; i < count; i++)
		idem_server_store_finish(batch->calls[i], status);
}

static void
trim_columns(struct batch *batch)
{
	for (size_t i = 0; i < COLUMNS; i++)
		idem_postgres_column_end(&batch->columns[i], batch->columns[i].cap <= (size_t)64 << 10);
}

void
idem_postgres_batch_send(struct batch *batch)
{
	int rc;

	gather_calls(batch);
	rc = send_statement(batch);
	trim_columns(batch);
	if (rc != IDEM_OK)
		finish_all(batch, rc);
}

/* ---- the answer ---- */

static int
read_seen_cell(struct call *call, const PGresult *result, int row)
{
	int rc;

	if (PQgetisnull(result, row, FIELD_TAG) != 0)
		return IDEM_OK; /* there is no cell */
	rc = idem_postgres_get_cell(result, row, &call->io->seen);
	if (rc != IDEM_OK)
		return rc;
	if (PQgetisnull(result, row, FIELD_PAYLOAD) != 0)
		return idem_server_store_keep_payload(call, NULL, 0);
	return idem_server_store_keep_payload(call, PQgetvalue(result, row, FIELD_PAYLOAD),
	                                      (size_t)PQgetlength(result, row, FIELD_PAYLOAD));
}

/*
 * Reports a record whose transaction wrote nothing else, which finish() marks with a lease.  Only the gateway
 * that owns the claim reports it.
 */
static void
report_finish_without_work(struct call *call, const PGresult *result, int row)
{
	char id[IDEM_ID_TEXT_LEN];
	int64_t lease_ms;

	if (!idem_postgres_get_int8(result, row, FIELD_LEASE, &lease_ms) || lease_ms == 0)
		return;
	idem_id_text(&call->io->id, id);
	idem_report(&call->core->reporter, TROUBLE_NO_WORK,
	            "the backend finished key %s in a transaction that wrote nothing else: if it did any "
	            "work outside that transaction, a crash can repeat the work: turn the backend's "
	            "autocommit off, and use one connection for the work and idem.finish()",
	            id);
}

/* Finishes a call that expected another tag, and gives it the cell that the server found. */
static void
settle_refused(struct call *call, const PGresult *result, int row)
{
	struct postgres_store *store = (struct postgres_store *)call->core;
	struct idem_io *io = call->io;
	int rc = read_seen_cell(call, result, row);

	if (rc == IDEM_E_CORRUPT)
		idem_report(&store->shared.core.reporter, TROUBLE_CELL,
		            "a row of \"%s\".cells is invalid: another program has changed it",
		            store->shared.uri.schema);
	if (rc == IDEM_OK && io->seen.state == IDEM_LOCKED)
		idem_postgres_hints_note_lock(&store->hints, &io->id, &io->seen.tag);
	if (rc == IDEM_OK && io->seen.state == IDEM_STORED &&
	    idem_tag_same_owner(&io->seen.tag, &io->expect)) {
		/* A service has finished the claim. */
		if (io->seen.retain_ms > io->seen.age_ms)
			idem_postgres_survey_note_record(&store->shared, &io->id, &io->seen,
			                                 io->seen.retain_ms - io->seen.age_ms);
		report_finish_without_work(call, result, row);
	}
	idem_server_store_finish(call, rc);
}

/*
 * Repeats or fails a claim that the server found to be past its deadline.  If it has time left, the server's
 * clock has jumped, and this answer has corrected our offset to it.
 */
static void
settle_too_late(struct call *call, uint64_t now_ms)
{
	if (call->until_ms > now_ms && call->again++ < 2)
		idem_server_store_queue_first(call);
	else
		idem_server_store_finish(call, IDEM_E_UNAVAILABLE);
}

/*
 * Repeats a call later, because another transaction holds its row.  The call waits here and not in the
 * server, so that the connection is free for other keys.
 */
static void
settle_locked(struct call *call, uint64_t now_ms)
{
	uint64_t left_ms = call->until_ms > now_ms ? call->until_ms - now_ms : 0;
	uint64_t spent_ms = call->core->options.timeout_ms - left_ms;
	char id[IDEM_ID_TEXT_LEN];

	if (spent_ms >= left_ms) {
		idem_id_text(&call->io->id, id);
		idem_report(&call->core->reporter, TROUBLE_LOCKED,
		            "a transaction keeps key %s locked: a backend must commit right after finish()",
		            id);
	}
	((struct swap *)call)->unhinted = spent_ms >= left_ms || spent_ms >= COMMIT_MS;
	idem_server_store_queue_later(call, 1 + (spent_ms < COMMIT_MS ? spent_ms : COMMIT_MS) / 4);
}

/*
 * Tells whether a leader's row also answers its follower, which otherwise goes to swap().  A repeated claim
 * that finds its own lock needs a step of its own, because only that waits for the standby.
 */
static bool
answers_follower(const struct call *call, const PGresult *result, int row)
{
	struct idem_tag tag;
	int32_t outcome;

	if (!idem_postgres_get_int4(result, row, FIELD_OUTCOME, &outcome))
		return false;
	if (outcome == OUTCOME_LOCKED)
		return true;
	return outcome == OUTCOME_REFUSED &&
	       idem_postgres_get_bytes(result, row, FIELD_TAG, tag.b, IDEM_TAG_LEN) &&
	       !idem_tag_same_owner(&tag, &call->io->write.tag);
}

static void
settle_call(struct batch *batch, struct call *call, const PGresult *result, int row)
{
	struct postgres_shared *shared = &batch->store->shared;
	struct swap *swap = (struct swap *)call;
	int32_t outcome;

	if (call->io == NULL) {
		idem_server_store_finish(call, IDEM_OK); /* the caller has gone */
		return;
	}
	if (row < 0 || (swap->follows && !answers_follower(call, result, row))) {
		swap->declined = true;
		idem_server_store_queue_first(call);
		return;
	}
	if (!idem_postgres_get_int4(result, row, FIELD_OUTCOME, &outcome))
		outcome = -1;
	switch (outcome) {
	case OUTCOME_APPLIED:
	case OUTCOME_APPLIED_WITH_RIDER:
		call->io->applied = true;
		if (outcome == OUTCOME_APPLIED_WITH_RIDER && find_rider(call) != NULL)
			idem_io_confirm_rider(call->io);
		if (call->io->write.state == IDEM_STORED)
			idem_postgres_survey_note_record(shared, &call->io->id, &call->io->write,
			                                 call->io->write.retain_ms);
		idem_recovered(&shared->core.reporter, TROUBLE_FULL, "%s: new keys are accepted again",
		               batch->link.base.server);
		idem_server_store_finish(call, IDEM_OK);
		break;
	case OUTCOME_REFUSED:
		settle_refused(call, result, row);
		break;
	case OUTCOME_TOO_LATE:
		settle_too_late(call, idem_server_store_read_clock_ms(&shared->core));
		break;
	case OUTCOME_LOCKED:
		settle_locked(call, idem_server_store_read_clock_ms(&shared->core));
		break;
	default:
		idem_server_store_finish(call, IDEM_E_INDOUBT);
		break;
	}
}

/*
 * Finds each step's row, since they come in any order.  A step that the fast path has declined gets -1.
 * Returns false if the rows do not match the steps, and no part of the answer may then be trusted.
 */
static bool
find_rows(const struct batch *batch, const PGresult *result, int rows[BATCH_MAX])
{
	if (PQnfields(result) != CELL_FIELDS ||
	    (batch->function == FUNCTION_SWAP && PQntuples(result) != (int)batch->steps))
		return false;
	for (size_t i = 0; i < batch->steps; i++)
		rows[i] = -1;
	for (int row = 0; row < PQntuples(result); row++) {
		int32_t number;

		if (!idem_postgres_get_int4(result, row, FIELD_NUMBER, &number) || number < 1 ||
		    number > (int)batch->steps || rows[number - 1] >= 0)
			return false;
		rows[number - 1] = row;
	}
	return true;
}

static void
settle_batch(struct batch *batch, const PGresult *result)
{
	int rows[BATCH_MAX];
	size_t count = batch->count;
	int64_t at_us;

	if (!find_rows(batch, result, rows)) {
		finish_all(batch, IDEM_E_INDOUBT);
		idem_postgres_fail(&batch->link, "swap() returned an invalid result");
		return;
	}
	if (PQntuples(result) > 0 && idem_postgres_get_int8(result, PQntuples(result) - 1, FIELD_AT, &at_us))
		idem_postgres_link_set_clock(&batch->link, at_us);
	batch->count = 0;
	for (size_t i = 0; i < count; i++)
		settle_call(batch, batch->calls[i], result, rows[((struct swap *)batch->calls[i])->step]);
}

static void
settle_scalar(struct batch *batch, const PGresult *result)
{
	PGresult *rows = idem_postgres_expand_composite(result);

	if (rows == NULL) {
		finish_all(batch, IDEM_E_INDOUBT);
		idem_postgres_fail(&batch->link,
		                   "out of memory, or the fast path returned an invalid result");
		return;
	}
	settle_batch(batch, rows);
	PQclear(rows);
}

/*
 * Puts the calls of a batch that wrote nothing back at the front of the queue, in their order.  A call
 * without a caller, or without retries left, is finished with the status otherwise.
 */
static void
requeue_all(struct batch *batch, bool alone, int otherwise)
{
	size_t count = batch->count;

	batch->count = 0;
	for (size_t i = count; i-- > 0;) {
		struct call *call = batch->calls[i];

		if (call->io == NULL || call->again++ >= RETRIES_MAX) {
			idem_server_store_finish(call, otherwise);
		} else {
			((struct swap *)call)->alone |= alone;
			idem_server_store_queue_first(call);
		}
	}
}

static bool
is_error(const PGresult *result, const char *sqlstate)
{
	return strcmp(PQresultErrorField(result, PG_DIAG_SQLSTATE), sqlstate) == 0;
}

static unsigned
classify_error(const PGresult *result)
{
	if (is_error(result, "53100"))
		return TROUBLE_FULL;
	if (is_error(result, "42501"))
		return TROUBLE_RIGHTS;
	if (is_error(result, "3F000") || is_error(result, "42883") || is_error(result, "42P01"))
		return TROUBLE_SCHEMA;
	return TROUBLE_STATEMENT;
}

static void
handle_error(struct batch *batch, const PGresult *result)
{
	struct postgres_shared *shared = &batch->store->shared;
	char why[WHY_MAX];
	unsigned trouble;

	/* It conflicted with another transaction (40001, 40P01), or waited too long (55P03, ID001). */
	if (is_error(result, "40001") || is_error(result, "40P01") || is_error(result, "ID001") ||
	    is_error(result, "55P03")) {
		requeue_all(batch, false, IDEM_E_UNAVAILABLE);
		return;
	}
	trouble = classify_error(result);
	if (batch->function != FUNCTION_SWAP && (trouble == TROUBLE_SCHEMA || trouble == TROUBLE_RIGHTS)) {
		/* If more than this function is gone, swap() will report it. */
		shared->survey.may_use_fast_path = false;
		requeue_all(batch, false, IDEM_E_UNAVAILABLE);
		return;
	}
	idem_postgres_explain(shared, result, why, sizeof why);
	idem_report(&shared->core.reporter, trouble, "%s: %s", batch->link.base.server, why);
	/* One call, or the fast path, may be the cause, so each call is repeated alone with swap(). */
	if (trouble == TROUBLE_STATEMENT && (batch->count > 1 || batch->function != FUNCTION_SWAP))
		requeue_all(batch, true, IDEM_E_UNAVAILABLE);
	else
		finish_all(batch, trouble == TROUBLE_FULL ? IDEM_E_FULL : IDEM_E_UNAVAILABLE);
	if (is_error(result, "25006"))
		idem_postgres_fail(&batch->link, why);
}

static void
handle_swaps(struct link *link, enum ending ending, const PGresult *result)
{
	struct batch *batch = link->base.user_data;

	switch (ending) {
	case ENDED_DONE:
		if (is_scalar(batch))
			settle_scalar(batch, result);
		else
			settle_batch(batch, result);
		break;
	case ENDED_REFUSED:
		handle_error(batch, result);
		break;
	case ENDED_LOST:
		finish_all(batch, IDEM_E_INDOUBT);
		break;
	}
}
