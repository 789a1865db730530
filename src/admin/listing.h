/*
 * A listing scans a store, and reads the full details of each key in doubt.
 *
 * A plain scan truncates long payloads and decrypts none.  If that affects a key in doubt, a listing reads
 * the key again, so that idem_doubt_read() finds its cause.  It also reads a running key again to decrypt its
 * label.  A listing follows the rules of struct idem_scan.
 */
#ifndef IDEM_ADMIN_LISTING_H
#define IDEM_ADMIN_LISTING_H

#include <idem/store.h>

#include "filter.h"

/* Reading one page takes up to this many round trips to the store, and more with show_labels. */
#define IDEM_LISTING_PAGE_TRIPS 4
/* After reading pages for this long, let the event loop serve other requests. */
#define IDEM_LISTING_SLICE_MS 2

/* The caller zeroes it, sets the callbacks, and must not move it while a page is pending. */
struct idem_listing {
	/*
	 * The caller may use the scan's cursor, status, end and unreadable().  The scan's other callbacks are
	 * private.
	 */
	struct idem_scan scan;
	void (*found)(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell);
	void (*done)(struct idem_listing *listing);
	/*
	 * Also decrypt the labels of finished keys.  A long label needs the whole record.  Other labels are
	 * not authenticated, so set this only for those who may read whole records: see
	 * idem_cipher_peek_label().
	 */
	bool show_labels;
	bool show_pins;  /* also pass pins (engine/pin.h) to found() */
	bool skips_pins; /* the store need not read pins, so unreadable() may miss them; not with show_pins */
	bool skips_payloads; /* found() needs no payload of a finished key */
	/*
	 * Optional.  The listing may skip cells that the filter excludes, but found() must still apply the
	 * filter.
	 */
	const struct idem_filter *filter;

	/* Private. */
	struct idem_store *store;
	struct idem_listing_read *reads;
	size_t count, capacity, started, pending, pending_records;
	bool scanning, has_progressed;
	int failure;
	uint8_t cursor_before[IDEM_CURSOR_LEN];
};

/*
 * Reads the next page.  Returns IDEM_OK if scan.status has the result, or IDEM_PENDING if done() will be
 * called.  Even if the page fails, found() may have been called for some of its cells.
 */
int idem_listing_next(struct idem_listing *listing, struct idem_store *store) IDEM_MUST_CHECK;

/* Tells whether a key of the pending page has been read since the page began, or since the last call. */
bool idem_listing_take_progress(struct idem_listing *listing);

/* Tells whether the last page has made a scan of all keys begin again, so that it will repeat keys. */
bool idem_listing_has_restarted(const struct idem_listing *listing);

/* Cancels a pending page, and resets the cursor to the start of that page. */
void idem_listing_cancel(struct idem_listing *listing);

#endif
