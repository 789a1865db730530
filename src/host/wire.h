/* Reads and writes the values that channel.h describes. */
#ifndef IDEM_HOST_WIRE_H
#define IDEM_HOST_WIRE_H

#include "../http/rules.h"

#define IDEM_WIRE_NONE UINT32_MAX

/* These advance *in.  Beyond its end they return zeros. */
uint32_t idem_wire_read_number(struct idem_bytes *in);
struct idem_bytes idem_wire_read_bytes(struct idem_bytes *in);
struct idem_bytes idem_wire_read_text(struct idem_bytes *in); /* never returns NULL as "data" */

/* Returns the fields as an array from malloc(3), which points into the message.  NULL: out of memory. */
struct idem_field *idem_wire_read_fields(struct idem_bytes *in, struct idem_fields *ret_fields);

/* A growing buffer, which starts zeroed. */
struct idem_writer {
	unsigned char *bytes;
	size_t len, capacity;
	bool failed; /* for lack of memory */
};

void idem_wire_write_raw(struct idem_writer *out, const void *data, size_t len);
void idem_wire_write_number(struct idem_writer *out, size_t number);
void idem_wire_write_bytes(struct idem_writer *out, struct idem_bytes bytes);
void idem_wire_write_fields(struct idem_writer *out, struct idem_fields fields);

/*
 * Reserves room for a count or a length, and returns its position.  Write the items, and then pass that
 * position to idem_wire_end_list().
 */
size_t idem_wire_begin_list(struct idem_writer *out);
void idem_wire_end_list(struct idem_writer *out, size_t start, size_t count);

/* Writes the head of a message.  Write its rest, and then give the result to idem_wire_end_message(). */
size_t idem_wire_begin_message(struct idem_writer *out, uint32_t type, uint32_t number);
void idem_wire_end_message(struct idem_writer *out, size_t start);

#endif
