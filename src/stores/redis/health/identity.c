/* Distinguishes a restart or a failover from an unrelated server that now answers at the same address. */
#include <stdio.h>

#include "health.h"

/*
 * Tells whether one server may have been a replica of the other.  A promoted replica keeps its master's
 * replication id as replid2.  Returns true if either server shows no id.
 */
static bool
may_be_related(const struct identity *a, const struct identity *b)
{
	return a->replid[0] == '\0' || b->replid[0] == '\0' || strcmp(a->replid, b->replid) == 0 ||
	       strcmp(a->replid, b->replid2) == 0 || strcmp(a->replid2, b->replid) == 0;
}

/*
 * Tells whether the server may be a promoted replica although the replication ids differ.  They differ if the
 * old master changed its id, in one of two ways:
 *  - The id changed when its first replica connected.  That replica then took over before the next health
 *    check.
 *  - The id changed at a restart, while a replica that knew only the old id took over.
 */
static bool
may_be_successor(struct node *node, const struct identity *now)
{
	const struct identity *before = &node->health->identity;
	bool was_promoted = now->replid2[strspn(now->replid2, "0")] != '\0';

	return was_promoted &&
	       (before->lacks_replicas || (before->is_unreplicated && idem_redis_has_witness(node)));
}

/*
 * Tells whether the new server process was already running when the previous one was last seen.  INFO may
 * round the uptime up by a second.
 */
static bool
ran_side_by_side(const struct node *node, const char *info)
{
	uint64_t uptime_s, gap_ms = idem_server_store_read_clock_ms(&node->shared->core) -
	                            node->health->identity.seen_ms;

	return idem_redis_info_number(info, "uptime_in_seconds", &uptime_s) && uptime_s > gap_ms / 1000 + 1;
}

static void
handle_new_run_id(struct node *node, const struct identity *now, const char *info)
{
	const struct identity *before = &node->health->identity;
	struct server_store *core = &node->shared->core;
	const char *server = node->links[0].base.server;
	bool related = may_be_related(before, now) || may_be_successor(node, now);
	char evidence[WHY_MAX];

	/* a new server process has its own count of evicted keys */
	node->health->capacity.has_evicted_count = false;
	if (!related && ran_side_by_side(node, info)) {
		(void)snprintf(
			evidence, sizeof evidence,
			"its run_id was %.8s and is now %.8s, and it was not a replica of the previous "
			"server: point all gateways to one server",
			before->run_id, now->run_id);
		idem_server_store_report_server_changed(core, server, evidence);
	} else if (!idem_redis_has_witness(node) && now->emptied) {
		idem_server_store_report_data_lost(core, server,
		                                   "it was restarted or replaced, and is empty");
	} else if (!idem_redis_has_witness(node) && before->has_keys && !related) {
		idem_report(&core->reporter, TROUBLE_UNCHECKED,
		            "%s: it was restarted or replaced; whether it kept its keys cannot be checked",
		            server);
	}
	idem_redis_witnesses_doubt(node, "after a restart or a change of server");
}

static void
read_ids(const char *info, struct identity *identity)
{
	(void)idem_redis_info_text(info, "run_id", identity->run_id);
	(void)idem_redis_info_text(info, "master_replid", identity->replid);
	(void)idem_redis_info_text(info, "master_replid2", identity->replid2);
}

bool
idem_redis_is_successor(struct node *node, const char *info)
{
	const struct identity *before = &node->health->identity;
	struct identity now = {0};

	read_ids(info, &now);
	return now.replid[0] != '\0' && before->replid[0] != '\0' &&
	       (may_be_related(before, &now) || may_be_successor(node, &now));
}

void
idem_redis_identity_read(struct node *node, const char *info, uint64_t asked_ms)
{
	const struct identity *before = &node->health->identity;
	struct identity now = {.seen_ms = asked_ms};
	char database[16];
	uint64_t replicas;

	read_ids(info, &now);
	now.is_unreplicated = idem_redis_info_is(info, "repl_backlog_active", "0");
	now.lacks_replicas = idem_redis_info_number(info, "connected_slaves", &replicas) &&
	                     replicas < node->shared->uri.wait_replicas &&
	                     (before->lacks_replicas || strcmp(now.run_id, before->run_id) != 0);
	(void)snprintf(database, sizeof database, "db%u", node->shared->uri.database);
	/*
	 * A database with one key counts as empty.  That key may be the index of doubts, which gateways
	 * create even in an empty database.
	 */
	now.has_keys = idem_redis_info_field(info, database) != NULL &&
	               !idem_redis_info_is(info, database, "keys=1,");
	now.emptied = before->has_keys && !now.has_keys && strstr(info, "# Keyspace") != NULL &&
	              !idem_redis_info_is(info, "role", "slave");
	if (before->run_id[0] != '\0' && strcmp(now.run_id, before->run_id) != 0 && now.run_id[0] != '\0')
		handle_new_run_id(node, &now, info);
	else if (strcmp(now.replid, before->replid) != 0)
		idem_redis_witnesses_doubt(node, "after a change of its replication history");
	node->health->identity = now;
}
