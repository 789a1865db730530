/* Says options in the words of idem.conf. */
#ifndef IDEM_CLI_REPORT_LINES_H
#define IDEM_CLI_REPORT_LINES_H

#include "report/options.h"

const char *with_dashes(const char *name);
const char *in_quotes(const char *text);
/* Returns the words with "header x-key" in the place of each $http_x_key. */
const char *name_headers(const char *words);
/* Returns the plain setting for a directive without "idempotency_", or both as they are if there is none. */
struct serve_option make_plain(const char *name, const char *value);
/* Returns a plain setting in the place of a --set, if there is one. */
struct serve_option option_in_api_words(const struct serve_option *option);
const char *option_as_line(const struct serve_option *option);

#endif
