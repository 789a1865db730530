/* Finds which option is in force for a route or path, using the gateway's own precedence rules. */
#ifndef IDEM_CLI_REPORT_EFFECTIVE_H
#define IDEM_CLI_REPORT_EFFECTIVE_H

#include "report/options.h"

/*
 * These functions find the setting (or just its value) that would be in force if "place", a route or a path
 * prefix, were guarded.  They return NULL if there is none.  "name" is either "caller" or a directive without
 * "idempotency_".  If the setting comes from a contract, result->place says where the contract was set.
 */
const struct assignment *options_find_assignment(const struct options *options, const char *place,
                                                 const char *name);
const char *options_find_at(const struct options *options, const char *place, const char *name);
/* Tells whether the options override this setting for "place", a route or a path prefix. */
bool options_override(const struct options *options, const struct assignment *assignment, const char *place);

#endif
