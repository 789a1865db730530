/* Tracks how full the servers are, and whether they evict keys. */
#include <inttypes.h>
#include <stdlib.h>

#include "health.h"

/*
 * Reads and reports the eviction policy.  With evicting=refuse the operator knows of it, so it is reported
 * only when it changes.
 */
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
	was_reported =
		shared->uri.refuses_before_eviction && capacity->surveyed && capacity->eviction == eviction;
	capacity->surveyed = true;
	capacity->eviction = eviction;
	if (eviction == IDEM_EVICTION_POSSIBLE && !was_reported)
		idem_report(&shared->core.reporter, TROUBLE_POLICY,
		            "%s: its maxmemory-policy %s can evict keys before their ttl ends, and their "
		            "requests can be executed again: set it to noeviction%s",
		            server, policy,
		            shared->uri.refuses_before_eviction
		                    ? "; until then new keys are refused from " REFUSE_PERCENT
		                      " % of maxmemory on"
		                    : ", or add evicting=refuse to the URI");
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
	idem_server_store_signal_condition(core, IDEM_CONDITION_EVICTION, worst);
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
	capacity->is_volatile = idem_redis_info_is(info, "aof_enabled", "0");
	read_policy(node, info);
	publish_policy(node);
	read_evictions(node, info);
}

bool
idem_redis_has_capacity(const struct capacity *capacity)
{
	return capacity->limit == 0 ||
	       capacity->used < capacity->limit / 100 * strtoul(REFUSE_PERCENT, NULL, 10);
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
