/* Aims the check at the gateway that a configuration file describes. */
#ifndef IDEM_CLI_CHECK_GATEWAY_H
#define IDEM_CLI_CHECK_GATEWAY_H

#include "check/options.h"

/* Returns the URL of options->path, and takes its route's contract if none is given.  Exits on failure. */
const char *gateway_aim(struct check_options *options, const struct argp_state *state);

#endif
