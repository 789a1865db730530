/* Finds the URL of a path at the gateway that a configuration file describes. */
#ifndef IDEM_CLI_CHECK_GATEWAY_H
#define IDEM_CLI_CHECK_GATEWAY_H

#include <argp.h>

/* config may be NULL for the usual file.  The result is in the pool.  Exits if there is no such URL. */
const char *gateway_find_url(const char *config, const char *path, const struct argp_state *state);

#endif
