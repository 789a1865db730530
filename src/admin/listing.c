/* Scans a store, and reads the full details of each key in doubt: see listing.h. */
#include "listing.h"

#include <stdlib.h>
#include <string.h>

#include <idem/encryption.h>

#include "../base/container.h"
#include "../base/grow.h"
#include "../engine/pin.h"
#include "../stores/doubts.h"
#include "../stores/encryption/cipher.h"
#include "../stores/on_server.h"
#include "describe.h"
#include "prolong.h"
#include "resolve.h"

/*
 * At most this many whole records are asked for at one time.  Redis counts unsent replies as used memory, so
 * a whole page of large records could make it evict keys.  They would also delay the store's other calls.
 */
#define RECORDS_MAX 8

struct idem_listing_read {
	struct idem_io io;
	struct idem_listing *listing;
	bool pending, is_record;
};

static bool
make_room(struct idem_listing *listing)
{
	struct idem_listing_read *reads =
		idem_grow(listing->reads, &listing->capacity, listing->count + 1, sizeof *reads);

	if (reads == NULL)
		return false;
	listing->reads = reads;
	return true;
}

/* Tells whether the part of the payload that the scan has shown is too little. */
static bool
must_read(const struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	bool has_key_file = idem_store_unwrap(listing->store) != listing->store;
	struct idem_doubt doubt;

	if (idem_cell_is_in_doubt(cell))
		return !idem_doubt_read(cell, 0, &doubt);
	if (!has_key_file || !idem_cell_hides_label(cell) ||
	    (listing->filter != NULL && !idem_filter_may_match(listing->filter, id, cell)))
		return false;
	return cell->state == IDEM_LOCKED || listing->show_labels;
}

static void
show(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_cell crashed = idem_cell_as_crashed(cell);

	listing->found(listing, id, &crashed);
}

/* Shows a finished key with its decrypted label, without reading its record.  Returns false if it cannot. */
static bool
show_with_label(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	uint8_t start[IDEM_SCAN_PAYLOAD];
	struct idem_cell labelled = *cell;

	labelled.payload =
		(struct idem_bytes){start, idem_store_peek_label(listing->store, cell->payload, start)};
	if (labelled.payload.len > 0)
		show(listing, id, &labelled);
	return labelled.payload.len > 0;
}

static void
take_cell(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_listing *listing = CONTAINER_OF(scan, struct idem_listing, scan);
	struct idem_listing_read *read;

	if (idem_id_is_pin(id) && !listing->show_pins)
		return;
	if (!must_read(listing, id, cell)) {
		show(listing, id, cell);
		return;
	}
	if (cell->state == IDEM_STORED && show_with_label(listing, id, cell))
		return;
	if (!make_room(listing)) {
		listing->failure = IDEM_E_NOMEM;
		return;
	}
	read = &listing->reads[listing->count++];
	*read = (struct idem_listing_read){.listing = listing, .is_record = cell->state == IDEM_STORED};
	idem_prepare_read(id, &cell->fingerprint, &read->io);
}

static void
end_page(struct idem_listing *listing)
{
	free(listing->reads);
	listing->reads = NULL;
	listing->count = listing->capacity = listing->started = 0;
	listing->pending = listing->pending_records = 0;
	if (listing->failure == IDEM_OK)
		return;
	listing->scan.status = listing->failure;
	listing->scan.end = false;
	memcpy(listing->scan.cursor, listing->cursor_before, IDEM_CURSOR_LEN);
}

static void
take_read(struct idem_listing_read *read)
{
	struct idem_listing *listing = read->listing;

	if (read->io.status != IDEM_OK)
		listing->failure = read->io.status;
	else if (read->io.seen.state != IDEM_ABSENT)
		show(listing, &read->io.id, &read->io.seen);
	listing->store->ops->release(listing->store, &read->io);
}

static void finish_read(struct idem_io *io);

/* Starts as many of the page's remaining reads as it may.  Returns IDEM_OK once the page has ended. */
static int
continue_reads(struct idem_listing *listing)
{
	while (listing->started < listing->count && listing->pending_records < RECORDS_MAX &&
	       listing->failure == IDEM_OK) {
		struct idem_listing_read *read = &listing->reads[listing->started++];

		read->io.done = finish_read;
		read->pending = listing->store->ops->cas(listing->store, &read->io) == IDEM_PENDING;
		if (read->pending) {
			listing->pending++;
			listing->pending_records += read->is_record;
		} else {
			take_read(read);
		}
	}
	if (listing->pending > 0)
		return IDEM_PENDING;
	end_page(listing);
	return IDEM_OK;
}

static void
finish_read(struct idem_io *io)
{
	struct idem_listing_read *read = CONTAINER_OF(io, struct idem_listing_read, io);
	struct idem_listing *listing = read->listing;

	read->pending = false;
	listing->pending--;
	listing->pending_records -= read->is_record;
	listing->has_progressed = true;
	take_read(read);
	if (continue_reads(listing) == IDEM_OK)
		listing->done(listing);
}

/* The hint is in the cursor only while the store reads a page, so that the first cursor stays all zero. */
static void
set_scanning(struct idem_listing *listing, bool scanning)
{
	uint8_t skips = 0;

	if (listing->skips_pins)
		skips |= SCAN_SKIPS_PINS;
	if (listing->skips_payloads)
		skips |= SCAN_SKIPS_PAYLOADS;
	listing->scanning = scanning;
	if (skips != 0 && idem_store_find_server(listing->store) != NULL)
		listing->scan.cursor[SCAN_SKIPS_AT] = scanning ? skips : 0;
}

static int
start_reads(struct idem_listing *listing)
{
	set_scanning(listing, false);
	if (listing->scan.status != IDEM_OK)
		listing->failure = listing->scan.status;
	return continue_reads(listing);
}

static void
finish_scan(struct idem_scan *scan)
{
	struct idem_listing *listing = CONTAINER_OF(scan, struct idem_listing, scan);

	if (start_reads(listing) == IDEM_OK)
		listing->done(listing);
}

static bool
is_at_start(const struct idem_scan *scan)
{
	static const uint8_t start[IDEM_CURSOR_LEN];

	return memcmp(scan->cursor, start, sizeof start) == 0;
}

int
idem_listing_next(struct idem_listing *listing, struct idem_store *store)
{
	if (store->ops->scan == NULL) {
		listing->scan.status = IDEM_E_INVALID;
		return IDEM_OK;
	}
	listing->store = store;
	listing->failure = IDEM_OK;
	listing->scan.found = take_cell;
	listing->scan.done = finish_scan;
	listing->has_progressed = false;
	memcpy(listing->cursor_before, listing->scan.cursor, IDEM_CURSOR_LEN);
	if (listing->filter != NULL && listing->filter->prefix_len >= IDEM_ID_LEN / 2 &&
	    is_at_start(&listing->scan))
		idem_scan_select_scope(store, &listing->scan, listing->filter->prefix);
	set_scanning(listing, true);
	return store->ops->scan(store, &listing->scan) == IDEM_PENDING ? IDEM_PENDING : start_reads(listing);
}

bool
idem_listing_take_progress(struct idem_listing *listing)
{
	bool has_progressed = listing->has_progressed;

	listing->has_progressed = false;
	return has_progressed;
}

bool
idem_listing_has_restarted(const struct idem_listing *listing)
{
	const struct idem_scan *scan = &listing->scan;

	return scan->status == IDEM_OK && !scan->end && is_at_start(scan);
}

void
idem_listing_cancel(struct idem_listing *listing)
{
	struct idem_store *store = listing->store;

	if (listing->scanning)
		store->ops->scan_cancel(store, &listing->scan);
	for (size_t i = 0; i < listing->count; i++)
		if (listing->reads[i].pending)
			store->ops->cancel(store, &listing->reads[i].io);
	listing->scanning = false;
	listing->failure = IDEM_E_UNAVAILABLE;
	end_page(listing);
}
