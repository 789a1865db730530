/* Lists of options for idem serve. */
#ifndef IDEM_CLI_REPORT_OPTIONS_H
#define IDEM_CLI_REPORT_OPTIONS_H

#include "report/assignments.h"
#include "serve/serve.h"

struct serve_option {
	struct serve_option *next;
	const char *name, *value;
	const char *reason; /* why the report has added it, or NULL */
	const struct assignment *assignments;
	const struct serve_option *replaces; /* the user's option that must go, or NULL */
	struct planned *planned;             /* effective.c caches the list's parsed configuration here */
};

struct options {
	struct serve_option *first, *last;
};

/* The texts must outlive the list. */
struct serve_option *options_add(struct options *options, const char *name, const char *value);
/* Reads the text of serve_describe().  Returns false if it is damaged. */
bool options_read_logged(struct options *options, const char *text);
void options_read_command(struct options *options, const struct words *command);
bool options_have(const struct options *options, const struct serve_option *option);
/* Returns the global value of the option or Idem directive with this name, or NULL. */
const char *options_find(const struct options *options, const char *name);
/* Tells whether any name in the space-separated list "names" is set, globally or for some route or path. */
bool options_set_anywhere(const struct options *options, const char *names);

/* Tells whether the option changes how requests are answered, unlike a port or the number of workers. */
bool option_affects_requests(const struct serve_option *option);
bool option_is_withheld(const struct serve_option *option);
/* Returns "--NAME VALUE" for a shell. */
const char *option_as_flag(const struct serve_option *option);
/* Returns the option as a directive for nginx.conf. */
const char *option_as_directive(const struct serve_option *option);
const char *shell_word(const char *text);
/* Returns nginx's variable for a request header. */
const char *header_variable(const char *header);

#endif
