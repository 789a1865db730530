/* Tracks how full the servers are, and whether they evict keys. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "health.h"

/* A server's memory is assumed to grow by at most 100 MB a second. */
#define GROWTH_BYTES_PER_MS 100000
/*
 * A server keeps room for large responses, because it counts its buffers as used memory.  That room is this
 * many copies of each record in capacity.largest but the very largest, so that a single large response
 * refuses no key.
 */
static constexpr uint64_t RESERVED_COPIES = 24;
/*
 * It keeps no more room than this many average keys take, so that some large responses among many small ones
 * refuse no key either.  The number is high, because pins lower the average.
 */
static constexpr uint64_t RESERVED_KEYS_MAX = 400;

/*
 * Tells whether new keys are refused once the server is nearly full.  By default, a server that hides its
 * policy or its memory is trusted, because it could otherwise never be used.
 */
static bool
refuses_when_full(const struct node *node)
{
	const struct capacity *capacity = &node->health->capacity;
	enum evicting_option option = node->shared->uri.evicting;

	if (option == EVICTING_REFUSE)
		return capacity->eviction != IDEM_EVICTION_NEVER;
	return option == EVICTING_DEFAULT && capacity->eviction == IDEM_EVICTION_POSSIBLE &&
	       capacity->known && capacity->limit > 0;
}

static const char *
advise(const struct node *node)
{
	if (refuses_when_full(node))
		return "; until then new keys are refused from " REFUSE_PERCENT
		       " % of maxmemory on, or earlier if responses are large";
	if (node->shared->uri.evicting == EVICTING_WARN)
		return ", or remove evicting=warn from the URI";
	return "";
}

/* Reads and reports the eviction policy.  If new keys are refused in time, it reports only a change. */
static void
read_policy(struct node *node, const char *info)
{
	struct redis_shared *shared = node->shared;
	struct capacity *capacity = &node->health->capacity;
	const char *server = node->links[0].base.server;
	char policy[INFO_VALUE_MAX];
	enum idem_eviction eviction = IDEM_EVICTION_UNKNOWN;
	bool was_reported;

	if (idem_redis_info_text(info, "maxmemory_policy", policy))
		eviction = strcmp(policy, "noeviction") == 0 ? IDEM_EVICTION_NEVER : IDEM_EVICTION_POSSIBLE;
	was_reported = capacity->surveyed && capacity->eviction == eviction && refuses_when_full(node);
	capacity->surveyed = true;
	capacity->eviction = eviction;
	if (eviction == IDEM_EVICTION_POSSIBLE && !was_reported)
		idem_report(&shared->core.reporter, TROUBLE_POLICY,
		            "%s: its maxmemory-policy %s can evict keys before their ttl ends, and their "
		            "requests can be executed again: set it to noeviction%s",
		            server, policy, advise(node));
	if (eviction == IDEM_EVICTION_UNKNOWN && !was_reported)
		idem_report(&shared->core.reporter, TROUBLE_POLICY_HIDDEN,
		            "%s: whether it evicts keys cannot be checked, because %s", server,
		            info[0] == '\0'
		                    ? "it does not answer INFO: grant the user +info"
		                    : "INFO does not show maxmemory_policy: make sure that it is noeviction");
}

/* Tells the host the worst policy of all nodes. */
static void
publish_policy(const struct node *node)
{
	struct server_store *core = &node->shared->core;
	enum idem_eviction worst = IDEM_EVICTION_NEVER;

	for (const struct node *other = node->topology->nodes; other != NULL; other = other->next)
		if (other->known && other->health->capacity.eviction > worst)
			worst = other->health->capacity.eviction;
	idem_server_store_signal_eviction(core, worst);
	if (worst != IDEM_EVICTION_NEVER)
		return;
	idem_recovered(&core->reporter, TROUBLE_POLICY, "%s: its maxmemory-policy is noeviction",
	               node->links[0].base.server);
	idem_recovered(&core->reporter, TROUBLE_POLICY_HIDDEN, "%s: its maxmemory-policy is noeviction",
	               node->links[0].base.server);
}

static void
read_evictions(struct node *node, const char *info)
{
	struct server_store *core = &node->shared->core;
	struct capacity *capacity = &node->health->capacity;
	uint64_t total, count;

	if (!idem_redis_info_number(info, "evicted_keys", &total))
		return;
	count = total >= capacity->evicted ? total - capacity->evicted
	                                   : total; /* CONFIG RESETSTAT resets it */
	if (capacity->has_evicted_count && count > 0) {
		idem_report(&core->reporter, TROUBLE_EVICTED,
		            "%s: it has evicted %" PRIu64
		            " keys, and their requests can be executed again: raise "
		            "maxmemory, and set maxmemory-policy to noeviction",
		            node->links[0].base.server, count);
		idem_server_store_signal_condition(core, IDEM_CONDITION_KEYS_EVICTED, count);
	}
	capacity->has_evicted_count = true;
	capacity->evicted = total;
}

/* Adds up the lines such as "db0:keys=12,expires=12,avg_ttl=0". */
static uint64_t
count_keys(const char *info)
{
	static const char field[] = ":keys=";
	uint64_t count = 0;

	for (const char *at = strstr(info, field); at != nullptr; at = strstr(at + 1, field))
		count += strtoull(at + strlen(field), nullptr, 10);
	return count;
}

void
idem_redis_capacity_read(struct node *node, const char *info)
{
	struct capacity *capacity = &node->health->capacity;

	capacity->known = idem_redis_info_number(info, "used_memory", &capacity->used) &&
	                  idem_redis_info_number(info, "maxmemory", &capacity->limit);
	capacity->keys = count_keys(info);
	capacity->read_ms = idem_server_store_read_clock_ms(&node->shared->core);
	capacity->is_volatile = idem_redis_info_is(info, "aof_enabled", "0");
	read_policy(node, info);
	publish_policy(node);
	read_evictions(node, info);
}

static uint64_t
count_live_bytes(const struct record_size *record, uint64_t now_ms)
{
	return now_ms < record->until_ms ? record->bytes : 0;
}

/* Replaces the smallest of the largest records, and of equal ones the first to expire. */
void
idem_redis_capacity_note_cell(struct node *node, const struct idem_cell *cell)
{
	struct record_size *largest = node->health->capacity.largest, *least = largest;
	uint64_t now_ms;

	if (cell->state != IDEM_STORED || !refuses_when_full(node))
		return;
	now_ms = idem_server_store_read_clock_ms(&node->shared->core);
	for (size_t i = 1; i < LARGEST_RECORDS; i++) {
		uint64_t bytes = count_live_bytes(&largest[i], now_ms),
			 least_bytes = count_live_bytes(least, now_ms);

		if (bytes < least_bytes || (bytes == least_bytes && largest[i].until_ms < least->until_ms))
			least = &largest[i];
	}
	if (cell->payload.len >= count_live_bytes(least, now_ms))
		*least = (struct record_size){cell->payload.len,
		                              now_ms + idem_redis_retain_ms(cell->retain_ms)};
}

/* Returns the bytes that large responses need while they are on their way to or from the server. */
static uint64_t
compute_reserve(const struct node *node)
{
	const struct capacity *capacity = &node->health->capacity;
	uint64_t now_ms = idem_server_store_read_clock_ms(&node->shared->core), sum = 0, most = 0, reserve;

	for (size_t i = 0; i < LARGEST_RECORDS; i++) {
		uint64_t bytes = count_live_bytes(&capacity->largest[i], now_ms);

		sum += bytes;
		most = MAX(most, bytes);
	}
	reserve = (sum - most) * RESERVED_COPIES;
	if (capacity->keys == 0)
		return reserve;
	return MIN(reserve, capacity->used / capacity->keys * RESERVED_KEYS_MAX);
}

static uint64_t
compute_usual_threshold(const struct capacity *capacity)
{
	return capacity->limit / 100 * strtoul(REFUSE_PERCENT, NULL, 10);
}

/* Returns the used memory from which new keys are refused, as CHECK_ROOM computes it for the present limit.
 */
static uint64_t
compute_threshold(const struct node *node)
{
	const struct capacity *capacity = &node->health->capacity;
	uint64_t reserve = compute_reserve(node);

	return MIN(compute_usual_threshold(capacity), capacity->limit - MIN(reserve, capacity->limit / 2));
}

void
idem_redis_describe_room(const struct node *node, char text[ROOM_TEXT_MAX + 1])
{
	const struct capacity *capacity = &node->health->capacity;
	size_t len = 0;

	if (capacity->known)
		text[len++] = capacity->limit == 0 || capacity->used < compute_threshold(node) ? '1' : '0';
	text[len++] = ' ';
	idem_redis_decimal(compute_reserve(node), text + len);
}

void
idem_redis_explain_no_room(const struct node *node, char *why, size_t cap)
{
	const struct capacity *capacity = &node->health->capacity;
	uint64_t threshold = compute_threshold(node);

	if (threshold < compute_usual_threshold(capacity))
		(void)idem_say(
			why, cap, 0,
			"the server can evict, so Idem fills only %" PRIu64
			" %% of its maxmemory, to keep room "
			"for large responses: set maxmemory-policy to noeviction, raise maxmemory, or accept "
			"repeated requests with evicting=warn",
			threshold * 100 / capacity->limit);
	else
		(void)idem_say(why, cap, 0,
		               "the server uses " REFUSE_PERCENT " %% of its maxmemory and would soon "
		               "evict: raise maxmemory, or lower the ttl; if it is a cache that is always "
		               "full, use another server, or accept repeated requests with evicting=warn");
}

/*
 * The check costs the server time.  So by default it is left out while the server cannot have filled since
 * the last health check.  That check is old if the process was idle or frozen.
 */
bool
idem_redis_must_check_capacity(const struct node *node)
{
	const struct capacity *capacity = &node->health->capacity;
	uint64_t age_ms;

	if (!refuses_when_full(node))
		return false;
	if (node->shared->uri.evicting == EVICTING_REFUSE)
		return true;
	age_ms = idem_server_store_read_clock_ms(&node->shared->core) - capacity->read_ms;
	if (age_ms < SURVEY_MS)
		age_ms = SURVEY_MS;
	return capacity->used + age_ms * GROWTH_BYTES_PER_MS >= compute_threshold(node);
}

/*
 * Tells whether a is fuller than b.  A server without a limit is emptier than any with one, and two of them
 * are compared by their use.
 */
static bool
is_fuller(const struct capacity *a, const struct capacity *b)
{
	if (a->limit == 0 || b->limit == 0)
		return a->limit != b->limit ? a->limit > 0 : a->used > b->used;
	return (double)a->used / (double)a->limit > (double)b->used / (double)b->limit;
}

const struct capacity *
idem_redis_capacity_find_fullest(struct topology *topology)
{
	const struct capacity *fullest = NULL;
	bool may_wait;

	for (struct node *node = topology->nodes; node != NULL; node = node->next)
		if (node->health->capacity.known && idem_redis_node_pick_link(node, &may_wait) != NULL &&
		    (fullest == NULL || is_fuller(&node->health->capacity, fullest)))
			fullest = &node->health->capacity;
	return fullest;
}
