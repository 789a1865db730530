/* The parts of idem setup.  A function that returns false has printed why.  Returned texts are in the pool.
 */
#ifndef IDEM_CLI_SETUP_H
#define IDEM_CLI_SETUP_H

#include "setup/probe.h"

#define SETUP_TIMEOUT_MS 10000

struct setup {
	struct serve serve; /* the flags and the answers */
	const char *url;    /* of the API, as it was given */
	const char *file;   /* to be written */
	const char *credential_file;
	const char *host;           /* the API's public name, for the checks; or NULL */
	const char *probe;          /* the value that was found for that setting; or NULL */
	const char *dropped_prefix; /* what was removed from the upstream's path; or NULL */
	const char *proxy;          /* what the API's headers say of its servers; or NULL */
	bool has_catch_all;         /* a usual path was no probe, because any path gets its answer */
	bool yes, no_check;
	struct findings findings;
};

/* terminal.c: these end the process if the input ends */

/* Returns the line that was typed, without the spaces around it. */
const char *terminal_ask(const char *prompt);
/* Asks until it gets a line that is not empty. */
const char *terminal_demand(const char *prompt);
/* Shows nothing of what is typed.  Lines that are pasted together are one answer. */
const char *terminal_ask_secret(const char *prompt);

/* credential.c */

/* Turns what somebody has pasted into headers, as the caller's request would have them. */
bool credential_parse(const struct caller *caller, const char *text, struct words *headers);
/* Returns the text of the file, or NULL. */
const char *credential_read(const char *path);
/* These return a value, or NULL. */
const char *credential_find_header(const struct words *headers, const char *name);
const char *credential_find_cookie(const struct words *headers, const char *name);
/* Returns the value without "Bearer". */
const char *credential_skip_scheme(const char *value);

/* token.c, whoami.c: without headers, they check what they can */

bool setup_check_token(struct setup *setup, const struct caller *caller, const struct words *headers);
/* It may ask for more headers, and adds them. */
bool setup_check_whoami(struct setup *setup, const struct caller *caller, struct words *headers);

/* health.c */

/* False if a flag has named a probe, or the upstream can have none. */
bool setup_needs_probe(const struct setup *setup);
/* Sets probe, or says that it has found none. */
void setup_find_probe(struct setup *setup);

/* identify.c */

/* Shows whom this value of "caller" takes the user's credential for, or why it cannot. */
bool setup_check_caller(struct setup *setup, const char *text);

/* ports.c */

/* Sets "listen" and "status", unless flags have. */
bool setup_choose_ports(struct setup *setup);
/* Warns if the gateway's port is taken, and names free ones. */
void setup_warn_of_ports(struct setup *setup);

/* prefix.c */

/* Removes the end of the upstream's path if a route, a guard or whoami begins with it, and says so. */
bool setup_drop_doubled_prefix(struct setup *setup);
/* Warns if the upstream still has a path. */
void setup_warn_of_prefix(struct setup *setup);

/* proxy.c */

/* Names the manual's recipe for the proxy between Idem and the API. */
void setup_show_recipes(const struct setup *setup);

/* questions.c */

/* Asks for what the flags leave open, and checks each setting. */
bool setup_ask(struct setup *setup);

/* write.c */

/* Writes the file and those that it names, and replaces none. */
bool setup_write(struct setup *setup);

#endif
