/* Acts on a package's messages, in their order. */
#include "parts.h"

/*
 * While AT_STORE_MAX exchanges are waiting for the store, further messages stay in the inbox, for at most
 * DELAY_MAX times the store's timeout.  Otherwise a burst would time out in the store's queue, and look like
 * an outage.
 */
#define AT_STORE_MAX 512
#define DELAY_MAX 10

static void
obey(struct channel_exchange *exchange, uint32_t type, struct idem_bytes rest, bool may_begin)
{
	exchange->is_cancelled |= type == IDEM_COMMAND_LEAVE || type == IDEM_COMMAND_WITHDRAW;
	if (type == IDEM_COMMAND_RESPOND)
		idem_channel_take_response(exchange, rest);
	else if (type <= IDEM_COMMAND_LINGER)
		idem_exchange_obey(&exchange->base, (enum idem_command)type, NULL);
	else if (type == IDEM_MESSAGE_RESULT)
		idem_channel_take_result(exchange, rest);
	else if (type == IDEM_MESSAGE_BODY && may_begin && exchange->base.stage == IDEM_STAGE_PREPARING)
		idem_channel_take_piece(exchange, rest);
}

static void
read_message(struct idem_channel *channel, bool may_begin)
{
	struct idem_bytes in = {channel->inbox.bytes + channel->obeyed, channel->inbox.len - channel->obeyed};
	uint32_t type = idem_wire_read_number(&in);
	uint32_t number = idem_wire_read_number(&in);
	struct idem_bytes rest = idem_wire_read_text(&in);
	struct channel_exchange *exchange = idem_channel_find(channel, number);
	bool is_for_operator = type == IDEM_MESSAGE_ADMIN || type == IDEM_MESSAGE_STATS ||
	                       type == IDEM_MESSAGE_METRICS || type == IDEM_MESSAGE_CENSUS;

	channel->obeyed = channel->inbox.len - in.len;
	if (type == IDEM_MESSAGE_KEYLESS)
		idem_channel_note_keyless(channel, rest);
	else if (exchange != NULL && type != IDEM_MESSAGE_CENSUS)
		obey(exchange, type, rest, may_begin);
	else if (type == IDEM_MESSAGE_BEGIN && may_begin)
		idem_channel_begin(channel, number, rest);
	else if (is_for_operator && may_begin && channel->operate != NULL)
		channel->operate(channel, type, number, rest);
}

static void
read_inbox(struct idem_channel *channel, size_t at_store_max, bool may_begin)
{
	struct idem_driver *driver = channel->driver;
	struct idem_loop *loop = driver->env->loop;

	while (channel->obeyed < channel->inbox.len && driver->at_store < at_store_max)
		read_message(channel, may_begin);
	if (channel->obeyed == channel->inbox.len) {
		driver->when_less_busy = NULL;
		loop->ops->timer_stop(loop, &channel->resume);
		loop->ops->timer_stop(loop, &channel->overdue);
		free(channel->inbox.bytes);
		channel->inbox = (struct idem_writer){.failed = channel->inbox.failed};
		channel->obeyed = 0;
	} else if (!channel->overdue.armed) {
		driver->when_less_busy = &channel->resume;
		loop->ops->timer_start(loop, &channel->overdue, DELAY_MAX * driver->env->store_timeout_ms);
	}
}

static void
read_more(struct idem_timer *timer)
{
	read_inbox(CONTAINER_OF(timer, struct idem_channel, resume), AT_STORE_MAX, true);
}

static void
read_all(struct idem_timer *timer)
{
	read_inbox(CONTAINER_OF(timer, struct idem_channel, overdue), SIZE_MAX, true);
}

void
idem_channel_receive(struct idem_channel *channel, const void *bytes, size_t len)
{
	channel->resume.fire = read_more;
	channel->overdue.fire = read_all;
	idem_wire_write_raw(&channel->inbox, bytes, len);
	if (channel->inbox.failed)
		channel->deliver(channel, NULL, 0);
	read_more(&channel->resume);
}

void
idem_channel_stop(struct idem_channel *channel)
{
	struct idem_loop *loop = channel->driver->env->loop;

	read_inbox(channel, SIZE_MAX, false);
	for (size_t i = 0; i < channel->bucket_count; i++)
		while (channel->buckets[i] != NULL)
			idem_channel_free_exchange(&channel->buckets[i]->base);
	for (size_t i = 0; i < IDEM_CHANNEL_ROUTES; i++)
		idem_channel_drop_route(channel->routes[i]);
	loop->ops->timer_stop(loop, &channel->flush);
	free(channel->buckets);
	free(channel->outbox.bytes);
	*channel = (struct idem_channel){.driver = channel->driver, .deliver = channel->deliver};
}
