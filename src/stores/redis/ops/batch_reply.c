/* Splits the reply to a batch (../batch_script.c) into the replies that its swaps would have got alone. */
#include <stdlib.h>

#include "../../../engine/rider.h"
#include "ops.h"

/* The values that the reply lists for each swap that did not fully succeed. */
enum { POSITION, OUTCOME, TEXT, TTL, EXCEPTION_LEN };

/*
 * Queues the swap again, along with the duplicates that were to share its reply.  Each is then sent alone,
 * because only a first try is batched.
 */
static void
retry_alone(struct swap *swap)
{
	struct swap *next;

	idem_redis_share_end(swap);
	free(swap->label);
	swap->label = NULL;
	for (; swap != NULL; swap = next) {
		next = swap->next_follower;
		swap->next_follower = NULL;
		idem_redis_swap_settle(swap, SWAP_AGAIN);
	}
}

void
idem_redis_batch_dissolve(struct batch *batch)
{
	for (size_t i = 0; i < batch->count; i++)
		retry_alone(batch->swaps[i]);
	free(batch);
}

static bool
is_serial_of(const struct batch *batch, const redisReply *reply)
{
	char serial[DECIMAL_MAX + 1];

	idem_redis_decimal(batch->serial, serial);
	return reply->type == REDIS_REPLY_STRING && strcmp(reply->str, serial) == 0;
}

/*
 * Validates the whole reply before any swap is answered, because a swap that the reply does not list counts
 * as applied.
 */
static bool
is_reply_to(const struct batch *batch, const redisReply *reply)
{
	long long previous = 0;

	if (reply->type != REDIS_REPLY_ARRAY)
		return is_serial_of(batch, reply);
	if (reply->elements == 1 || reply->elements % EXCEPTION_LEN != 1)
		return false;
	for (size_t at = 1; at < reply->elements; at += EXCEPTION_LEN) {
		const redisReply *position = reply->element[at + POSITION];

		if (position->type != REDIS_REPLY_INTEGER || position->integer <= previous ||
		    reply->element[at + OUTCOME]->type != REDIS_REPLY_INTEGER)
			return false;
		previous = position->integer;
	}
	return previous <= (long long)batch->count && is_serial_of(batch, reply->element[0]);
}

static void
answer_exception(struct swap *swap, redisReply *serial, redisReply *const *exception)
{
	redisReply *values[] = {serial, exception[OUTCOME], exception[TEXT], exception[TTL]};
	const redisReply reply = {.type = REDIS_REPLY_ARRAY, .elements = 4, .element = values};

	if (exception[OUTCOME]->integer == STEP_DECLINED)
		retry_alone(swap);
	else
		idem_redis_swap_handle_reply(&swap->command, &reply);
}

static void
answer_all(const struct batch *batch, const redisReply *reply)
{
	const redisReply *serial = reply->type == REDIS_REPLY_ARRAY ? reply->element[0] : reply;
	size_t at = 1;

	for (size_t i = 0; i < batch->count; i++) {
		struct swap *swap = batch->swaps[i];

		if (at < reply->elements && reply->element[at + POSITION]->integer == (long long)i + 1) {
			answer_exception(swap, reply->element[0], reply->element + at);
			at += EXCEPTION_LEN;
			continue;
		}
		if (batch->has_riders && swap->base.io != NULL)
			idem_io_confirm_rider(swap->base.io);
		idem_redis_swap_handle_reply(&swap->command, serial);
	}
}

/*
 * After an error, each swap is sent again alone, so that only the swaps that cause the error fail.  This is
 * safe even if the error came from a proxy after the script has run: each swap then finds the cell that it
 * has written.
 */
void
idem_redis_batch_handle_reply(struct command *command, const redisReply *reply)
{
	struct batch *batch = CONTAINER_OF(command, struct batch, command);

	if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
		idem_redis_batching_suspend(batch->link->base.user_data);
		idem_redis_batch_dissolve(batch);
		return;
	}
	if (reply != NULL && is_reply_to(batch, reply)) {
		answer_all(batch, reply);
	} else {
		for (size_t i = 0; i < batch->count; i++)
			idem_redis_swap_handle_reply(&batch->swaps[i]->command, NULL);
		if (reply != NULL)
			idem_connection_fail(&batch->link->base,
			                     "the server's replies do not match the commands");
	}
	free(batch);
}
