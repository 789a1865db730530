/* Reads a store's keys in doubt for a census: see doubt_scan.h. */
#include "doubt_scan.h"

#include <stdlib.h>
#include <string.h>

#include "../base/container.h"
#include "../base/grow.h"
#include "../engine/guard_submit.h"
#include "../stores/doubts.h"
#include "../warnings/detect.h"

static int
compare_ids(const void *one, const void *other)
{
	return memcmp(one, other, IDEM_ID_LEN);
}

/* For other causes, the process that ran the request logs the key. */
static bool
needs_logging(const struct idem_doubt_scan *scan, const char *cause)
{
	return strcmp(cause, IDEM_CAUSE_GATEWAY_DIED) == 0 || strcmp(cause, IDEM_CAUSE_ABANDONED) == 0 ||
	       (scan->logs_stopped && strcmp(cause, IDEM_CAUSE_GATEWAY_STOPPED) == 0);
}

static bool
was_logged(const struct idem_doubt_scan *scan, const struct idem_id *id, const struct idem_cell *cell,
           const char *cause)
{
	const struct idem_doubt_ids *logged = &scan->logged;
	struct idem_cell earlier = *cell;
	struct idem_doubt note;

	if (scan->inherited_ms > 0 && cell->age_ms > scan->inherited_ms) {
		earlier.age_ms -= scan->inherited_ms;
		(void)idem_doubt_read(&earlier, 0, &note);
		if (idem_cell_is_in_doubt(&earlier) && strcmp(note.cause, cause) == 0)
			return true;
	}
	return logged->count > 0 &&
	       bsearch(id, logged->all, logged->count, sizeof *id, compare_ids) != nullptr;
}

static void
log_if_new(struct idem_doubt_scan *scan, const struct idem_id *id, const struct idem_cell *cell,
           const struct idem_doubt *note)
{
	struct idem_doubt_ids *found = &scan->found;
	char name[IDEM_ID_TEXT_LEN + IDEM_CHECKOUT_NAME_SIZE];
	struct idem_id *all;

	if (!was_logged(scan, id, cell, note->cause)) {
		idem_id_text(id, name);
		idem_name_checkout(idem_find_checkout_label(cell), name + strlen(name));
		if (!scan->log(scan, name, note))
			return;
	}
	all = idem_grow(found->all, &found->capacity, found->count + 1, sizeof *all);
	if (all == nullptr)
		return; /* the next scan will log the key again */
	found->all = all;
	all[found->count++] = *id;
}

static void
take_cell(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_doubt_scan *scan = CONTAINER_OF(listing, struct idem_doubt_scan, listing);
	struct idem_doubt note;

	idem_recount_add(&scan->recount, cell);
	if (idem_cell_is_fleeting(cell))
		return;
	if (!idem_cell_is_in_doubt(cell)) {
		scan->has_met_lock |= cell->state == IDEM_LOCKED;
		return;
	}
	idem_prolonger_offer(&scan->prolonger, scan->env, id, cell);
	(void)idem_doubt_read(cell, 0, &note);
	scan->count(scan, id, cell, &note);
	if (needs_logging(scan, note.cause))
		log_if_new(scan, id, cell, &note);
}

static void
note_unreadable(struct idem_scan *page, const struct idem_id *, int)
{
	struct idem_doubt_scan *scan = CONTAINER_OF(page, struct idem_doubt_scan, listing.scan);

	scan->has_met_unreadable = true;
	scan->advice = "a key that may be in doubt cannot be read: run \"idem verify\"";
}

static void
remember_logged(struct idem_doubt_scan *scan)
{
	struct idem_doubt_ids found = scan->found;

	if (found.count > 0)
		qsort(found.all, found.count, sizeof *found.all, compare_ids);
	scan->found = scan->logged;
	scan->logged = found;
	scan->inherited_ms = 0;
}

static void
finish_page(struct idem_listing *listing)
{
	struct idem_doubt_scan *scan = CONTAINER_OF(listing, struct idem_doubt_scan, listing);
	const char *advice = idem_doubt_index_advice(scan->env->store);

	if (advice != nullptr)
		scan->advice = advice;
	scan->status = listing->scan.status;
	scan->is_running = scan->status == IDEM_OK && !listing->scan.end;
	if (scan->status == IDEM_OK && listing->scan.end)
		remember_logged(scan);
	scan->end_page(scan);
}

void
idem_doubt_scan_begin(struct idem_doubt_scan *scan)
{
	scan->status = IDEM_OK;
	scan->is_running = true;
	scan->has_met_lock = scan->has_met_unreadable = false;
	scan->advice = nullptr;
	scan->found.count = 0;
	scan->listing.found = take_cell;
	scan->listing.done = finish_page;
	scan->listing.scan.unreadable = note_unreadable;
	idem_recount_begin(&scan->recount, scan->env->store);
	idem_scan_select_doubts(scan->env->store, &scan->listing.scan);
}

void
idem_doubt_scan_read_page(struct idem_doubt_scan *scan)
{
	if (idem_listing_next(&scan->listing, scan->env->store) != IDEM_PENDING)
		finish_page(&scan->listing);
}

void
idem_doubt_scan_cancel(struct idem_doubt_scan *scan)
{
	idem_listing_cancel(&scan->listing);
	idem_prolonger_deinit(&scan->prolonger);
}

void
idem_doubt_scan_forget(struct idem_doubt_scan *scan)
{
	free(scan->found.all);
	free(scan->logged.all);
	scan->found = scan->logged = (struct idem_doubt_ids){};
}
