/* Replaces a transaction's provisional record, and holds duplicates back until then.  See guard_commit.h. */
#include "guard_commit.h"

#include <stdlib.h>
#include <string.h>

#include <idem/response.h>

#include "guard_internal.h"
#include "tag.h"

/* How often a duplicate looks at a provisional record.  The store sends no hint when a record changes. */
#define POLL_MS 100

/* From this size on, sending a record in vain costs more than the slower read that replaces that write. */
static constexpr size_t LARGE_RECORD_BYTES = 32 * 1024;

struct idem_commit_state {
	enum idem_commit found;
	void *final; /* the final response's record, or NULL */
	size_t final_len;
	void *committed;     /* a copy of the committed record, or NULL */
	struct idem_tag tag; /* of the record once it is written again, or zero */
};

bool
idem_guard_commit_new(struct idem_guard *guard)
{
	guard->commit = calloc(1, sizeof *guard->commit);
	return guard->commit != NULL;
}

void
idem_guard_commit_free(struct idem_guard *guard)
{
	if (guard->commit == NULL)
		return;
	free(guard->commit->final);
	free(guard->commit->committed);
	free(guard->commit);
}

bool
idem_guard_expects_commit(const struct idem_guard *guard)
{
	return guard->commit != NULL;
}

void
idem_guard_keep_final(struct idem_guard *guard, void *record, size_t len)
{
	free(guard->commit->final);
	guard->commit->final = record;
	guard->commit->final_len = len;
}

enum idem_commit
idem_guard_find_commit(const struct idem_guard *guard)
{
	return guard->commit != NULL ? guard->commit->found : IDEM_COMMIT_NONE;
}

/* ---- a duplicate ---- */

static bool
wants_lock(const struct idem_op *op)
{
	return op->verb == IDEM_CLAIM || op->verb == IDEM_RESOLVE_RETRY;
}

void
idem_guard_commit_mark_lock(struct idem_guard *guard)
{
	if (guard->commit != NULL && wants_lock(&guard->op))
		idem_tag_mark_provisional(&guard->op.fresh);
}

void
idem_guard_commit_withhold(struct idem_guard *guard)
{
	struct idem_op *op = &guard->op;

	if (guard->commit == NULL || !wants_lock(op) || op->verdict != IDEM_REPLAY ||
	    !idem_tag_is_provisional(&op->found.tag) || op->found.age_ms >= op->policy.lease_ms)
		return;
	op->verdict = IDEM_IN_PROGRESS;
	op->wait_ms = POLL_MS;
	op->found.payload = (struct idem_bytes){0};
}

/* ---- the owner ---- */

void
idem_guard_presume_commit(struct idem_guard *guard)
{
	/* A form's settlement follows each write with steps of its own (guard_submit.h). */
	if (guard->submit == nullptr)
		guard->commit_look = IDEM_COMMIT_LOOK_DUE;
}

static bool
replaces_lock_with_large_record(const struct idem_guard *guard)
{
	const struct idem_io *io = &guard->io;

	return guard->phase == IDEM_GUARD_SETTLING && io->write.state == IDEM_STORED &&
	       io->write.payload.len >= LARGE_RECORD_BYTES &&
	       memcmp(&io->expect, &guard->op.owner, sizeof io->expect) == 0;
}

/*
 * The read is a swap that expects the lock's owner with a count that no lock reaches, so it never applies,
 * and its answer is that of a write that has failed.  If the lock is still there, idem_step() takes it for a
 * renewal, and asks for the write again.  The owner must be named, because PostgreSQL's swap() then wakes the
 * duplicates that the transaction's snapshot has hidden.
 */
void
idem_guard_commit_look_first(struct idem_guard *guard)
{
	struct idem_io *io = &guard->io;

	if (guard->commit_look == IDEM_COMMIT_LOOK_NONE || !replaces_lock_with_large_record(guard))
		return;
	if (guard->commit_look == IDEM_COMMIT_LOOK_SENT) {
		guard->commit_look = IDEM_COMMIT_LOOK_NONE;
		idem_guard_restart_timeout(guard);
		return;
	}
	guard->commit_look = IDEM_COMMIT_LOOK_SENT;
	memset(io->expect.b + IDEM_TAG_OWNER_LEN, 0xff, IDEM_TAG_LEN - IDEM_TAG_OWNER_LEN);
	io->write = (struct idem_cell){.state = IDEM_ABSENT, .fingerprint = io->write.fingerprint};
}

/*
 * An error after a committed success would hide from the client that its work is done, so the committed
 * response stands.  But 401 and 403 say that the client may not see that response.
 */
static bool
supersedes(unsigned final, unsigned committed)
{
	if (final < 400 || final == 401 || final == 403)
		return true;
	return final < 500 && committed >= 400;
}

static enum idem_commit
choose_record(struct idem_bytes final, struct idem_bytes committed)
{
	struct idem_response ours, theirs;

	if (final.data == NULL || idem_response_decode(final, &ours) != IDEM_OK)
		return IDEM_COMMIT_STANDS;
	if (idem_response_decode(committed, &theirs) != IDEM_OK || ours.status == theirs.status)
		return IDEM_COMMIT_REPLACED;
	return supersedes(ours.status, theirs.status) ? IDEM_COMMIT_REPLACED : IDEM_COMMIT_STANDS;
}

static bool
is_written_again(const struct idem_guard *guard, const struct idem_tag *tag)
{
	return guard->commit->found != IDEM_COMMIT_NONE && memcmp(tag, &guard->commit->tag, sizeof *tag) == 0;
}

/* Copies op.found.payload, so that it survives the next io.  Returns false if memory runs out. */
static bool
keep_committed(struct idem_guard *guard)
{
	struct idem_bytes *payload = &guard->op.found.payload;
	void *copy = malloc(payload->len);

	if (copy == NULL)
		return false;
	payload->data = memcpy(copy, payload->data, payload->len);
	free(guard->commit->committed);
	guard->commit->committed = copy;
	return true;
}

bool
idem_guard_commit_begin_write(struct idem_guard *guard)
{
	struct idem_commit_state *commit = guard->commit;
	struct idem_op *op = &guard->op;
	struct idem_bytes final;

	if (commit == NULL || guard->phase == IDEM_GUARD_CLAIMING || op->verb == IDEM_RENEW ||
	    op->verdict != IDEM_REPLAY || op->found.payload.len == 0 ||
	    is_written_again(guard, &op->found.tag))
		return false;
	if (!keep_committed(guard)) {
		op->status = IDEM_E_NOMEM;
		op->verdict = IDEM_UNDECIDED;
		return false;
	}
	final = (struct idem_bytes){commit->final, commit->final_len};
	commit->found = choose_record(final, op->found.payload);
	commit->tag = op->found.tag;
	idem_tag_mark_answered(&commit->tag);

	idem_guard_restart_timeout(guard);
	idem_guard_prepare_read(guard, &op->id);
	guard->io.expect = op->found.tag;
	guard->io.write = (struct idem_cell){
		.state = IDEM_STORED,
		.tag = commit->tag,
		.attempt = op->found.attempt,
		.fingerprint = op->found.fingerprint,
		.retain_ms = idem_guard_record_ms(guard),
		.payload = commit->found == IDEM_COMMIT_REPLACED ? final : op->found.payload,
	};
	return true;
}

/*
 * A write that does not apply has met the record of an operator, or this very write from an earlier try.
 * After a failure, the guard repeats the whole settlement, which finds the committed record again.
 */
bool
idem_guard_commit_end_write(struct idem_guard *guard)
{
	if (guard->commit == NULL || !is_written_again(guard, &guard->io.write.tag))
		return false;
	guard->op.status = guard->io.status;
	return true;
}
