/*
 * A rider is a second cell that a store may create in the same atomic step as a claim.  A guard offers its
 * pin as one, which saves a round trip.  Not part of the library's interface: only Idem's own hosts set pins,
 * so a user's store never gets an offer.
 *
 * A store may write the rider only if it applies the claim, and finds the rider's cell absent.  Nobody may
 * see the rider before the claim: a rival would take a pin that names an absent cell, and both would execute.
 * A store may always ignore the rider, and the guard then writes the pin itself.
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

/* An io with room for a rider.  The public struct idem_io cannot grow. */
struct idem_offer {
	struct idem_io io;
	struct idem_rider rider;
	bool is_confirmed; /* the store has created both cells */
	void (*done)(struct idem_io *io);
};

/*
 * Offers the rider to the store along with offer->io.  That io must write a lock to an absent cell, and must
 * have a done() callback.  This function replaces io.done with a wrapper, which marks the io as an offer
 * until io.done is set again.  A copy of the io must not keep that wrapper.
 */
void idem_offer_rider(struct idem_offer *offer, const struct idem_rider *rider);

/* Returns the rider that is offered with an io, or NULL.  It is valid until the io is finished or cancelled.
 */
IDEM_PRIVATE_API const struct idem_rider *idem_io_rider(const struct idem_io *io);

/* A store calls this before it finishes an io whose rider it has written. */
static inline void
idem_io_confirm_rider(struct idem_io *io)
{
	((struct idem_offer *)io)->is_confirmed = true;
}

#endif
