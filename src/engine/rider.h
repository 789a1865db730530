/*
 * A rider is a second cell that a store may create in the same atomic step as a claim.  A guard offers its
 * pin as a rider, which saves a round trip.  Not part of the library's interface: only Idem's own hosts set
 * pins, so a user's store is never offered a rider.
 *
 * A store may write the rider only if it applies the claim, and finds the rider's cell absent.  The rider
 * must not be visible before the claim.  Otherwise a competing request would find that the pin names an
 * absent cell, and replace the pin.  Both requests would then execute.  A store may always ignore the rider,
 * and the guard then writes the pin itself.
 */
#ifndef IDEM_ENGINE_RIDER_H
#define IDEM_ENGINE_RIDER_H

#include <idem/store.h>

#include "../base/private.h"

#define IDEM_RIDER_PAYLOAD_MAX 32

struct idem_rider {
	struct idem_id id;
	struct idem_cell cell; /* STORED, with a static payload of at most IDEM_RIDER_PAYLOAD_MAX bytes */
};

/* A store operation with room for a second cell to write.  The public struct idem_io cannot grow. */
struct idem_offer {
	struct idem_io io;
	struct idem_rider rider;
	bool is_confirmed; /* the store has created both cells */
	void (*done)(struct idem_io *io);
};

/*
 * Asks the store to write the cell "rider" along with offer->io.  That operation must write a lock to an
 * absent cell, and must have a done() callback.  This function replaces io.done with a wrapper, so setting
 * io.done again withdraws the offer.  A copy of offer->io must not keep that wrapper.
 */
void idem_offer_rider(struct idem_offer *offer, const struct idem_rider *rider);

/* Returns the rider that is offered with an io, or NULL.  It is valid until the io is finished or cancelled.
 */
IDEM_PRIVATE_API const struct idem_rider *idem_io_rider(const struct idem_io *io);

/* A store calls this before it finishes *io, if it has also written the cell from idem_io_rider(). */
static inline void
idem_io_confirm_rider(struct idem_io *io)
{
	((struct idem_offer *)io)->is_confirmed = true;
}

#endif
