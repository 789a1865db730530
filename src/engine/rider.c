/*
 * Attaches a rider (rider.h) to an io.  An io with a rider is recognized by its done() callback, because no
 * other suitable member is set by every caller.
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
