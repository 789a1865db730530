/* Collects the messages that step() returns to the host program. */
#include "output.h"

#include <stdlib.h>

/* If the output buffer has grown beyond this size, the next call of step() frees it. */
#define KEPT_BYTES (1 << 20)

struct idem_writer output;

void
output_post(enum output_type type, uint32_t number, struct idem_bytes rest)
{
	size_t start = idem_wire_begin_message(&output, type, number);

	idem_wire_write_raw(&output, rest.data, rest.len);
	idem_wire_end_message(&output, start);
}

void
output_begin(void)
{
	if (output.capacity > KEPT_BYTES) {
		free(output.bytes);
		output = (struct idem_writer){.failed = output.failed};
	}
	output.len = 0;
	idem_wire_write_raw(&output, &(struct output_head){0}, sizeof(struct output_head));
}

const struct output_head *
output_end(uint32_t wait_ms)
{
	const struct output_head head = {output.len - sizeof head, wait_ms};

	return output.failed ? NULL : memcpy(output.bytes, &head, sizeof head);
}
