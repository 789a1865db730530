/*
 * A hash table that finds a channel's exchanges by their numbers.  Its size depends on how many exchanges
 * there are, not on how large the numbers are.
 */
#include "parts.h"

#define BUCKETS_MIN 64 /* a power of two */

static struct channel_exchange **
find_bucket(const struct idem_channel *channel, uint32_t number)
{
	return &channel->buckets[number & (channel->bucket_count - 1)];
}

struct channel_exchange *
idem_channel_find(const struct idem_channel *channel, uint32_t number)
{
	struct channel_exchange *exchange = channel->bucket_count > 0 ? *find_bucket(channel, number) : NULL;

	while (exchange != NULL && exchange->number != number)
		exchange = exchange->next;
	return exchange;
}

static void
insert(struct channel_exchange *exchange)
{
	struct channel_exchange **bucket = find_bucket(exchange->channel, exchange->number);

	exchange->next = *bucket;
	*bucket = exchange;
}

static bool
grow(struct idem_channel *channel)
{
	size_t old_count = channel->bucket_count, count = old_count > 0 ? 2 * old_count : BUCKETS_MIN;
	struct channel_exchange **old = channel->buckets,
				**buckets = calloc(count, sizeof(struct channel_exchange *));

	if (buckets == NULL)
		return false;
	channel->buckets = buckets;
	channel->bucket_count = count;
	for (size_t i = 0; i < old_count; i++) {
		for (struct channel_exchange *exchange = old[i], *next; exchange != NULL; exchange = next) {
			next = exchange->next;
			insert(exchange);
		}
	}
	free(old);
	return true;
}

bool
idem_channel_add(struct channel_exchange *exchange)
{
	struct idem_channel *channel = exchange->channel;

	if (channel->exchange_count == channel->bucket_count && !grow(channel))
		return false;
	channel->exchange_count++;
	insert(exchange);
	return true;
}

void
idem_channel_remove(struct channel_exchange *exchange)
{
	struct channel_exchange **link = find_bucket(exchange->channel, exchange->number);

	while (*link != exchange)
		link = &(*link)->next;
	*link = exchange->next;
	exchange->channel->exchange_count--;
}
