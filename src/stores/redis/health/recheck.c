/*
 * Checks that a new connection reaches the same server as each open one (../../server/recheck.c).
 *
 * The same run_id proves that both reach one server.  A different run_id proves nothing, because a sharding
 * proxy may show the run_id of any of its servers, and a managed server may show none.  Unless the run_ids
 * match, the open connection writes a test key, and the new one deletes it.  If the key is not there, the
 * servers have different data.  Both commands are writes, so no proxy sends them to a lagging replica.  If
 * the open connection cannot write and a run_id is missing, the new connection writes the key, and the open
 * one deletes it.
 *
 * A promoted replica is reported only if its old master still takes writes.
 *
 * In a cluster, the check also requests the slot map, at an address of the URI.  With Sentinels, it asks
 * again for the master.
 */
#include <inttypes.h>
#include <stdio.h>

#include "health.h"

/* The test key expires after this time if it is not deleted. */
#define KEY_LIFE_MS "60000"

static void compare_next(struct recheck *recheck);

static void
finish(struct recheck *recheck)
{
	idem_connection_close(&recheck->link.base);
	idem_server_store_finish_recheck(recheck->link.base.core, NULL);
}

/*
 * Returns the open connection that is being compared with the new one, or NULL if it has ended or was opened
 * after the recheck began.
 */
static struct link *
get_compared_link(struct recheck *recheck)
{
	struct link *link = &recheck->node->links[recheck->at];

	return idem_connection_predates_recheck(&link->base) ? link : NULL;
}

/* ---- the key ---- */

enum finding { FOUND_NOTHING, FOUND_FAILOVER, FOUND_ANOTHER };

static void
conclude(struct recheck *recheck, enum finding finding)
{
	struct topology *topology = recheck->link.base.user_data;
	struct link *link = get_compared_link(recheck);

	if (finding != FOUND_NOTHING && link != NULL) {
		if (finding == FOUND_ANOTHER)
			idem_server_store_report_other_server(&topology->shared->core, link->base.server,
			                                      recheck->is_successor);
		idem_connection_move(&link->base);
		idem_connection_move(&topology->hints.link.base);
	}
	recheck->at++;
	compare_next(recheck);
}

/* Sends SET for the test key if command is &recheck->set, and otherwise DEL. */
static void
send_command(struct recheck *recheck, struct command *command, struct link *link)
{
	const struct idem_bytes key = idem_redis_make_word(recheck->key);
	const struct idem_bytes set[] = {
		{"SET", 3}, key, {"1", 1}, {"PX", 2}, idem_redis_make_word(KEY_LIFE_MS)};
	const struct idem_bytes del[] = {{"DEL", 3}, key};
	bool is_set = command == &recheck->set;

	if (idem_redis_send(link, command, is_set ? 5 : 2, is_set ? set : del) == IDEM_OK)
		recheck->awaits_reply = true;
	else
		idem_connection_fail(&recheck->link.base, "out of memory");
}

/*
 * Notes that the reply to the test key's SET or DEL has come.  Returns false if the caller must ignore the
 * reply, because the new or the old connection has ended.
 */
static bool
accept_reply(struct recheck *recheck, const redisReply *reply, bool on_new_link)
{
	recheck->awaits_reply = false;
	if (recheck->link.base.state != CONNECTION_UP)
		return false;
	if (reply == NULL && !on_new_link)
		conclude(recheck, FOUND_NOTHING);
	return reply != NULL;
}

static void
handle_del_reply(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, del);

	if (!accept_reply(recheck, reply, !recheck->is_reversed))
		return;
	if (reply->type != REDIS_REPLY_ERROR)
		conclude(recheck, reply->type == REDIS_REPLY_INTEGER && reply->integer == 0 ? FOUND_ANOTHER
		                                                                            : FOUND_NOTHING);
	/* a failover: the old connection has refused both SET and DEL, but the new connection can write */
	else if (recheck->is_reversed)
		conclude(recheck, FOUND_FAILOVER);
	else
		idem_connection_fail(&recheck->link.base, reply->str);
}

/*
 * If one connection has set the test key, the other connection now deletes it.  If the old connection has
 * refused the SET, the two may swap roles.  The DEL then shows why the SET was refused: a full server accepts
 * a DEL, but a replica does not.
 */
static void
handle_set_reply(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, set);
	struct link *link;

	if (!accept_reply(recheck, reply, recheck->is_reversed))
		return;
	link = get_compared_link(recheck);
	if (link == NULL) {
		conclude(recheck, FOUND_NOTHING);
	} else if (reply->type != REDIS_REPLY_ERROR) {
		send_command(recheck, &recheck->del, recheck->is_reversed ? link : &recheck->link);
	} else if (recheck->is_reversed) {
		idem_connection_fail(&recheck->link.base, reply->str);
	} else if (recheck->link.run_id[0] != '\0' && link->run_id[0] != '\0') {
		conclude(recheck, recheck->is_successor ? FOUND_FAILOVER : FOUND_ANOTHER);
	} else {
		recheck->is_reversed = true;
		send_command(recheck, &recheck->set, &recheck->link);
	}
}

static void
write_key(struct recheck *recheck, struct link *link)
{
	(void)snprintf(recheck->key, sizeof recheck->key, "%scheck:%016" PRIx64, link->shared->uri.prefix,
	               idem_server_store_get_random());
	recheck->is_reversed = false;
	recheck->set.replied = handle_set_reply;
	recheck->del.replied = handle_del_reply;
	send_command(recheck, &recheck->set, link);
}

static void
compare_next(struct recheck *recheck)
{
	for (; recheck->node != NULL && recheck->at < recheck->link.shared->uri.connections; recheck->at++) {
		struct link *link = get_compared_link(recheck);

		if (link != NULL &&
		    (link->run_id[0] == '\0' || strcmp(link->run_id, recheck->link.run_id) != 0)) {
			write_key(recheck, link);
			return;
		}
	}
	finish(recheck);
}

/* ---- the new connection ---- */

void
idem_redis_recheck_read_info(struct link *link, const char *info)
{
	struct topology *topology = link->base.user_data;
	struct recheck *recheck = CONTAINER_OF(link, struct recheck, link);

	recheck->node = idem_redis_node_find(topology, &link->address);
	recheck->at = 0;
	recheck->is_successor = recheck->node != NULL && idem_redis_is_successor(recheck->node, info);
}

static void
handle_map_reply(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, slots);

	if (reply == NULL)
		return;
	idem_redis_cluster_offer_map(recheck->link.base.user_data, reply, &recheck->link);
	compare_next(recheck);
}

static void
handle_up(struct connection *connection)
{
	static const struct idem_bytes words[] = {{"CLUSTER", 7}, {"SLOTS", 5}};
	struct recheck *recheck = CONTAINER_OF(connection, struct recheck, link.base);

	recheck->slots.replied = handle_map_reply;
	if (recheck->link.shared->uri.plan != PLAN_CLUSTER)
		compare_next(recheck);
	else if (idem_redis_send(&recheck->link, &recheck->slots, 2, words) != IDEM_OK)
		idem_connection_fail(connection, "out of memory");
}

static const struct connection_user recheck_user = {.trouble = TROUBLE_RECHECK, .up = handle_up};

/*
 * Returns a connection that is up, or NULL.  If none is up, no recheck is needed, because the next connection
 * checks its server anyway.
 */
static const struct link *
find_any_link(struct topology *topology)
{
	const struct link *link = NULL;
	bool may_wait;

	for (struct node *node = topology->nodes; node != NULL && link == NULL; node = node->next)
		link = idem_redis_node_pick_link(node, &may_wait);
	return link;
}

void
idem_redis_recheck_start(struct recheck *recheck, struct topology *topology)
{
	struct server_store *core = &topology->shared->core;
	const struct redis_uri *uri = &topology->shared->uri;
	const struct link *used = find_any_link(topology);

	idem_redis_sentinel_reconnect(topology);
	if (used == NULL || recheck->awaits_reply) {
		idem_server_store_finish_recheck(core, NULL);
		return;
	}
	if (core->recheck.failures > 0)
		recheck->address = (recheck->address + 1) % uri->count;
	idem_redis_link_init(&recheck->link, topology->shared, LINK_FOR_RECHECK, &recheck_user, topology);
	/* Skip INFO if it seems to be denied: hosting providers raise an alarm for denied commands. */
	recheck->link.skips_info = used->run_id[0] == '\0';
	idem_redis_link_open(&recheck->link,
	                     uri->plan == PLAN_CLUSTER ? &uri->addresses[recheck->address] : &used->address);
}
