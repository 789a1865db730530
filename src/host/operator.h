/*
 * Extends a channel (channel.h) with the messages for operators: ADMIN, STATS, METRICS and CENSUS.  It needs
 * src/admin/, which the shared library lacks.
 */
#ifndef IDEM_HOST_OPERATOR_H
#define IDEM_HOST_OPERATOR_H

#include "../admin/task.h"
#include "channel.h"
#include "metrics.h"

/* The owner zeroes this struct, and sets up the member "channel". */
struct idem_operator {
	struct idem_channel channel;
	struct operator_task *tasks;
	struct idem_metrics metrics;
	struct idem_census census;
	struct channel_exchange *reporter; /* carries the census's warnings, or is NULL */
};

/* Call it before the driver's first exchange.  The structure must then outlive the driver's store. */
void idem_operator_start(struct idem_operator *self);

/* Cancels the operators' requests, and calls idem_channel_stop(). */
void idem_operator_stop(struct idem_operator *self);

#endif
