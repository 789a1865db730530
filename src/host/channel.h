/*
 * A message interface to the driver in src/host/, for the packages of other languages.  This file describes
 * all messages in both directions.  The file driver.h describes the stages of an exchange, which is one
 * request or job.
 *
 * A package converts its language's values, reads bodies, calls handlers and writes responses.  The rules on
 * stored data are in the driver.  A package decides only what needs its language: which errors are another
 * API's, whether a response is whole, what happens if a request meets a second guard, and whether the program
 * has several workers or runs a unit test.
 *
 * VALUES
 *
 *   number   32 bits, little-endian.  A flag or a member of an enum is a number.
 *   bytes    a length and that many bytes.  The length 0xffffffff stands for none.
 *   fields   a count of pairs, the length of each name and each value, and then all their bytes
 *   name     a scope, a key or a step: enum idem_name_form, and then what that form has
 *   message  its type, the number of its exchange, and its payload (the "rest") as bytes
 *
 * Below, a value without a type is bytes.  Values that are missing at the end count as 0 or empty.
 * The enums of other headers count from 0:
 *
 *   language  Node, Python, Go
 *   trust     not stated, verified, unverified
 *   outcome   none, executed, refused, not-executed, unknown
 *   result    none, executed, replayed, in_progress, mismatch, missing, invalid, in_doubt, released,
 *             not_kept, store_error, bypass
 *
 * OPTIONS
 *
 * IDEM_FUNCTION_CHECK turns options into a route.  They come in layers, the outermost first, such as the
 * package's defaults, the store's options and a guard's own.  The last layer of a job is that job's own.
 *
 * A layer is fields with the names and values of settings.def.  A flag is "on" or "off", a list has spaces
 * between its words, and "silence" lists codes of warnings.  An option whose real value stays in the package,
 * such as a function, has the value "on": scope, former_scope, computed_key, fingerprint, label, answers,
 * outcome and ask.
 *
 * MESSAGES TO THE DRIVER
 *
 * The package chooses any number for an exchange, and may use it again after the last reply.  If a message
 * and a reply cross, the message is ignored if it no longer fits the exchange's stage.
 *
 *   16 BEGIN     route, head as bytes, piece
 *   21 BODY      piece; one follows each piece with IDEM_PIECE_MORE
 *    0 RESPOND   the response of a handler or of ask(); an empty rest says that there is none
 *                  status       number
 *                  has_ended    flag: the handler has ended it, and nothing suggests that it was cut off
 *                  is_foreign   flag: its status comes from the error of another API
 *                  size         of all the body that was written, as a low and a high number
 *                  outcome      the word that the option outcome has chosen, or empty
 *                  phrase       of the status line, or empty
 *                  body         none if it exceeds max_response, unless a transaction has committed
 *                  fields       all that it has
 *                  earlier      fields: those that it had before the handler was called
 *                  trailers     fields
 *                  unpacked     with judges_bodies and a Content-Encoding: the body, up to max_response
 *   18 RESULT    what the work of a job has ended with, or the value that its ask() has found
 *                  has_thrown   flag
 *                  is_denied    flag: the work has said that it was not executed
 *                  is_harmless  flag: the program says that this error has had no effect
 *                  is_bytes     flag: otherwise the value is JSON, or empty
 *                  value        none if it cannot be encoded; an error has one only if it means success
 *                  names        of the error, each as bytes up to the end, preferred first; not its message
 *    1 RETRY     ask() has shown that the earlier attempt was not executed
 *    2 WITHDRAW  the handler was not called, and will not be; also for a body that has broken off
 *    3 PROGRESS  the handler has sent more of its stream, which restarts its timeout
 *    4 LEAVE     the client has left, so a duplicate stops waiting
 *    5 LINGER    the handler's stream has lost its client
 *   17 KEYLESS   route, status as a number, line, fields.  It reports a request that ran unguarded for lack
 *                of a key, and has no exchange.  The line is empty if the option label applies.
 *   19 ADMIN     method, path, query and If-Match of a request to the admin API, each as bytes that end
 *                with a NUL, and its body up to the end.  REPLACE with a status and JSON answers, or FAIL.
 *   20 STATS     It is answered likewise, with the waiters and the store's counters.
 *   23 METRICS   It is answered likewise, with a list of samples.  Each has a name, labels and a value.
 *                Its flag says that a forked process has used the store, which keeps the census going.
 *   22 CENSUS    the store's route.  It starts the census of census.h, and has no exchange.
 *
 *   route  a number, and the bytes that CHECK gave.  Requests with equal routes share their detectors.
 *   head   line          the method, a space and the target as it was sent; empty for a job
 *          key           name: what the program has computed, or NONE
 *          operation     name: the result of the option fingerprint as BYTES, a job's step, or NONE
 *          label         none for the usual one
 *          user          empty, or the logged-in user: lines of ids, a tab, and lines of other names
 *          scope         name, and its trust.  NONE if no option scope applies.
 *          former scope  likewise
 *          peer          the connection's address as text, if the route has a contract
 *          fields        of the request, with each line of a repeated one
 *          arrival       when the request reached the program, before any middleware: the Unix time in
 *                        milliseconds, as a low and a high number.  Only routes for forms need it.
 *   piece  enum idem_piece; the unpacked body, or none; with SUMMARY, that summary; and bytes of the body
 *          up to the end.  The body is as it was sent, and a job's is its input.  Only the last piece on a
 *          route with a contract needs the unpacked body: for gzip or deflate, if both sizes are up to 1 MB.
 *
 * A package unpacks with its language's library, by the rule of formats/gzip.h.  The first bytes tell gzip
 * from deflate, and gzip may have several members.  A damaged or truncated body counts as none.
 *
 * REPLIES
 *
 * All replies have the same layout.  First come the numbers attempt, outcome, status, is_repeat, enum
 * idem_job_answer and result, which is for counters.  Then come the key's id, code, reason, fields and
 * coding.  After a coding comes the id of the last event that the client has, or none.  The body is next.
 * The trailers follow as fields, and then the problem: if the body is a page with one of Idem's errors, this
 * is that error as JSON.  Both are left out if they are empty.
 *
 *   0 WARN     Log the code and the body, unless it is a repeat.  Its number may have no exchange.
 *   1 ASK      Call ask(), and send RESPOND, RESULT or RETRY.
 *   2 EXECUTE  Call the handler, and send RESPOND or RESULT.  The body is the claim for a transaction, or
 *              empty.  With a claim, the status is 0 or the lowest status that must not be committed, the
 *              reason is empty or the value of Idempotency-Rollback, and the field "schema" names the SQL
 *              schema to write to.  A request with a key has the field "request-id": the 32 hexadecimal
 *              digits of engine/work_id.h.  For any other request, the package draws random ones.
 *   3 LATE     Send this whole answer now, and still send the handler's response to the driver.
 *   4 CLOSE    Close the stream that has lost its client.
 *
 * Each of the following replies ends its exchange.  After all but PASS, a job needs only its enum
 * idem_job_answer.
 *
 *   5 PASS     Call the handler unguarded.  It has the fields of EXECUTE.
 *              With the reason "keyless", send KEYLESS later, unless the method is optional.
 *   6 RELEASE  Send the handler's response with these fields, and without its own Idempotency-Outcome and
 *              Idempotent-Replayed.
 *   7 REPLACE  Send this whole answer: its status, fields and body.  The reason is empty, or the status, a
 *              space and a phrase.  With a coding, decode the body, or else add that Content-Encoding.
 *              With a last event, cut the decoded body as IDEM_FUNCTION_EVENTS says.
 *              With is_repeat, take the body of the previous REPLACE, which came in the same delivery.
 *              So copy a job's bytes for a caller that can change them.
 *              If the reply ends a duplicate's wait, 256 is added to its outcome.
 *   8 FAIL     Send this whole answer too.  With the code "name-invalid", the program has a mistake, so
 *              give it the body as an error.
 */
#ifndef IDEM_HOST_CHANNEL_H
#define IDEM_HOST_CHANNEL_H

#include "driver.h"
#include "wire.h"

/* Message types from 32 up are free for the code that embeds a channel. */
enum {
	IDEM_MESSAGE_BEGIN = 16,
	IDEM_MESSAGE_KEYLESS,
	IDEM_MESSAGE_RESULT,
	IDEM_MESSAGE_ADMIN,
	IDEM_MESSAGE_STATS,
	IDEM_MESSAGE_BODY,
	IDEM_MESSAGE_CENSUS,
	IDEM_MESSAGE_METRICS,
};

/*
 * The forms in which a package sends a name: a scope, a key or a job's step.  An empty name counts as
 * missing, and so does a list with an empty part.  Send a missing value as an empty text.
 */
enum idem_name_form {
	IDEM_NAME_NONE,
	IDEM_NAME_TEXT,  /* UTF-8 bytes; refused if they contain a word such as "undefined" */
	IDEM_NAME_BYTES, /* bytes, which are not searched for such words */
	IDEM_NAME_LIST,  /* a count, and that many names of the form TEXT or BYTES */
};

enum idem_piece {
	IDEM_PIECE_LAST,
	IDEM_PIECE_MORE,    /* more pieces follow; the channel keeps at most 1 MB of a body */
	IDEM_PIECE_SUMMARY, /* a struct idem_body_summary, followed by the start of the body */
};

/* What the caller of a job gets. */
enum idem_job_answer {
	IDEM_ANSWER_NONE,
	IDEM_ANSWER_OWN,   /* what the job's function has returned or thrown */
	IDEM_ANSWER_JSON,  /* the reply's body is the result as JSON, or empty if there is no result */
	IDEM_ANSWER_BYTES, /* the reply's body is the result as bytes */
	IDEM_ANSWER_ERROR, /* the body is its message; the fields are "code" and perhaps "thrown" */
};

enum idem_use {
	IDEM_USE_REQUESTS,
	IDEM_USE_JOBS,
	IDEM_USE_JOBS_OF_BYTES, /* jobs whose input is not JSON */
};

/*
 * The functions that a package can call without a store.  The first argument of each is an enum
 * idem_language.
 */
enum idem_function {
	/*
	 * Takes enum idem_use, the store's URI, the count of layers, and the layers.  It writes an error
	 * message about the options.  If that message is empty, these values follow:
	 *
	 *   route     for BEGIN and KEYLESS
	 *   values    fields: every setting, with milliseconds and bytes as units, and those listed below
	 *   methods   a count; for each guarded method its name, and the flags needs_exchange and
	 *             is_optional.  Without needs_exchange, a request that lacks a key passes at once.  Send
	 *             KEYLESS for it later, unless its method is optional.
	 *   counting  a count; for each option in effect its name, and the index of its layer as a
	 *             number.  "silence" and "answers" can apply from several layers.
	 *   idle      a count; the warning option-ignored for each option of the last layer without effect
	 *   replies   four ready-made replies, for these cases: the store cannot be opened; the channel
	 *             failed before EXECUTE; it failed after EXECUTE; the body exceeds max_body
	 *
	 * The further values are:
	 *
	 *   has_contract, needs_scope  "on" or "off"
	 *   judges_bodies              likewise; see RESPOND
	 *   store                      its kind, or empty if the URI has none
	 *   store_fault                why no store may be opened, or empty
	 *   replica_fault              likewise; it applies if the program runs in several processes
	 *   transaction_fault          why the option transaction cannot work with this store, or empty
	 *   unreadable_result          the message of response-not-kept for a job's record that is no JSON
	 *
	 * max_response is the largest response body that the route can record.  The package enforces
	 * max_body.
	 */
	IDEM_FUNCTION_CHECK,

	/*
	 * Takes the flag is_scope, a description such as "the key" for error messages, and a scope or key
	 * (enum idem_name_form).  It writes an error message, which may be empty.  Then it writes the scope
	 * or key as bytes, encoded as for a request.  The admin API looks keys up by these bytes.
	 */
	IDEM_FUNCTION_NAME,

	/*
	 * Takes the flag is_bytes.  It writes the status and the fields of a job's record, for a transaction
	 * and for the admin API.  The record's body is the job's result.
	 */
	IDEM_FUNCTION_RECORD,

	/*
	 * Takes the name of a warning in warnings.def, and the two texts that its message includes: a subject
	 * and a detail.  It writes the warning's code and message.
	 */
	IDEM_FUNCTION_WARNING,

	/*
	 * Takes a report from the store.  It writes the message of the warning "store", which is empty if the
	 * report shows no fault.
	 */
	IDEM_FUNCTION_REPORT,

	/*
	 * Takes the environment variables as fields.  Except for VERCEL_ENV, it only matters whether a value
	 * is empty.  If they reveal a platform with replicas, it writes the error message for a route that
	 * has a replica_fault.  Otherwise it writes an empty message.
	 */
	IDEM_FUNCTION_PLATFORM,

	/*
	 * Takes the id of the last event that a client has, and an event stream.  It writes the number of
	 * bytes to leave out at the stream's start.
	 */
	IDEM_FUNCTION_EVENTS,
};

/*
 * "in" holds an enum idem_function, followed by that function's arguments.  An unknown function sets
 * out->failed.  Any thread may call this.
 */
void idem_channel_compute(struct idem_bytes in, struct idem_writer *out);

#define IDEM_CHANNEL_ROUTES 4096 /* the size of a channel's cache of routes */

/*
 * A channel belongs to the thread that runs driver->env->loop.  Its owner zeroes it, and sets "driver" and
 * "deliver".
 */
struct idem_channel {
	struct idem_driver *driver;

	/*
	 * Is called with the replies of one turn of the loop, and must free(3) them.  NULL bytes mean that
	 * messages were lost for lack of memory, and that the channel must be stopped.
	 */
	void (*deliver)(struct idem_channel *channel, void *bytes, size_t len);

	/* Is set by idem_operator_start(), and takes ADMIN, STATS, METRICS and CENSUS. */
	void (*operate)(struct idem_channel *channel, uint32_t type, uint32_t number, struct idem_bytes rest);

	struct channel_route *routes[IDEM_CHANNEL_ROUTES];
	struct channel_exchange **buckets; /* the exchanges, by the low bits of their numbers */
	size_t bucket_count, exchange_count;
	struct idem_writer inbox, outbox;
	size_t obeyed; /* how many bytes of the inbox have been processed */
	/*
	 * Where the body of the last IDEM_REPLY_REPLACE is in the outbox.  If the next such reply has the
	 * same large body, that body is not sent again.
	 */
	size_t last_body_at, last_body_len;
	struct idem_timer resume, overdue, flush;
	struct idem_value_memo memo;
};

/* Acts on whole messages.  It keeps no pointer to them. */
void idem_channel_receive(struct idem_channel *channel, const void *bytes, size_t len);

/* Sends the reply to a message that has no exchange.  "number" is that message's number. */
void idem_channel_reply(struct idem_channel *channel, uint32_t number, const struct idem_reply *reply);

/* Abandons all requests, and frees the channel's memory.  Then run the event loop until env->busy is 0. */
void idem_channel_stop(struct idem_channel *channel);

#endif
