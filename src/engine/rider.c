/*
 * Attaches a rider (rider.h) to a struct idem_io.  A special done() callback marks an io that has a rider.
 * No other member can serve as that mark, because some callers leave the suitable ones uninitialized.
 */
#include "rider.h"

static void
finish_offer(struct idem_io *io)
{
	((struct idem_offer *)io)->done(io);
}

void
idem_offer_rider(struct idem_offer *offer, const struct idem_rider *rider)
{
	offer->rider = *rider;
	offer->is_confirmed = false;
	offer->done = offer->io.done;
	offer->io.done = finish_offer;
}

const struct idem_rider *
idem_io_rider(const struct idem_io *io)
{
	return io->done == finish_offer ? &((const struct idem_offer *)io)->rider : NULL;
}
