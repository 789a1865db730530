/*
 * A guarded request of a service in C.  The server's thread prepares the exchange.  For each command, it then
 * hands the exchange to the driver, which runs on the thread of the struct idem handle.
 */
#ifndef IDEM_WEB_BRIDGE_H
#define IDEM_WEB_BRIDGE_H

#include <semaphore.h>

#include "service.h"

struct idem_bridge {
	const struct idem_service *service;
	struct idem_exchange exchange;
	bool shares_keys;        /* as its route says */
	bool lacks_key;          /* the request has no key, so it passes unguarded */
	bool is_usually_keyless; /* so a missing key is no reason to warn */

	/* The next command for the driver. */
	struct job job;
	enum idem_command command;
	struct idem_recording recording;
	sem_t replied;

	enum idem_reply_type step; /* of the driver's last reply other than a warning */

	/*
	 * The warnings that are not logged yet, each ending with a NUL.  Only the thread that owns the
	 * exchange may use them.
	 */
	char *warnings;
	size_t warnings_len;
};

/* ---- bridge.c ---- */

/* The bridge must be zeroed.  False: the system has no semaphore for it. */
IDEM_PRIVATE_API bool idem_bridge_init(struct idem_bridge *bridge,
                                       struct idem_service *service) IDEM_MUST_CHECK;

/* Call these two only before the exchange has begun, or after its end.  clear() logs the warnings too. */
IDEM_PRIVATE_API void idem_bridge_log_warnings(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_clear(struct idem_bridge *bridge);

/*
 * Both functions begin the exchange or, if it has begun, give it bridge->command.  idem_bridge_call() then
 * waits for idem_bridge_wake().
 */
IDEM_PRIVATE_API void idem_bridge_post(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_call(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_wake(struct idem_exchange *exchange);

/*
 * A callback that gets a RELEASE or a REPLACE.  If reply->coding is set, the response needs it as its
 * Content-Encoding.
 */
typedef void idem_bridge_respond(struct idem_bridge *bridge, const struct idem_reply *reply);

/*
 * Handles a reply of the driver.  A warning is kept to be logged later.  Any other reply sets bridge->step.
 * A RELEASE or a REPLACE goes to respond(), with its body decoded if the client needs that.
 */
IDEM_PRIVATE_API void idem_bridge_take_reply(struct idem_bridge *bridge, const struct idem_reply *reply,
                                             idem_bridge_respond *respond);

/* ---- prepare.c ---- */

IDEM_PRIVATE_API void idem_bridge_set_route(struct idem_bridge *bridge, struct route *route,
                                            const char *method);

/* Reads the key, unless a contract finds it later.  False: the exchange has had its last reply. */
IDEM_PRIVATE_API bool idem_bridge_read_key(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/*
 * Sets the default scope.  Returns true if the program may replace it with the user that it has identified.
 */
IDEM_PRIVATE_API bool idem_bridge_find_scope(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/* Returns Content-Length, or 0.  A NUL must follow its value. */
IDEM_PRIVATE_API uint64_t idem_bridge_announced_length(const struct idem_bridge *bridge);

/* These refuse a request for a reason that has nothing to do with keys: with 413, and with 500. */
IDEM_PRIVATE_API void idem_bridge_refuse_length(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_refuse_setup(struct idem_bridge *bridge);

/*
 * Finishes preparing the exchange, given the whole body.  On a route without a contract, the body must
 * already have gone through idem_exchange_add_body().  Returns false if the exchange has had its last reply,
 * or memory is short.
 */
IDEM_PRIVATE_API bool idem_bridge_end_body(struct idem_bridge *bridge,
                                           struct idem_bytes body) IDEM_MUST_CHECK;

/*
 * Returns false if the store was opened by another process.  The request has then been refused, or passes
 * unguarded if the settings allow that for store errors.
 */
IDEM_PRIVATE_API bool idem_bridge_check_process(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/* Tells the detectors the status of an unguarded request, if it should have had a key. */
void idem_bridge_note_keyless(struct idem_bridge *bridge, unsigned status);

/*
 * For a handler that has run unguarded, builds the RELEASE reply from its status and fields, and passes that
 * reply to respond().
 */
IDEM_PRIVATE_API void idem_bridge_release(struct idem_bridge *bridge, unsigned status,
                                          struct idem_fields fields, idem_bridge_respond *respond);

#endif
