/*
 * The driver behind messages, for bindings of other languages.  It knows no language and no threads, so
 * Node's addon and its WebAssembly module share it.  A channel belongs to the thread of its driver's loop.
 *
 * wire.h describes numbers, bytes and fields.  A message from the binding is its type, the number that the
 * binding has chosen for its exchange, and the rest as bytes.  The types are those of enum idem_command, and
 * five more.  operator.h describes ADMIN and STATS.  Of the others, only these have a rest:
 *
 *   BEGIN    route, the head as bytes, is_summary, and the body or its summary up to the end
 *   KEYLESS  route, the response's status, the request's line and fields; it has no exchange
 *   RESPOND  status, is_whole, is_foreign, the outcome's word, reason, body, fields
 *   RESULT   enum idem_job_result, and the result as bytes; it stands for a job's RESPOND
 *
 *   route    a number, and the options as bytes.  Requests with the same of both share their detectors.
 *   options  a number that is 1 for a job, and fields with the names and values of settings.def
 *   head     line, key, operation, label, user, the scope and the former one, fields
 *   scope    bytes, is_text, enum idem_trust_setting
 *
 * With a contract, four more values precede the body or its summary: has_default_scope, the unpacked body,
 * the start of a summarized one, and the peer.  contract.h describes them.
 *
 * A reply is a message too.  Its rest is the attempt, outcome, status, is_repeat, enum idem_job_result, enum
 * idem_result, the key's id, code, reason, fields, coding and body.  The status of EXECUTE is 0, or the least
 * one that a transaction must not commit.  Its reason is empty, or the value of IDEM_ROLLBACK_FIELD.
 */
#ifndef IDEM_HOST_CHANNEL_H
#define IDEM_HOST_CHANNEL_H

#include "driver.h"
#include "wire.h"

enum {
	IDEM_MESSAGE_BEGIN = 16,
	IDEM_MESSAGE_KEYLESS,
	IDEM_MESSAGE_RESULT,
	IDEM_MESSAGE_ADMIN,
	IDEM_MESSAGE_STATS
};

#define IDEM_CHANNEL_ROUTES 4096 /* are remembered */

/* Its owner zeroes it, and sets the first two members. */
struct idem_channel {
	struct idem_driver *driver;

	/*
	 * Is called with the replies of one turn of the loop, and must free(3) them.  NULL bytes mean that
	 * messages were lost for lack of memory, and that the channel must be stopped.
	 */
	void (*deliver)(struct idem_channel *channel, void *bytes, size_t len);

	/* Is set by idem_operator_start(), and takes its messages. */
	void (*operate)(struct idem_channel *channel, uint32_t type, uint32_t number, struct idem_bytes rest);

	struct channel_route *routes[IDEM_CHANNEL_ROUTES];
	struct channel_exchange **exchanges; /* by their numbers */
	size_t capacity;
	struct idem_writer inbox, outbox;
	size_t obeyed; /* bytes of the inbox */
	struct idem_timer resume, overdue, flush;
};

/* What a binding can have computed without a store. */
enum idem_function {
	/*
	 * Takes options.  It writes why one is wrong and then its name, or an empty text and then the name
	 * and value of every setting, each as bytes.  A contract adds contract_sets, which lists its
	 * directives, and the flag for_events.  max_response is the most that any request of the route can
	 * keep.
	 */
	IDEM_FUNCTION_CHECK,

	/*
	 * Takes the status, has_tls, the target, and the fields of the request and of the response.  It
	 * writes the result of idem_http_make_visitor_cookie(), which may be nothing.
	 */
	IDEM_FUNCTION_VISITOR_COOKIE,
};

/* in has an enum idem_function, and then what that takes.  Any thread.  An unknown function fails out. */
void idem_channel_compute(struct idem_bytes in, struct idem_writer *out);

/* Acts on whole messages.  It keeps no pointer to them. */
void idem_channel_receive(struct idem_channel *channel, const void *bytes, size_t len);

/* Sends a reply for a number that has no exchange. */
void idem_channel_reply(struct idem_channel *channel, uint32_t number, const struct idem_reply *reply);

/* Gives up all requests, and frees what the channel has.  Run the loop until env->busy is 0 afterwards. */
void idem_channel_stop(struct idem_channel *channel);

#endif
