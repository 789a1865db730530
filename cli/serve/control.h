/*
 * The socket through which "idem reload" and "idem doctor" talk to a running "idem serve".
 *
 * The gateway itself reads the configuration files, because only the gateway knows its flags, its environment
 * and its working directory.  A request is one byte.  Each line of the answer begins with a byte that gives
 * the line's kind.
 */
#ifndef IDEM_CLI_SERVE_CONTROL_H
#define IDEM_CLI_SERVE_CONTROL_H

#include "serve/compare.h"

#define CONTROL_SOCKET "control"

enum control_request {
	CONTROL_COMPARE = 'c',
	CONTROL_TRY = 't',    /* compares, and also has nginx check the configuration */
	CONTROL_RELOAD = 'r', /* reloads, unless retries would run again or requests would fail */
	CONTROL_FORCE = 'f',
	/* reloads despite the risks, if the settings are unchanged since the last refusal */
	CONTROL_CONFIRM = 'y',
	/*
	 * used for SIGHUP, and never sent over the socket; like CONTROL_FORCE, but does not first test that a
	 * changed store or upstream works
	 */
	CONTROL_SIGNAL = 's',
};

static inline bool
control_only_looks(enum control_request request)
{
	return request == CONTROL_COMPARE || request == CONTROL_TRY;
}

enum control_result {
	CONTROL_DONE = '0',
	CONTROL_RISKY = '1', /* nothing was changed */
	/* nothing was changed, unless a message says that nginx has not confirmed the reload */
	CONTROL_INVALID = '2',
};

/* Initialize it with {0}. */
struct control_answer {
	struct comparison comparison;
	struct words messages; /* what the gateway logged while it handled the request */
	enum control_result result;
};

void control_free_answer(struct control_answer *answer);

/* ---- for the gateway ---- */

/* Returns the socket, or logs why there is none and returns -1. */
int control_listen(const char *dir);

/* Accepts one waiting client, passes its request to obey(), and sends back the result. */
void control_serve(int listener,
                   enum control_result (*obey)(void *data, enum control_request request,
                                               struct comparison *comparison),
                   void *data);

/* ---- for its clients ---- */

/*
 * Sends a request to the gateway whose directory is dir.  Returns false with errno if that fails.  Call
 * control_free_answer() after a failure too.
 */
bool control_ask(const char *dir, enum control_request request, struct control_answer *ret_answer);

/*
 * Asks each running gateway that uses this file how its loaded settings differ from the file.  Calls tell()
 * with each difference and its remedy.  Returns how many gateways have answered.
 */
size_t control_tell_differences(const char *config,
                                void (*tell)(void *data, const char *text, const char *cure), void *data);

#endif
