/* The warnings that "idem serve" finds in its options.  Each is a row of src/warnings/warnings.def. */
#ifndef IDEM_CLI_SERVE_WARNINGS_H
#define IDEM_CLI_SERVE_WARNINGS_H

#include "serve/serve.h"
#include "warnings/catalog.h"

/* The format gives the subject, and in further lines the detail.  False, said why. */
bool serve_warn(struct serve *serve, enum idem_warning warning, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Returns the host in whose words the user gets advice. */
enum idem_host serve_choose_words(const struct serve *serve);

/* Tells whether a message should name lines of idem.conf, and not flags. */
static inline bool
serve_advises_lines(const struct serve *serve)
{
	return serve->config != NULL && serve_choose_words(serve) == IDEM_HOST_FILE;
}

/* Tells whether any "silence" has the code, also that of one path or route. */
bool serve_is_silenced(const struct serve *serve, enum idem_warning warning);

/* Writes the warnings as comments, for a printed configuration. */
void serve_put_warning_comments(FILE *out, const struct serve *serve);

/* Writes them as directives, so that the module shows them beside its own, and in the same words. */
void serve_put_warnings(FILE *out, const struct serve *serve);

#endif
