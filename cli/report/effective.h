/* Asks the gateway's plan which of the options is in force at a place. */
#ifndef IDEM_CLI_REPORT_EFFECTIVE_H
#define IDEM_CLI_REPORT_EFFECTIVE_H

#include "report/options.h"

/*
 * Return what wins at a place once that is guarded, or NULL.  name is "caller", or a directive without
 * "idempotency_".  What a contract sets has the contract's place.
 */
const struct assignment *options_find_assignment(const struct options *options, const char *place,
                                                 const char *name);
const char *options_find_at(const struct options *options, const char *place, const char *name);
/* Tells whether another setting wins over this one of the options at a place. */
bool options_override(const struct options *options, const struct assignment *assignment, const char *place);

#endif
