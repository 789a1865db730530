/*
 * The engine's two exports, reserve() and step().  A step passes each message to its handler, and runs the
 * threads and the store's loop.
 */
#include <math.h>
#include <stdlib.h>

#include "descriptors.h"
#include "life.h"
#include "output.h"
#include "process.h"
#include "sqlite/open.h"
#include "turns.h"

#define WAIT_MAX_MS 3600e3

/* If the input buffer has grown beyond this size, it is freed at the end of step(). */
#define KEPT_BYTES (1 << 20)

static struct idem_writer input;
static double next_turn_ms = HUGE_VAL;

struct message {
	uint32_t type, number;
	struct idem_bytes rest, whole;
};

/* Returns false at the end of the input. */
static bool
read_message(struct idem_bytes *in, struct message *ret_message)
{
	struct idem_bytes start = *in;

	if (in->len == 0)
		return false;
	ret_message->type = idem_wire_read_number(in);
	ret_message->number = idem_wire_read_number(in);
	ret_message->rest = idem_wire_read_bytes(in);
	ret_message->whole = idem_bytes_take(&start, start.len - in->len);
	return true;
}

static void
read_news(struct idem_bytes in)
{
	struct message message;

	while (read_message(&in, &message))
		if (message.type >= IN_SQL_DONE)
			sqlite_hear(message.type, message.rest);
		else if (message.type >= IN_READY)
			descriptors_hear(message.type, message.number, message.rest);
}

static void
read_commands(struct idem_bytes in)
{
	struct message message;

	while (read_message(&in, &message))
		if (message.type < IN_COMPUTE)
			life_pass_to_driver(message.whole);
		else if (message.type < IN_READY)
			life_obey(message.type, message.number, message.rest);
}

static void
take_turns(void)
{
	do {
		double threads_ms = threads_take_turn();

		next_turn_ms = fmin(threads_ms, life_take_turn());
	} while (threads_want_turn());
}

void *
engine_reserve(size_t len)
{
	if (len > input.capacity) {
		free(input.bytes);
		input.bytes = malloc(len);
		input.capacity = input.bytes != NULL ? len : 0;
	}
	input.len = input.bytes != NULL ? len : 0;
	return input.bytes;
}

const struct output_head *
engine_step(void)
{
	struct idem_bytes in = {input.bytes, input.len};
	struct input_head head;

	if (in.len >= sizeof head) {
		memcpy(&head, idem_bytes_take(&in, sizeof head).data, sizeof head);
		process_set_clocks(&head);
	}
	output_begin();
	read_news(in);
	/*
	 * Run overdue timers before the host's commands.  The timers renew leases, which a command could
	 * otherwise find expired.
	 */
	if (now_ms() >= next_turn_ms)
		take_turns();
	read_commands(in);
	take_turns();
	input.len = 0;
	if (input.capacity > KEPT_BYTES) {
		free(input.bytes);
		input = (struct idem_writer){0};
	}
	return output_end((uint32_t)ceil(fmax(0, fmin(next_turn_ms - now_ms(), WAIT_MAX_MS))));
}
