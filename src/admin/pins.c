/*
 * Renews the pins of a key that an operator resolves, on the hosting program's event loop.
 *
 * The id of the host name's pin is computed from the key's id.  That is impossible for the caller's pin, so a
 * key in doubt stores that pin's id in its payload.  If the key is already done, or its payload is empty or
 * still encrypted, the whole store is searched for pins.
 */
#include "pins.h"

#include <stdlib.h>

#include "../base/capped.h"
#include "../base/container.h"
#include "../base/grow.h"
#include "../engine/pin.h"
#include "describe.h"
#include "listing.h"
#include "resolve.h"

/* Pins get this much extra lifetime, because the record is written a moment after them. */
#define SPARE_MS 60000

static void
set_timer(struct idem_pin_renewal *renewal, uint64_t after_ms)
{
	renewal->loop->ops->timer_start(renewal->loop, &renewal->timer, after_ms);
}

static void
add_pin(struct idem_pin_renewal *renewal, struct idem_id pin)
{
	struct idem_id *pins = idem_grow(renewal->pins, &renewal->capacity, renewal->count + 1, sizeof *pins);

	if (pins == NULL) {
		renewal->status = IDEM_E_NOMEM;
		return;
	}
	renewal->pins = pins;
	pins[renewal->count++] = pin;
}

/* ---- finding them ---- */

/*
 * Adds the pins that can be found without a scan.  A key in doubt stores the id of its caller's pin.  An
 * older doubt lacks that id, so it is then computed from the client's key, which the payload usually holds.
 */
static bool
add_known_pins(struct idem_pin_renewal *renewal, const struct idem_cell *cell)
{
	struct idem_clues clues = idem_cell_clues(cell);
	struct idem_id pin;

	if (!idem_pin_name_for_host(&renewal->key, &pin))
		return false;
	add_pin(renewal, pin);
	if (clues.other_pin.len == IDEM_PIN_NAME_LEN)
		add_pin(renewal, idem_pin_make_id(clues.other_pin));
	if (clues.pin.len == IDEM_PIN_NAME_LEN) {
		add_pin(renewal, idem_pin_make_id(clues.pin));
	} else if (clues.key.len > 0) {
		if (!idem_pin_name_for_caller(IDEM_PIN_CALLER, clues.key, &cell->fingerprint, &pin))
			return false;
		add_pin(renewal, pin);
	}
	return true;
}

static void
take_cell(struct idem_scan *scan, const struct idem_id *id, const struct idem_cell *cell)
{
	struct idem_pin_renewal *renewal = CONTAINER_OF(scan, struct idem_pin_renewal, scan);

	if (idem_id_is_pin(id) && memcmp(&cell->fingerprint, &renewal->key, IDEM_ID_LEN) == 0)
		add_pin(renewal, *id);
}

static void
take_page(struct idem_scan *scan)
{
	struct idem_pin_renewal *renewal = CONTAINER_OF(scan, struct idem_pin_renewal, scan);

	renewal->is_pending = false;
	renewal->search_failed = scan->status != IDEM_OK;
	renewal->is_searching = !renewal->search_failed && !scan->end;
	/* Wait 1 ms.  With 0 ms, nginx would not poll its sockets before the next page. */
	set_timer(renewal, 1);
}

static void
read_pages(struct idem_pin_renewal *renewal)
{
	uint64_t start_ms = idem_unix_ms();

	do {
		if (renewal->store->ops->scan(renewal->store, &renewal->scan) == IDEM_PENDING) {
			renewal->is_pending = true;
			set_timer(renewal, IDEM_LISTING_PAGE_TRIPS * renewal->timeout_ms);
			return;
		}
		take_page(&renewal->scan);
	} while (renewal->is_searching && idem_unix_ms() - start_ms < IDEM_LISTING_SLICE_MS);
}

/* ---- renewing them, from the last to the first ---- */

static void
take_answer(struct idem_io *io)
{
	struct idem_pin_renewal *renewal = CONTAINER_OF(io, struct idem_pin_renewal, io);

	renewal->is_pending = false;
	/* Do not report IDEM_E_INDOUBT: even if the pin was written, the key itself has not changed. */
	renewal->status = io->status == IDEM_E_INDOUBT ? IDEM_E_UNAVAILABLE : io->status;
	renewal->is_writing = io->status == IDEM_OK && !io->applied && io->seen.state != IDEM_ABSENT &&
	                      idem_cell_left_ms(&io->seen) < renewal->retain_ms;
	if (renewal->is_writing)
		idem_pin_prepare_renewal(io, renewal->retain_ms);
	else
		renewal->count--;
	renewal->store->ops->release(renewal->store, io);
	set_timer(renewal, 0);
}

static void
call_store(struct idem_pin_renewal *renewal)
{
	if (!renewal->is_writing) {
		renewal->io = (struct idem_io){.done = take_answer};
		idem_prepare_read(&renewal->pins[renewal->count - 1], NULL, &renewal->io);
	}
	renewal->is_pending = renewal->store->ops->cas(renewal->store, &renewal->io) == IDEM_PENDING;
	if (renewal->is_pending)
		set_timer(renewal, renewal->timeout_ms);
	else
		take_answer(&renewal->io);
}

static void
cancel(struct idem_pin_renewal *renewal)
{
	if (!renewal->is_pending)
		return;
	if (renewal->is_searching)
		renewal->store->ops->scan_cancel(renewal->store, &renewal->scan);
	else
		renewal->store->ops->cancel(renewal->store, &renewal->io);
	renewal->is_pending = false;
	renewal->status = IDEM_E_UNAVAILABLE;
}

/*
 * The timer's callback.  It cancels a store call that has timed out, and then starts the next call or
 * finishes the renewal.
 */
static void
advance(struct idem_timer *timer)
{
	struct idem_pin_renewal *renewal = CONTAINER_OF(timer, struct idem_pin_renewal, timer);

	cancel(renewal);
	if (renewal->status != IDEM_OK || renewal->count == 0)
		renewal->done(renewal);
	else if (renewal->is_searching)
		read_pages(renewal);
	else
		call_store(renewal);
}

void
idem_pin_renewal_start(struct idem_pin_renewal *renewal, const struct idem_id *key,
                       const struct idem_cell *cell, uint64_t ttl_ms)
{
	renewal->key = *key;
	renewal->retain_ms = idem_add_capped(ttl_ms, SPARE_MS);
	renewal->is_searching = cell->state == IDEM_STORED || cell->payload.len == 0 ||
	                        idem_payload_key_name(cell->payload) != NULL;
	renewal->scan = (struct idem_scan){.found = take_cell, .done = take_page};
	renewal->timer.fire = advance;
	if (!add_known_pins(renewal, cell))
		renewal->status = IDEM_E_NOMEM;
	set_timer(renewal, 0);
}

void
idem_pin_renewal_deinit(struct idem_pin_renewal *renewal)
{
	cancel(renewal);
	if (renewal->timer.armed)
		renewal->loop->ops->timer_stop(renewal->loop, &renewal->timer);
	free(renewal->pins);
}
