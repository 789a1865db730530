/* Renews the pins of a key, before an operator gives that key a record with a new ttl. */
#ifndef IDEM_ADMIN_PINS_H
#define IDEM_ADMIN_PINS_H

#include <idem/loop.h>
#include <idem/store.h>

#define IDEM_PINS_NOT_SEARCHED                                                                               \
	"the store could not be searched for the key's pin, so the pin was not renewed: a retry with a new " \
	"credential is refused only until the key's old ttl ends"

/* The caller zeroes this struct, sets loop, store, timeout_ms and done, and must not move the struct. */
struct idem_pin_renewal {
	struct idem_loop *loop;
	struct idem_store *store;                       /* it must have scan() */
	uint64_t timeout_ms;                            /* of one call to the store */
	void (*done)(struct idem_pin_renewal *renewal); /* is called once, from a timer */

	/* The result. */
	int status; /* write the key's record only if this is IDEM_OK */
	/*
	 * The scan for pins has failed, for example behind a proxy that cannot scan.  Show
	 * IDEM_PINS_NOT_SEARCHED to the operator.
	 */
	bool search_failed;

	/* Private. */
	struct idem_id key, *pins;
	size_t count, capacity;
	uint64_t retain_ms;
	bool is_searching, is_writing, is_pending;
	struct idem_timer timer;
	struct idem_scan scan;
	struct idem_io io;
};

/* "cell" is the key's cell, read with its payload.  "ttl_ms" is the ttl of the key's new record. */
void idem_pin_renewal_start(struct idem_pin_renewal *renewal, const struct idem_id *key,
                            const struct idem_cell *cell, uint64_t ttl_ms);

/* Cancels what is pending.  The renewal need not have been started. */
void idem_pin_renewal_deinit(struct idem_pin_renewal *renewal);

#endif
