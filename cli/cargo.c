/*
 * Cells on their way from one store to another.
 *
 * A cell takes three steps: is it there, what is it now, and the write, which is a comparison too.  So
 * nothing that somebody else wrote meanwhile is written over.  Its tag goes with it: a second run knows by
 * the tag what is there, and an owner that goes on at the other store is still the owner.
 */
#include "cargo.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "say.h"
#include "show.h"

/* At least so many are found before they are carried: a page of Redis can be small. */
#define LOAD 1024
/* So many are on their way at once, if they are small: a store commits many of them together. */
#define IN_FLIGHT 256
#define PAYLOADS_MAX ((size_t)64 << 20)
/* Longer than a store needs to say that something takes too long. */
#define PATIENCE_MS 60000

enum stage { STAGE_LOOK, STAGE_READ, STAGE_WRITE, STAGE_OVER };

struct crate {
	struct idem_id id;
	struct idem_cell cell; /* as it was found */
	struct idem_io from, to;
	struct carrier *carrier;
	enum stage stage;
	bool pending, read; /* read: from is to be released */
	uint64_t *success;  /* what is counted when it is written */
};

struct carrier {
	struct session *from, *to;
	const struct cargo_options *options;
	struct cargo_counts *counts;
	struct crate *crates;
	size_t count, cap, started, in_flight, payloads;
	struct session *culprit; /* of status */
	int status;
	bool wake, failed;
};

/* ---- what to do ---- */

/* The last bytes of a tag count its owner's writes, the lowest first, from anywhere on and round. */
static uint32_t
writes_of(const struct idem_tag *tag)
{
	uint32_t count = 0;

	for (size_t i = IDEM_TAG_LEN; i-- > IDEM_TAG_OWNER_LEN;)
		count = count << 8 | tag->b[i];
	return count;
}

static bool
is_newer(const struct idem_tag *tag, const struct idem_tag *than)
{
	uint32_t ahead = writes_of(tag) - writes_of(than);

	return ahead != 0 && ahead <= UINT32_MAX / 2;
}

static bool
is_same(const struct idem_tag *a, const struct idem_tag *b)
{
	return memcmp(a->b, b->b, IDEM_TAG_LEN) == 0;
}

static void
say_id(const struct idem_id *id, const char *what)
{
	char text[IDEM_ID_TEXT_LEN];

	idem_id_text(id, text);
	say("%s: %s", text, what);
}

/* Of what is there already: is it to be written over, and as what is that counted?  NULL: it stays. */
static uint64_t *
judge(const struct crate *crate, const struct idem_cell *there)
{
	const struct cargo_options *options = crate->carrier->options;
	struct cargo_counts *counts = crate->carrier->counts;

	if (there->state == IDEM_ABSENT)
		return &counts->copied;
	if (idem_tag_same_owner(&crate->cell.tag, &there->tag)) {
		if (is_newer(&crate->cell.tag, &there->tag))
			return &counts->updated;
		counts->present++;
		return NULL;
	}
	if (options->replace)
		return &counts->replaced;
	say_id(&crate->id, "another one is there, and stays");
	counts->conflicts++;
	return NULL;
}

static enum stage
after_look(struct crate *crate)
{
	const struct idem_cell *there = &crate->to.seen;

	crate->success = judge(crate, there);
	if (crate->success == NULL)
		return STAGE_OVER;
	if (crate->carrier->options->dry_run) {
		++*crate->success;
		return STAGE_OVER;
	}
	return STAGE_READ;
}

static enum stage
after_read(struct crate *crate)
{
	const struct idem_cell *seen = &crate->from.seen;

	if (seen->state == IDEM_ABSENT || seen->retain_ms <= seen->age_ms)
		return STAGE_OVER; /* it has gone, and so it is at both */
	/* Of another one the response may not be seen, and what is there was not compared with it. */
	if (!is_same(&seen->tag, &crate->cell.tag)) {
		crate->carrier->counts->changed++;
		return STAGE_OVER;
	}
	return STAGE_WRITE;
}

static enum stage
after_write(struct crate *crate)
{
	if (crate->to.applied && crate->carrier->to->keyring != NULL &&
	    idem_payload_key_name(crate->from.seen.payload) != NULL)
		crate->carrier->counts->undecrypted++;
	if (crate->to.applied)
		++*crate->success;
	else if (is_same(&crate->to.seen.tag, &crate->cell.tag))
		crate->carrier->counts->present++; /* it was found twice */
	else
		crate->carrier->counts->changed++;
	return STAGE_OVER;
}

/* ---- how ---- */

static void stepped_from(struct idem_io *io);
static void stepped_to(struct idem_io *io);

static void
ask(struct idem_io *io, const struct crate *crate, bool want_payload)
{
	*io = (struct idem_io){0};
	session_prepare_look(&crate->id, want_payload ? &crate->cell.fingerprint : NULL, io);
}

static void
prepare_write(struct crate *crate)
{
	const struct idem_cell *seen = &crate->from.seen;
	struct idem_tag expect = {{0}};

	if (crate->to.seen.state != IDEM_ABSENT)
		expect = crate->to.seen.tag;
	crate->to = (struct idem_io){.id = crate->id, .expect = expect, .write = *seen};
	crate->to.write.retain_ms = seen->retain_ms - seen->age_ms;
	crate->to.write.lease_ms = show_lease_left_ms(seen);
	crate->to.write.age_ms = 0;
}

static struct session *
session_of(const struct crate *crate)
{
	return crate->stage == STAGE_READ ? crate->carrier->from : crate->carrier->to;
}

static struct idem_io *
io_of(struct crate *crate)
{
	return crate->stage == STAGE_READ ? &crate->from : &crate->to;
}

static int
begin(struct crate *crate)
{
	struct idem_store *store = session_of(crate)->store;
	int rc;

	if (crate->stage == STAGE_LOOK)
		ask(&crate->to, crate, false);
	else if (crate->stage == STAGE_READ)
		ask(&crate->from, crate, true);
	else
		prepare_write(crate);
	io_of(crate)->done = crate->stage == STAGE_READ ? stepped_from : stepped_to;
	rc = store->ops->cas(store, io_of(crate));
	crate->pending = rc == IDEM_PENDING;
	return rc;
}

static void
fail(struct crate *crate, int status)
{
	struct carrier *carrier = crate->carrier;

	if (crate->stage == STAGE_READ && (status == IDEM_E_CORRUPT || status == IDEM_E_VERSION)) {
		say_id(&crate->id, idem_strerror(status));
		carrier->counts->unreadable++;
		return;
	}
	if (carrier->status == IDEM_OK)
		carrier->culprit = session_of(crate);
	carrier->status = carrier->status == IDEM_OK ? status : carrier->status;
}

/* A step has ended. */
static void
take(struct crate *crate)
{
	struct idem_io *io = io_of(crate);
	struct idem_store *store = session_of(crate)->store;
	enum stage ended = crate->stage;

	if (io->status != IDEM_OK) {
		fail(crate, io->status);
		crate->stage = STAGE_OVER;
	} else if (ended == STAGE_LOOK) {
		crate->stage = after_look(crate);
	} else {
		crate->stage = ended == STAGE_READ ? after_read(crate) : after_write(crate);
	}
	if (ended == STAGE_READ) {
		crate->read = true; /* its payload is written from there */
		crate->carrier->payloads += io->seen.payload.len;
	} else {
		store->ops->release(store, io);
	}
}

static void
finish(struct crate *crate)
{
	struct carrier *carrier = crate->carrier;

	if (crate->read) {
		carrier->payloads -= crate->from.seen.payload.len;
		carrier->from->store->ops->release(carrier->from->store, &crate->from);
	}
	crate->read = false;
	carrier->counts->looked_at++;
	carrier->in_flight--;
	carrier->wake = true;
}

static void
go_on(struct crate *crate)
{
	while (crate->stage != STAGE_OVER && crate->carrier->status == IDEM_OK) {
		if (begin(crate) == IDEM_PENDING)
			return;
		take(crate);
	}
	finish(crate);
}

static void
stepped(struct crate *crate)
{
	crate->pending = false;
	take(crate);
	go_on(crate);
}

static void
stepped_from(struct idem_io *io)
{
	stepped((struct crate *)(void *)((char *)io - offsetof(struct crate, from)));
}

static void
stepped_to(struct idem_io *io)
{
	stepped((struct crate *)(void *)((char *)io - offsetof(struct crate, to)));
}

/* ---- a load ---- */

static void
start_some(struct carrier *carrier)
{
	while (carrier->started < carrier->count && carrier->in_flight < IN_FLIGHT &&
	       carrier->payloads < PAYLOADS_MAX && carrier->status == IDEM_OK) {
		carrier->in_flight++;
		go_on(&carrier->crates[carrier->started++]);
	}
}

/* They never answered: what was written of them, the next run finds. */
static void
abandon(struct carrier *carrier)
{
	for (size_t i = 0; i < carrier->started; i++) {
		struct crate *crate = &carrier->crates[i];
		struct idem_store *store = session_of(crate)->store;

		if (!crate->pending)
			continue;
		store->ops->cancel(store, io_of(crate));
		crate->pending = false;
		fail(crate, IDEM_E_UNAVAILABLE);
		finish(crate);
	}
}

static void
carry_load(struct carrier *carrier, struct progress *progress)
{
	carrier->started = 0;
	for (;;) {
		start_some(carrier);
		if (carrier->in_flight == 0)
			return;
		carrier->wake = false;
		if (idem_poll_loop_run(carrier->from->loop, &carrier->wake, PATIENCE_MS) != IDEM_OK)
			abandon(carrier);
		progress_show(progress, carrier->counts->looked_at);
	}
}

static bool
make_room(struct carrier *carrier)
{
	size_t cap = 2 * carrier->cap + LOAD;
	struct crate *more;

	if (carrier->count < carrier->cap)
		return true;
	more = realloc(carrier->crates, cap * sizeof *more);
	if (more == NULL) {
		say("out of memory");
		carrier->failed = true;
		return false;
	}
	carrier->crates = more;
	carrier->cap = cap;
	return true;
}

/* A store is not to be called while it shows its cells. */
static bool
load(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct carrier *carrier = data;

	if (!filter_takes(carrier->options->filter, id, cell))
		return true;
	if (show_lease_left_ms(cell) > 0 && !carrier->options->running) {
		carrier->counts->running++;
		carrier->counts->looked_at++;
		return true;
	}
	if (!make_room(carrier))
		return false;
	carrier->crates[carrier->count++] = (struct crate){.id = *id, .cell = *cell, .carrier = carrier};
	return true;
}

/* ---- all ---- */

static int
carry_page(struct carrier *carrier, struct session_walk *walk, struct progress *progress)
{
	int rc = session_walk_on(carrier->from, walk);

	if (rc != IDEM_OK) {
		session_complain(carrier->from, rc);
		return rc;
	}
	if (carrier->failed)
		return IDEM_E_NOMEM;
	if (carrier->count < LOAD && !session_walk_is_over(walk))
		return IDEM_OK;
	carry_load(carrier, progress);
	carrier->count = 0;
	if (carrier->status != IDEM_OK)
		session_complain(carrier->culprit, carrier->status);
	return carrier->status;
}

int
cargo_carry(struct session *from, struct session *to, const struct cargo_options *options,
            struct progress *progress, struct cargo_counts *ret_counts)
{
	struct carrier carrier = {.from = from, .to = to, .options = options, .counts = ret_counts};
	struct session_walk walk = {.found = load, .data = &carrier};
	int rc;

	*ret_counts = (struct cargo_counts){0};
	do
		rc = carry_page(&carrier, &walk, progress);
	while (rc == IDEM_OK && !session_walk_is_over(&walk));
	free(carrier.crates);
	return rc;
}
