/*
 * Reads the values of curl's options as curl does.  These functions refuse bad input with argp_error(), which
 * ends the process.  Their messages name the option and never quote its value, which may be a credential.
 */
#ifndef IDEM_CLI_CHECK_PASTED_H
#define IDEM_CLI_CHECK_PASTED_H

#include "check/options.h"

/* The argument, or the file that it names after "@"; "@-" is standard input. */
struct text pasted_text(const char *option, const char *argument, const struct argp_state *state);
/* Like pasted_text(), but removes a file's line breaks. */
struct text pasted_line(const char *option, const char *argument, const struct argp_state *state);
/* The argument of --data-urlencode, encoded. */
struct text pasted_form_field(const char *argument, const struct argp_state *state);
/* The argument, if it names a readable file. */
const char *pasted_file_name(const char *option, const char *argument, const struct argp_state *state);

/* Adds headers.  With basic, the argument is USER:PASSWORD. */
void pasted_headers(const char *option, const char *argument, bool basic, struct headers *headers,
                    const struct argp_state *state);
/* Like pasted_headers(), but detects whether the argument is a header or USER:PASSWORD. */
void pasted_credentials(const char *option, const char *argument, struct headers *headers,
                        const struct argp_state *state);

void pasted_data(struct check_options *options, const char *separator, struct text data);
void pasted_url(struct check_options *options, const char *argument, const struct argp_state *state);
/* Adds curl's default headers, and remembers the credentials in the query, the body and --count. */
void pasted_finish(struct check_options *options, const struct argp_state *state);

#endif
