/* Asks the gateway's plan which of the options is in force at a place. */
#ifndef IDEM_CLI_REPORT_EFFECTIVE_H
#define IDEM_CLI_REPORT_EFFECTIVE_H

#include "report/options.h"

/*
 * These return the assignment (or just its value) that would be in force at the place if the place were
 * guarded, or NULL.  The name is "caller", or a directive without "idempotency_".  If the assignment comes
 * from a contract, its place is where the contract was set.
 */
const struct assignment *options_find_assignment(const struct options *options, const char *place,
                                                 const char *name);
const char *options_find_at(const struct options *options, const char *place, const char *name);
/* Tells whether, at the place, another assignment of the options overrides this one. */
bool options_override(const struct options *options, const struct assignment *assignment, const char *place);

#endif
