/* Aims the check at the gateway that a configuration file describes. */
#ifndef IDEM_CLI_CHECK_GATEWAY_H
#define IDEM_CLI_CHECK_GATEWAY_H

#include "check/options.h"

/*
 * Returns the gateway's URL for options->path.  If no contract was given, sets options->terms from the
 * contract of the path's route.  Exits on failure.
 */
const char *gateway_aim(struct check_options *options, const struct argp_state *state);

#endif
