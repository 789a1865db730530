/* The command line of idem check, most of which is curl's. */
#ifndef IDEM_CLI_CHECK_OPTIONS_H
#define IDEM_CLI_CHECK_OPTIONS_H

#include <argp.h>

#include "check/contract.h"

struct check_options {
	struct request request;
	struct transport transport;
	struct terms terms;
	struct place key_place; /* of --key-in */
	struct headers other_caller, renewed;
	struct text other_body; /* data is NULL: not given */
	const char *count_command;
	uint64_t settle_ms;
	bool yes, json;
	bool has_unique; /* see unique.h */

	/* The remaining members are used only while the options are parsed. */
	bool has_data, has_json_data;
	const char *url_credentials;
	const char *config, *path; /* --config, and a path that was given instead of a URL */
};

/*
 * Returns the parser, whose input must be a zeroed struct check_options.  The parser passes credentials to
 * mask_remember(), and hides them from the process list.
 */
const struct argp *check_argp(char *const *argv);

#endif
