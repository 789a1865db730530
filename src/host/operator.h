/* A channel that also takes ADMIN and STATS.  It needs src/admin/, which the shared library lacks. */
#ifndef IDEM_HOST_OPERATOR_H
#define IDEM_HOST_OPERATOR_H

#include "../admin/task.h"
#include "channel.h"

/* Its owner zeroes it, and sets the channel up. */
struct idem_operator {
	struct idem_channel channel;
	struct operator_task *tasks;
	struct idem_guard_meter meter;
	json_int_t operations, failed_operations, leases_lost;
	uint64_t operations_us;
	bool is_full;
};

/* Call it before the driver's first exchange.  The structure must then outlive the driver's guards. */
void idem_operator_start(struct idem_operator *self);

/* Cancels the operators' requests, and calls idem_channel_stop(). */
void idem_operator_stop(struct idem_operator *self);

#endif
