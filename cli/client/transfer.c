/*
 * Copies cells from one store (FROM) to another (TO).
 *
 * Each cell takes three steps: look it up in TO, read it from FROM, and write it to TO.  The write is a
 * compare-and-swap, so it overwrites nothing that another process has written meanwhile.  The cell keeps its
 * tag.  So a second run recognizes what was copied, and a lock's owner still holds the lock in TO.
 */
#include "client/transfer.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/prolong.h"
#include "client/batch.h"
#include "engine/cells.h"
#include "engine/keep.h"
#include "engine/record.h"
#include "io/message.h"
#include "io/show.h"

/*
 * Up to this many cells are copied at once, because a store commits many writes together.  BATCH_BYTES_MAX
 * also limits the total size of their payloads.
 */
#define IN_FLIGHT 256

enum stage { STAGE_LOOK, STAGE_READ, STAGE_WRITE, STAGE_OVER };

struct item {
	struct idem_id id;
	struct idem_cell cell; /* as the scan found it */
	size_t len;            /* of its payload; an estimate until it is read */
	struct idem_io from, to;
	struct transfer *transfer;
	enum stage stage;
	bool pending, read; /* read: the result in item->from must still be released */
	uint64_t *success;  /* the counter to raise once the cell is written */
};

struct transfer {
	struct client *from, *to;
	const struct transfer_options *options;
	struct transfer_counts *counts;
	uint64_t pins;           /* the copied pins, which do not count as keys */
	struct batch_list found; /* of struct item */
	size_t started, in_flight, payloads;
	struct client *culprit; /* the store whose error is in status */
	int status;
	bool wake;
};

/* ---- what to do ---- */

/*
 * Returns the write counter of a cell's tag.  The counter fills the tag's last bytes, in little-endian order.
 * It starts at any value, and wraps around.
 */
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

/*
 * Tells whether to write the source's pin over "there", the target's cell.  Even a pin that an earlier run
 * has copied may be outdated: the source's pin may since have been renewed, or tied to another caller or
 * host.
 */
static bool
should_copy_pin(const struct item *item, const struct idem_cell *there)
{
	bool is_later = idem_cell_left_ms(&item->cell) > idem_cell_left_ms(there);

	if (there->state == IDEM_ABSENT)
		return true;
	if (is_same(&item->cell.tag, &there->tag))
		return false;
	if (memcmp(&item->cell.fingerprint, &there->fingerprint, IDEM_FINGERPRINT_LEN) == 0)
		return is_later;
	if (item->transfer->options->replace)
		return true;
	if (!idem_cell_ties_key(&item->id, &item->cell))
		return is_later;
	say_id(&item->id, "skipped: the destination has this pin too, but for another caller or host");
	item->transfer->counts->conflicts++;
	return false;
}

/*
 * Decides whether to write the item over "there", the cell in the target store.  Returns the counter to raise
 * after the write, or NULL to skip the write.
 */
static uint64_t *
judge(const struct item *item, const struct idem_cell *there)
{
	const struct transfer_options *options = item->transfer->options;
	struct transfer_counts *counts = item->transfer->counts;

	if (idem_id_is_pin(&item->id))
		return should_copy_pin(item, there) ? &item->transfer->pins : NULL;
	if (there->state == IDEM_ABSENT)
		return &counts->copied;
	if (idem_tag_same_owner(&item->cell.tag, &there->tag)) {
		if (is_newer(&item->cell.tag, &there->tag))
			return &counts->updated;
		counts->present++;
		return NULL;
	}
	if (options->replace)
		return &counts->replaced;
	say_id(&item->id, "skipped: the destination has a conflicting key");
	counts->conflicts++;
	return NULL;
}

static void
count_success(const struct item *item)
{
	const struct transfer *transfer = item->transfer;

	++*item->success;
	if (item->success == &transfer->counts->replaced && transfer->options->names_replaced)
		say_id(&item->id, transfer->options->dry_run ? "would be replaced" : "replaced");
}

static enum stage
after_look(struct item *item)
{
	const struct idem_cell *there = &item->to.seen;

	item->success = judge(item, there);
	if (item->success == NULL)
		return STAGE_OVER;
	if (item->transfer->options->dry_run) {
		count_success(item);
		return STAGE_OVER;
	}
	return STAGE_READ;
}

static enum stage
after_read(struct item *item)
{
	const struct idem_cell *seen = &item->from.seen;

	if (seen->state == IDEM_ABSENT || seen->retain_ms <= seen->age_ms)
		return STAGE_OVER; /* it has expired or was deleted since the scan */
	/*
	 * Skip a cell that has changed since the scan, because judge() has checked only the old version.
	 * Also, the payload may be missing, because it was requested with the old fingerprint.
	 */
	if (!is_same(&seen->tag, &item->cell.tag)) {
		item->transfer->counts->changed++;
		return STAGE_OVER;
	}
	return STAGE_WRITE;
}

static enum stage
after_write(struct item *item)
{
	if (item->to.applied && !idem_id_is_pin(&item->id) && item->transfer->to->keyring != NULL &&
	    idem_payload_key_name(item->from.seen.payload) != NULL)
		item->transfer->counts->undecrypted++;
	if (item->to.applied)
		count_success(item);
	else if (is_same(&item->to.seen.tag, &item->cell.tag))
		item->transfer->counts->present += !idem_id_is_pin(&item->id); /* the key was scanned twice */
	else
		item->transfer->counts->changed++;
	return STAGE_OVER;
}

/* ---- how ---- */

static void stepped_from(struct idem_io *io);
static void stepped_to(struct idem_io *io);

static void
ask(struct idem_io *io, const struct item *item, bool want_payload)
{
	*io = (struct idem_io){0};
	idem_prepare_read(&item->id, want_payload ? &item->cell.fingerprint : NULL, io);
}

static void
prepare_write(struct item *item)
{
	const struct idem_cell *seen = &item->from.seen;
	struct idem_tag expect = {{0}};

	if (item->to.seen.state != IDEM_ABSENT)
		expect = item->to.seen.tag;
	item->to = (struct idem_io){.id = item->id, .expect = expect, .write = *seen};
	item->to.write.retain_ms = seen->retain_ms - seen->age_ms;
	item->to.write.lease_ms = idem_cell_lease_left_ms(seen);
	item->to.write.age_ms = 0;
	/* A census in TO takes the lock's remaining time for its ttl, and prolongs no ttl below a day. */
	if (idem_cell_awaits_prolonging(seen) && item->to.write.retain_ms < IDEM_KEEP_FROM_MS)
		item->to.write.retain_ms = IDEM_KEEP_FROM_MS;
}

static struct client *
client_of(const struct item *item)
{
	return item->stage == STAGE_READ ? item->transfer->from : item->transfer->to;
}

static struct idem_io *
io_of(struct item *item)
{
	return item->stage == STAGE_READ ? &item->from : &item->to;
}

static int
begin(struct item *item)
{
	struct idem_store *store = client_of(item)->store;
	int rc;

	if (item->stage == STAGE_LOOK)
		ask(&item->to, item, false);
	else if (item->stage == STAGE_READ)
		ask(&item->from, item, true);
	else
		prepare_write(item);
	io_of(item)->done = item->stage == STAGE_READ ? stepped_from : stepped_to;
	rc = store->ops->cas(store, io_of(item));
	item->pending = rc == IDEM_PENDING;
	return rc;
}

static void
fail(struct item *item, int status)
{
	struct transfer *transfer = item->transfer;

	if (item->stage == STAGE_READ && (status == IDEM_E_CORRUPT || status == IDEM_E_VERSION)) {
		say_id(&item->id, idem_strerror(status));
		transfer->counts->unreadable++;
		return;
	}
	if (transfer->status == IDEM_OK)
		transfer->culprit = client_of(item);
	transfer->status = transfer->status == IDEM_OK ? status : transfer->status;
}

/* Handles the result of the item's current stage, and chooses the next stage. */
static void
take(struct item *item)
{
	struct idem_io *io = io_of(item);
	struct idem_store *store = client_of(item)->store;
	enum stage ended = item->stage;

	if (io->status != IDEM_OK) {
		fail(item, io->status);
		item->stage = STAGE_OVER;
	} else if (ended == STAGE_LOOK) {
		item->stage = after_look(item);
	} else {
		item->stage = ended == STAGE_READ ? after_read(item) : after_write(item);
	}
	if (ended == STAGE_READ) {
		item->read = true; /* release it later: the write needs its payload */
		item->transfer->payloads = item->transfer->payloads - item->len + io->seen.payload.len;
		item->len = io->seen.payload.len;
	} else {
		store->ops->release(store, io);
	}
}

static void
finish(struct item *item)
{
	struct transfer *transfer = item->transfer;

	transfer->payloads -= item->len;
	if (item->read)
		transfer->from->store->ops->release(transfer->from->store, &item->from);
	item->read = false;
	transfer->counts->looked_at += !idem_id_is_pin(&item->id);
	transfer->in_flight--;
	transfer->wake = true;
}

static void
go_on(struct item *item)
{
	while (item->stage != STAGE_OVER && item->transfer->status == IDEM_OK) {
		if (begin(item) == IDEM_PENDING)
			return;
		take(item);
	}
	finish(item);
}

static void
stepped(struct item *item)
{
	item->pending = false;
	take(item);
	go_on(item);
}

static void
stepped_from(struct idem_io *io)
{
	stepped((struct item *)(void *)((char *)io - offsetof(struct item, from)));
}

static void
stepped_to(struct idem_io *io)
{
	stepped((struct item *)(void *)((char *)io - offsetof(struct item, to)));
}

/* ---- a batch ---- */

static void
start_some(struct transfer *transfer)
{
	while (transfer->started < transfer->found.count && transfer->in_flight < IN_FLIGHT &&
	       transfer->payloads < BATCH_BYTES_MAX && transfer->status == IDEM_OK) {
		struct item *item = (struct item *)transfer->found.items + transfer->started++;

		transfer->in_flight++;
		transfer->payloads += item->len;
		go_on(item);
	}
}

/*
 * Cancels the operations that a store has not answered in time.  If a cancelled write still takes effect, the
 * next run finds that cell.
 */
static void
abandon(struct transfer *transfer)
{
	for (size_t i = 0; i < transfer->started; i++) {
		struct item *item = (struct item *)transfer->found.items + i;
		struct idem_store *store = client_of(item)->store;

		if (!item->pending)
			continue;
		store->ops->cancel(store, io_of(item));
		item->pending = false;
		fail(item, IDEM_E_UNAVAILABLE);
		finish(item);
	}
}

static void
copy_batch(struct transfer *transfer, struct progress *progress)
{
	transfer->started = 0;
	for (;;) {
		start_some(transfer);
		if (transfer->in_flight == 0)
			return;
		transfer->wake = false;
		if (idem_poll_loop_run(transfer->from->loop, &transfer->wake, PATIENCE_MS) != IDEM_OK)
			abandon(transfer);
		progress_show(progress, transfer->counts->looked_at);
	}
}

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct transfer *transfer = data;
	const struct item item = {.id = *id,
	                          .cell = *cell,
	                          .len = idem_record_estimate_len(cell->payload),
	                          .transfer = transfer};

	if (!idem_id_is_pin(id) && !filter_takes(transfer->options->filter, id, cell))
		return true;
	if (idem_cell_lease_left_ms(cell) > 0 && !transfer->options->running) {
		transfer->counts->running++;
		transfer->counts->looked_at++;
		return true;
	}
	return batch_add(&transfer->found, &item, sizeof item);
}

/* ---- all ---- */

static int
copy_page(struct transfer *transfer, struct client_walk *walk, struct progress *progress)
{
	int rc = client_walk_on(transfer->from, walk);

	if (rc != IDEM_OK) {
		client_complain(transfer->from, rc);
		return rc;
	}
	if (transfer->found.failed)
		return IDEM_E_NOMEM;
	if (transfer->found.count < BATCH_MIN && !client_walk_is_over(walk))
		return IDEM_OK;
	copy_batch(transfer, progress);
	transfer->found.count = 0;
	if (transfer->status != IDEM_OK)
		client_complain(transfer->culprit, transfer->status);
	return transfer->status;
}

int
transfer_run(struct client *from, struct client *to, const struct transfer_options *options,
             struct progress *progress, struct transfer_counts *ret_counts)
{
	struct transfer transfer = {.from = from, .to = to, .options = options, .counts = ret_counts};
	struct client_walk walk = {.found = collect, .data = &transfer, .listing.show_pins = true};
	int rc;

	*ret_counts = (struct transfer_counts){0};
	do
		rc = copy_page(&transfer, &walk, progress);
	while (rc == IDEM_OK && !client_walk_is_over(&walk));
	free(transfer.found.items);
	return rc;
}
