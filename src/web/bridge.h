/*
 * Holds a guarded request of a service in C.  The HTTP server's thread prepares the request's state, a struct
 * idem_exchange.  For each step, that thread hands the state to the driver (../host/driver.h).  The driver
 * runs on another thread, which belongs to the struct idem handle.
 */
#ifndef IDEM_WEB_BRIDGE_H
#define IDEM_WEB_BRIDGE_H

#include <semaphore.h>

#include "service.h"

struct idem_bridge {
	struct idem_service *service;
	struct idem_exchange exchange;
	bool shares_keys;  /* the route has caller=shared, so all callers have one scope */
	bool lacks_key;    /* the request has no key, so it passes unguarded */
	bool lacks_caller; /* the request got scope-missing, which is not logged yet */
	/* requests with this HTTP method rarely have a key, so a missing key causes no warning */
	bool is_usually_keyless;

	/* The next command for the driver (../host/driver.h). */
	struct job job;
	enum idem_command command;
	struct idem_recording recording;
	sem_t replied;

	enum idem_reply_type step; /* the type of the last reply that was not a warning */

	/*
	 * The warnings that are not logged yet, each ending with a NUL.  Only the thread that is currently
	 * working on the request may use them.
	 */
	char *warnings;
	size_t warnings_len;
};

/* ---- bridge.c ---- */

/* The bridge must be zeroed.  False: the system has no semaphore for it. */
IDEM_PRIVATE_API bool idem_bridge_init(struct idem_bridge *bridge,
                                       struct idem_service *service) IDEM_MUST_CHECK;

/*
 * Call these two only before the first idem_bridge_post() or idem_bridge_call(), or after the last reply.
 * idem_bridge_clear() logs the warnings too.
 */
IDEM_PRIVATE_API void idem_bridge_log_warnings(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_clear(struct idem_bridge *bridge);

/*
 * idem_bridge_post() makes the thread of the struct idem handle begin the request.  If the request has
 * already begun, that thread runs bridge->command instead.  idem_bridge_call() does the same, and then waits
 * for idem_bridge_wake().
 */
IDEM_PRIVATE_API void idem_bridge_post(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_call(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_wake(struct idem_exchange *exchange);

/*
 * A callback that gets the response to send: IDEM_REPLY_RELEASE for the handler's, or IDEM_REPLY_REPLACE for
 * Idem's.  If reply->coding is set, the response needs it as its Content-Encoding.
 */
typedef void idem_bridge_respond(struct idem_bridge *bridge, const struct idem_reply *reply);

/*
 * Handles a reply of the driver (../host/driver.h).  A warning is kept to be logged later.  Any other reply
 * sets bridge->step.  A reply with a response to send goes to respond(), with its body decoded if the client
 * needs that.
 */
IDEM_PRIVATE_API void idem_bridge_take_reply(struct idem_bridge *bridge, const struct idem_reply *reply,
                                             idem_bridge_respond *respond);

/* ---- prepare.c ---- */

IDEM_PRIVATE_API void idem_bridge_set_route(struct idem_bridge *bridge, struct route *route,
                                            const char *method);

/*
 * Reads the key.  On a route with a contract, the key is read later instead.  Returns false if the request
 * was refused, or passes unguarded.
 */
IDEM_PRIVATE_API bool idem_bridge_read_key(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/*
 * Sets the default scope.  Returns true if the program may replace it with the user that it has identified.
 */
IDEM_PRIVATE_API bool idem_bridge_find_scope(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/* Returns Content-Length, or 0.  The caller must ensure that the header's value ends with a NUL. */
IDEM_PRIVATE_API uint64_t idem_bridge_announced_length(const struct idem_bridge *bridge);

/*
 * These refuse a request for a reason that has nothing to do with keys.  The first answers 413, and the
 * second 500.
 */
IDEM_PRIVATE_API void idem_bridge_refuse_length(struct idem_bridge *bridge);
IDEM_PRIVATE_API void idem_bridge_refuse_setup(struct idem_bridge *bridge);

/*
 * Finishes preparing the exchange, given the whole body.  On a route without a contract, the body must
 * already have gone through idem_exchange_add_body().  Returns false if the request was refused or passes
 * unguarded, or memory is short.  "peer" is the client's address as text, or empty.
 */
IDEM_PRIVATE_API bool idem_bridge_end_body(struct idem_bridge *bridge, struct idem_bytes body,
                                           struct idem_bytes peer) IDEM_MUST_CHECK;

/*
 * Returns false if the store cannot be used because another process opened it, as before a fork().  This
 * function then refuses the request, or lets it pass unguarded if the settings allow that for store errors.
 */
IDEM_PRIVATE_API bool idem_bridge_check_process(struct idem_bridge *bridge) IDEM_MUST_CHECK;

/* If an unguarded request should have had a key, passes its status to the code that warns of missing keys. */
void idem_bridge_note_keyless(struct idem_bridge *bridge, unsigned status);

/*
 * For a handler that has run unguarded, builds an IDEM_REPLY_RELEASE from the status and fields of the
 * handler's response, and passes it to respond().
 */
IDEM_PRIVATE_API void idem_bridge_release(struct idem_bridge *bridge, unsigned status,
                                          struct idem_fields fields, idem_bridge_respond *respond);

#endif
