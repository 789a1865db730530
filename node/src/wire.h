/*
 * The messages between JavaScript and the engine.  lib/wire.js is the other end.
 *
 * A number has 32 bits and a time 64, both little-endian.  Bytes follow their length.  Fields are bytes, with
 * a NUL after each name and each value.  A message begins with its type and the number of its exchange.
 */
#ifndef IDEM_NODE_WIRE_H
#define IDEM_NODE_WIRE_H

#include <idem/response.h>

/* From JavaScript.  The rest of each follows as bytes, so that the engine can skip it. */
enum command {
	COMMAND_BEGIN,    /* a request: see request.c */
	COMMAND_RESPOND,  /* the response of the handler, or of ask(): see record.c */
	COMMAND_RETRY,    /* ask() says that the request was not executed */
	COMMAND_WITHDRAW, /* the handler was not called, and will not be */
	COMMAND_PROGRESS, /* the handler has sent more of its stream */
	COMMAND_LEAVE,    /* the client has left, so it need not wait for another execution */
};

/* From the engine.  reply.c writes the rest. */
enum reply_type {
	REPLY_WARN,    /* the body is a sentence for operators */
	REPLY_ASK,     /* call ask() */
	REPLY_EXECUTE, /* call the handler; the body is the claim */
	REPLY_LATE,    /* send this response now, and keep waiting for the handler's */

	/* The others end their exchange. */
	REPLY_PASS,    /* call the handler, unguarded */
	REPLY_RELEASE, /* send the handler's response, with these fields added */
	REPLY_REPLACE, /* send this response */
	REPLY_FAIL,    /* there is nothing to send */
};

/* These advance *in.  Beyond its end they return zeros. */
uint32_t read_number(struct idem_bytes *in);
uint64_t read_time(struct idem_bytes *in);
struct idem_bytes read_bytes(struct idem_bytes *in);
struct idem_bytes read_until_nul(struct idem_bytes *in);

/* A growing buffer, which starts zeroed. */
struct writer {
	unsigned char *bytes;
	size_t len, capacity;
	bool failed; /* for lack of memory */
};

void write_raw(struct writer *out, const void *data, size_t len);
void write_number(struct writer *out, size_t number);
void write_bytes(struct writer *out, struct idem_bytes bytes);
void write_field(struct writer *out, struct idem_field field);

/* NULL counts as empty. */
struct idem_bytes to_bytes(const char *text);

#endif
