/*
 * The parts of "idem setup".  A function that returns false has printed why.  Returned strings are allocated
 * with io/pool.h, so do not free them.
 */
#ifndef IDEM_CLI_SETUP_H
#define IDEM_CLI_SETUP_H

#include "setup/probe.h"

#define SETUP_TIMEOUT_MS 10000
#define DOUBLE_SUBMIT "contract=double-submit"

struct setup {
	struct serve serve; /* the flags and the answers */
	const char *url;    /* of the API, as it was given */
	const char *file;   /* the configuration file to write */
	const char *credential_file;
	const char *host;           /* the API's public name, for the checks; or NULL */
	const char *probe;          /* the value that was found for the setting "probe"; or NULL */
	const char *dropped_prefix; /* what was removed from the upstream's path; or NULL */
	const char *proxy;          /* the Server and Via headers of the API's response; or NULL */
	/* a common health path was rejected, because a made-up path got the same response */
	bool has_catch_all;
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

/* Turns a pasted credential into the headers that the caller's request would have. */
bool credential_parse(const struct caller *caller, const char *text, struct words *headers);
/* Returns the text of the file, or NULL. */
const char *credential_read(const char *path);
/* These return a value, or NULL. */
const char *credential_find_header(const struct words *headers, const char *name);
const char *credential_find_cookie(const struct words *headers, const char *name);
/* Returns the value without "Bearer". */
const char *credential_skip_scheme(const char *value);

/*
 * setup_check_token() (token.c) and setup_check_whoami() (whoami.c) test the "caller" setting with the
 * credential in *headers.  If that list is empty, they skip the tests that need a credential.
 */

bool setup_check_token(struct setup *setup, const struct caller *caller, const struct words *headers);
/* May ask the user for more headers, and adds those to *headers. */
bool setup_check_whoami(struct setup *setup, const struct caller *caller, struct words *headers);

/* health.c */

/* Returns false if a flag has already set a probe, or the upstream is gRPC, which cannot be probed. */
bool setup_needs_probe(const struct setup *setup);
/*
 * Sets setup->probe, or prints that it has found no usable path.  Does nothing with --no-check, or if no
 * probe is needed.
 */
void setup_find_probe(struct setup *setup);

/* identify.c */

/*
 * Shows which caller the user's credential identifies, or why it identifies none.  "text" is the value of the
 * "caller" setting.
 */
bool setup_check_caller(struct setup *setup, const char *text);

/* ports.c */

/* Sets "listen" and "status", unless flags have set them. */
bool setup_choose_ports(struct setup *setup);
/* Warns if the gateway's port is taken, and names free ones. */
void setup_warn_of_ports(struct setup *setup);

/* prefix.c */

/*
 * Removes a part of the upstream's path that the API would get twice, and prints a warning.  An example is
 * /v1, with the upstream http://api/v1 and a route, guard or whoami path of /v1/orders.
 */
bool setup_drop_doubled_prefix(struct setup *setup);
/* Warns if the upstream still has a path. */
void setup_warn_of_prefix(struct setup *setup);

/* proxy.c */

/* Names the manual's recipe for the proxy between Idem and the API. */
void setup_show_recipes(const struct setup *setup);

/* questions.c */

/* Asks the questions that the flags have not answered, and checks each setting. */
bool setup_ask(struct setup *setup);

/* write.c */

/* Writes the configuration file, and the secret files beside it.  Never replaces an existing file. */
bool setup_write(struct setup *setup);

#endif
