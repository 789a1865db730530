/* Formats options as lines of idem.conf. */
#ifndef IDEM_CLI_REPORT_LINES_H
#define IDEM_CLI_REPORT_LINES_H

#include "report/options.h"

const char *with_dashes(const char *name);
const char *in_quotes(const char *text);
/* Returns a copy of the text in which each variable such as $http_x_key is replaced by "header x-key". */
const char *name_headers(const char *words);
/*
 * Converts a directive, named without "idempotency_", to a plain setting of idem.conf (see serve/grammar.h).
 * If there is no such setting, returns name and value unchanged.
 */
struct serve_option make_plain(const char *name, const char *value);
/*
 * Converts a --set to the equivalent plain setting, if there is one.  Otherwise returns the option unchanged.
 */
struct serve_option option_in_api_words(const struct serve_option *option);
const char *option_as_line(const struct serve_option *option);

#endif
