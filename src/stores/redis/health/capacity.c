/* Tracks how full the servers are, and whether they evict keys. */
#include <inttypes.h>
#include <stdlib.h>

#include "health.h"

/* A server's memory is assumed to grow by at most 100 MB a second. */
#define GROWTH_BYTES_PER_MS 100000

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
		return "; until then new keys are refused from " REFUSE_PERCENT " % of maxmemory on";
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

void
idem_redis_capacity_read(struct node *node, const char *info)
{
	struct capacity *capacity = &node->health->capacity;

	capacity->known = idem_redis_info_number(info, "used_memory", &capacity->used) &&
	                  idem_redis_info_number(info, "maxmemory", &capacity->limit);
	capacity->read_ms = idem_server_store_read_clock_ms(&node->shared->core);
	capacity->is_volatile = idem_redis_info_is(info, "aof_enabled", "0");
	read_policy(node, info);
	publish_policy(node);
	read_evictions(node, info);
}

static uint64_t
compute_threshold(const struct capacity *capacity)
{
	return capacity->limit / 100 * strtoul(REFUSE_PERCENT, NULL, 10);
}

bool
idem_redis_has_capacity(const struct capacity *capacity)
{
	return capacity->limit == 0 || capacity->used < compute_threshold(capacity);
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
	return capacity->used + age_ms * GROWTH_BYTES_PER_MS >= compute_threshold(capacity);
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
