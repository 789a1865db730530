/* Declarations that the channel's source files share.  Each file uses only the files listed before it. */
#ifndef IDEM_HOST_CHANNEL_PARTS_H
#define IDEM_HOST_CHANNEL_PARTS_H

#include <stdlib.h>

#include "../../base/bytes.h"
#include "../../base/container.h"
#include "../channel.h"
#include "../terms.h"

/* ---- names.c ---- */

struct name_rules {
	enum idem_language language;
	struct idem_bytes what; /* what an error message calls the name, such as "the key" */
	bool is_scope;
};

struct name {
	/* points into the message, into "joined", or to an empty string; NULL for IDEM_NAME_NONE */
	struct idem_bytes bytes;
	bool is_text;
	struct idem_writer joined; /* a list's parts; the caller frees joined.bytes in any case */
};

#define NAME_FAULT_SIZE 320

/* Reads into a zeroed name.  IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID with a sentence in why. */
int idem_channel_read_name(struct idem_bytes *in, const struct name_rules *rules, struct name *name,
                           char why[NAME_FAULT_SIZE]) IDEM_MUST_CHECK;

/* ---- routes.c ---- */

/*
 * "bytes" encodes the route: its language, a flag for jobs, and fields with the settings that are in effect.
 */
struct channel_route {
	struct idem_route base;
	struct idem_settings given; /* the settings of the program and its contract, without defaults */
	/* Reference count: one for each exchange, and one while the channel caches the route. */
	size_t users;
	size_t len;
	unsigned char bytes[];
};

/*
 * Creates a route whose "users" is 1, and whose callbacks are not set yet.  Returns IDEM_OK, IDEM_E_NOMEM, or
 * IDEM_E_INVALID after filling in *fault.
 */
int idem_channel_create_route(struct idem_driver *driver, struct idem_bytes bytes,
                              struct idem_option_fault *fault,
                              struct channel_route **ret_route) IDEM_MUST_CHECK;

/* Decrements the route's reference count, and frees the route at 0.  Accepts NULL. */
void idem_channel_drop_route(struct channel_route *route);

bool idem_channel_is_for_jobs(struct idem_bytes route);

/* ---- layers.c ---- */

struct option {
	struct idem_bytes name, value;
	uint32_t layer;
	bool counts;
};

struct layers {
	enum idem_language language;
	enum idem_use use;
	uint32_t count;
	struct option *options; /* of all layers, in order; the caller frees them in any case */
	size_t option_count;
};

/*
 * Reads the nested sets of options ("layers"), decides which options apply, and encodes those options in
 * *route.  The caller sets layers->language and layers->use.  Returns IDEM_OK, IDEM_E_NOMEM, or
 * IDEM_E_INVALID with a sentence in "why".
 */
int idem_channel_merge_layers(struct idem_bytes in, struct layers *layers, struct idem_writer *route,
                              char why[IDEM_MESSAGE_SIZE]) IDEM_MUST_CHECK;

/* ---- table.c ---- */

struct channel_exchange {
	struct idem_exchange base;
	struct idem_channel *channel;
	struct idem_writer *stand_ins; /* if "channel" is NULL, the replies are written here instead */
	struct channel_exchange *next; /* in its bucket */
	uint32_t number;

	struct name key, operation, scope, former_scope;
	struct idem_bytes label, peer;
	struct idem_field *fields;
	uint64_t arrived_ms; /* in Unix time, or 0 */

	/* For a body that arrives in pieces. */
	struct idem_writer start;
	struct idem_body *hashing; /* hashes the body once it no longer fits into "start" */

	bool is_job;
	bool has_thrown;   /* the job's function threw an error, and had not yet timed out */
	bool is_cancelled; /* the package has sent LEAVE or WITHDRAW */
	bool lacks_memory; /* the exchange is being refused for that reason */
	unsigned char head[];
};

struct channel_exchange *idem_channel_find(const struct idem_channel *channel, uint32_t number);

/* False: out of memory. */
bool idem_channel_add(struct channel_exchange *exchange) IDEM_MUST_CHECK;
void idem_channel_remove(struct channel_exchange *exchange);

/* ---- job_answers.c ---- */

/* A job's last reply, as its caller gets it. */
struct job_answer {
	enum idem_job_answer kind;
	struct idem_field fields[2]; /* "fields" and "message" are set only for an error */
	size_t field_count;
	struct idem_writer message; /* the caller frees its bytes */
};

/* "id" is the key's id as text, or empty. */
struct job_answer idem_channel_answer_job(const struct channel_exchange *exchange,
                                          const struct idem_reply *reply, const char *id);

/* ---- replies.c ---- */

void idem_channel_write_reply(struct idem_writer *out, const struct channel_exchange *exchange,
                              struct idem_reply reply);

/* The reply() callback of a route.  The reply is delivered in the next iteration of the event loop. */
void idem_channel_send_reply(struct idem_exchange *base, const struct idem_reply *reply);

/* ---- requests.c ---- */

/*
 * Returns the route that a message names.  Returns NULL if memory runs out, or if IDEM_FUNCTION_CHECK did not
 * produce the route's bytes.
 */
struct channel_route *idem_channel_read_route(struct idem_channel *channel, struct idem_bytes *in);

/* In these three functions, "in" is the payload of the message. */
void idem_channel_begin(struct idem_channel *channel, uint32_t number, struct idem_bytes in);
void idem_channel_take_piece(struct channel_exchange *exchange, struct idem_bytes in);
void idem_channel_note_keyless(struct idem_channel *channel, struct idem_bytes in);

void idem_channel_free_exchange(struct idem_exchange *base);

/* ---- responses.c ---- */

/* These handle the messages RESPOND and RESULT (channel.h).  "in" is the message's payload. */
void idem_channel_take_response(struct channel_exchange *exchange, struct idem_bytes in);
void idem_channel_take_result(struct channel_exchange *exchange, struct idem_bytes in);

/* ---- check.c ---- */

void idem_channel_check(enum idem_language language, struct idem_bytes in, struct idem_writer *out);

/* Implements IDEM_FUNCTION_PLATFORM. */
void idem_channel_check_platform(enum idem_language language, struct idem_bytes in, struct idem_writer *out);

#endif
