/* The warnings that "idem serve" finds in its options.  Each is a row of src/warnings/warnings.def. */
#ifndef IDEM_CLI_SERVE_WARNINGS_H
#define IDEM_CLI_SERVE_WARNINGS_H

#include "serve/serve.h"
#include "warnings/catalog.h"

/*
 * Adds a warning.  The first line of the formatted text is its subject, and further lines are its detail.
 * Returns false after logging the reason.
 */
bool serve_warn(struct serve *serve, enum idem_warning warning, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/*
 * Returns IDEM_HOST_FILE if advice should name lines of idem.conf, or IDEM_HOST_SERVE if it should name
 * flags.
 */
enum idem_host serve_choose_words(const struct serve *serve);

/* Tells whether a message should name lines of idem.conf, and not flags. */
static inline bool
serve_advises_lines(const struct serve *serve)
{
	return serve->config != NULL && serve_choose_words(serve) == IDEM_HOST_FILE;
}

/* Tells whether any "silence" setting lists the warning's code, even a setting for only one path or route. */
bool serve_is_silenced(const struct serve *serve, enum idem_warning warning);

/* Writes the warnings as comments, for a printed configuration. */
void serve_put_warning_comments(FILE *out, const struct serve *serve);

/*
 * Writes the warnings as directives, so that the module shows them beside its own warnings, in the same
 * wording.
 */
void serve_put_warnings(FILE *out, const struct serve *serve);

#endif
