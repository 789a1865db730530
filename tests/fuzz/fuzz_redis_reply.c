/*
 * Redis' replies to a swap, a batch and a scan.  Input: replies.  Each ends its swap exactly once, and only
 * the script's answer with the swap's own serial applies it.
 */
#include "redis.h"

static unsigned ends;
static char message[4096];

/* What the store does about a reply is not the subject. */
#define idem_redis_swap_finish(swap, status) ((void)(swap), (void)(status), (void)ends++)
#define idem_redis_swap_settle(swap, end) ((void)(swap), (void)ends++)
#define idem_redis_share_end(swap) (void)(swap)
#define idem_redis_route_follow_redirect(topology, error, from, ret_ask) false
#define idem_redis_route_refresh(topology) (void)(topology)
#define idem_redis_hints_promise(hints, id, heard) (void)(hints)
#define idem_redis_witness_add(node, call) (void)(node)
#define idem_redis_witness_remove(node, tag) (void)(node)
#define idem_server_store_keep_payload(call, data, len) (require_readable(data, len), IDEM_OK)
#define idem_server_store_read_clock_ms(core) 1
#define idem_connection_fail(connection, why) (void)(connection)
#define idem_report(reporter, kind, ...) ((void)(kind), (void)!snprintf(message, sizeof message, __VA_ARGS__))
#define idem_recovered(reporter, kind, text) (void)(kind)
#define idem_redis_batching_suspend(node) (void)(node)
#define idem_redis_explain_no_room(node, why, cap) (void)snprintf(why, cap, "no room")
#include "stores/redis/ops/batch_reply.c" /* NOLINT(bugprone-suspicious-include) */
#include "stores/redis/ops/reply.c"       /* NOLINT(bugprone-suspicious-include) */
#include "stores/redis/ops/scan.c"        /* NOLINT(bugprone-suspicious-include) */

static void
take_for_swap(const redisReply *reply, struct redis_store *store)
{
	static struct link link;
	struct idem_io io = {0}, duplicate = {0};
	struct swap swap = {.base = {.io = &io, .core = &store->shared.core, .until_ms = 1},
	                    .store = store,
	                    .sent_on = &link,
	                    .serial = 7};
	struct swap follower = swap;
	const redisReply *serial = reply->elements > 0 ? reply->element[0] : reply;

	follower.base.io = &duplicate;
	follower.follows = true;
	swap.next_follower = &follower;
	ends = 0;
	idem_redis_swap_handle_reply(&swap.command, reply);
	require(ends == 2 && !duplicate.applied);
	require(!io.applied || (io.seen.state == IDEM_ABSENT && serial->str[0] == '7' &&
	                        (serial == reply || reply->element[1]->integer == STEP_APPLIED)));
}

static void
take_for_batch(const redisReply *reply, struct redis_store *store)
{
	static struct link link;
	struct idem_offer offers[3] = {0};
	struct swap swaps[3];
	struct batch *batch = malloc(sizeof *batch);
	const redisReply *serial = reply->elements > 0 ? reply->element[0] : reply;

	require(batch != NULL);
	*batch = (struct batch){.link = &link, .serial = 7, .has_riders = true, .count = 3};
	for (size_t i = 0; i < 3; i++) {
		swaps[i] = (struct swap){.base = {.io = &offers[i].io, .core = &store->shared.core},
		                         .store = store,
		                         .sent_on = &link,
		                         .serial = 7};
		batch->swaps[i] = &swaps[i];
	}
	ends = 0;
	idem_redis_batch_handle_reply(&batch->command, reply);
	require(ends == 3);
	for (size_t i = 0; i < 3; i++)
		require(offers[i].io.applied ? serial->str[0] == '7' : !offers[i].is_confirmed);
}

static void
take_for_scan(const redisReply *reply, struct redis_store *store)
{
	static const redisReply ttl = {.type = REDIS_REPLY_INTEGER, .integer = 1};
	static struct idem_scan scan;
	struct page page = {.base.scan = &scan, .store = store, .owed = 1, .first.page = &page};
	struct idem_cell cell;

	if (take_names(&page, reply) == IDEM_OK)
		require(page.count <= reply->element[1]->elements);
	free(page.lookups);
	handle_range_reply(&page.first.range, reply);
	if (read_plain_lookup(&page.first, &ttl, &cell))
		require(HEAD_LEN + cell.payload.len == (size_t)reply->len &&
		        cell.payload.len <= IDEM_SCAN_PAYLOAD);
}

static void
take(const redisReply *reply, void *store)
{
	take_for_swap(reply, store);
	take_for_batch(reply, store);
	take_for_scan(reply, store);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct redis_store store = {.shared.uri.prefix = "idem:"};

	each_reply(data, size, take, &store);
	return 0;
}
