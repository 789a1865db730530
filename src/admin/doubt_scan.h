/*
 * Reads a store's keys in doubt for a census, except those of keyless requests.  The census of the module and
 * that of the packages each decide when to read, and what to count.
 *
 * The scan prolongs the keys of dead processes (prolong.h).  It also finds the doubts that no process has
 * logged, because their process has died or their retries have stopped, and has each of them logged once.
 */
#ifndef IDEM_ADMIN_DOUBT_SCAN_H
#define IDEM_ADMIN_DOUBT_SCAN_H

#include "../stores/recount.h"
#include "listing.h"
#include "prolong.h"

/* A census finds a new doubt within this time. */
constexpr uint64_t IDEM_DOUBT_SCAN_DELAY_MS = 60000;

struct idem_doubt_ids {
	struct idem_id *all;
	size_t count, capacity;
};

/* The owner zeroes this struct, sets the first group of members, and must not move it. */
struct idem_doubt_scan {
	struct idem_guard_env *env;
	void (*count)(struct idem_doubt_scan *scan, const struct idem_id *id, const struct idem_cell *cell,
	              const struct idem_doubt *note);
	/* Logs a new doubt.  If it returns false, the next scan passes that doubt again. */
	bool (*log)(struct idem_doubt_scan *scan, const char *key_name, const struct idem_doubt *note);
	void (*end_page)(struct idem_doubt_scan *scan);
	bool logs_stopped; /* also pass the doubts with IDEM_CAUSE_GATEWAY_STOPPED to log() */

	/*
	 * If not 0, an earlier process has logged the doubts that already had their cause this long ago.  A
	 * complete scan resets it.
	 */
	uint64_t inherited_ms;

	/* The results so far, which idem_doubt_scan_begin() resets. */
	int status;
	bool is_running;         /* further pages follow */
	bool has_met_lock;       /* a key is running, so its process may be dead */
	bool has_met_unreadable; /* the store has already reported that cell */
	const char *advice;      /* tells the operator why doubts may be missing, or is nullptr */
	struct idem_recount recount;

	/* Private. */
	struct idem_listing listing;
	struct idem_prolonger prolonger;
	/* The logged doubts.  The current scan fills "found".  "logged" is from the last complete one, and
	 * sorted. */
	struct idem_doubt_ids found, logged;
};

/* The store must be open. */
void idem_doubt_scan_begin(struct idem_doubt_scan *scan);

/* Reads the next page, and calls end_page(), possibly before it returns. */
void idem_doubt_scan_read_page(struct idem_doubt_scan *scan);

/* Cancels what is pending in the store. */
void idem_doubt_scan_cancel(struct idem_doubt_scan *scan);

/* Frees the ids of the logged doubts.  It does not use the store. */
void idem_doubt_scan_forget(struct idem_doubt_scan *scan);

#endif
