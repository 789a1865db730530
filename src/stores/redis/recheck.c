/*
 * Compares the server of a new connection with that of each open one (../server/recheck.c).
 *
 * The same run_id settles it.  Another one does not, because a sharding proxy may show any of its servers,
 * and a managed one none.  Then the open connection writes a key, and the new one deletes it: if it is not
 * there, they have different data.  Both commands write, so no proxy sends them to a replica that lags.
 *
 * A cluster is asked for its map, at an address of the URI.  A Sentinel is asked again for the master.
 */
#include <inttypes.h>
#include <stdio.h>

#include "layout.h"

/* For a key that is not deleted. */
#define KEY_LIFE_MS "60000"

static void compare_next(struct recheck *recheck);

static void
finish(struct recheck *recheck)
{
	idem_connection_close(&recheck->link.base);
	idem_keeper_rechecked(recheck->link.base.keeper, NULL);
}

/* The open connection whose turn it is.  NULL: it has ended or is newer than the check. */
static struct link *
open_link(struct recheck *recheck)
{
	struct link *link = &recheck->node->links[recheck->at];

	return idem_connection_predates_recheck(&link->base) ? link : NULL;
}

/* ---- the key ---- */

static void
conclude(struct recheck *recheck, bool differs)
{
	struct redis_store *store = recheck->node->store;
	struct link *link = open_link(recheck);

	if (differs && link != NULL) {
		if (!recheck->is_successor)
			idem_keeper_found_another(&store->hub.keeper, link->base.server);
		idem_connection_move(&link->base);
		idem_connection_move(&store->hints.link.base);
	}
	recheck->at++;
	compare_next(recheck);
}

static void
deleted(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, del);

	if (reply == NULL)
		return;
	if (reply->type == REDIS_REPLY_ERROR)
		idem_connection_fail(&recheck->link.base, reply->str);
	else
		conclude(recheck, reply->type == REDIS_REPLY_INTEGER && reply->integer == 0);
}

/* If the server takes no write, as when it is full, the run_ids decide. */
static void
written(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, set);
	const struct idem_bytes words[] = {{"DEL", 3}, idem_redis_word(recheck->key)};

	recheck->awaits_set = false;
	if (recheck->link.base.state != CONNECTION_UP)
		return;
	recheck->del.replied = deleted;
	if (reply == NULL || reply->type != REDIS_REPLY_STATUS)
		conclude(recheck, reply != NULL && recheck->link.process[0] != '\0' &&
		                          recheck->node->links[recheck->at].process[0] != '\0');
	else if (idem_redis_send(&recheck->link, &recheck->del, 2, words) != IDEM_OK)
		idem_connection_fail(&recheck->link.base, "out of memory");
}

static void
write_key(struct recheck *recheck, struct link *link)
{
	int len = snprintf(recheck->key, sizeof recheck->key, "%scheck:%016" PRIx64, link->hub->uri.prefix,
	                   idem_keeper_random());
	const struct idem_bytes words[] = {
		{"SET", 3}, {recheck->key, (size_t)len}, {"1", 1}, {"PX", 2}, idem_redis_word(KEY_LIFE_MS)};

	recheck->set.replied = written;
	recheck->awaits_set = idem_redis_send(link, &recheck->set, 5, words) == IDEM_OK;
	if (!recheck->awaits_set)
		idem_connection_fail(&recheck->link.base, "out of memory");
}

static void
compare_next(struct recheck *recheck)
{
	for (; recheck->node != NULL && recheck->at < recheck->link.hub->uri.connections; recheck->at++) {
		struct link *link = open_link(recheck);

		if (link != NULL &&
		    (link->process[0] == '\0' || strcmp(link->process, recheck->link.process) != 0)) {
			write_key(recheck, link);
			return;
		}
	}
	finish(recheck);
}

/* ---- the new connection ---- */

void
idem_redis_recheck_greeted(struct link *link, const char *info)
{
	struct redis_store *store = link->base.user_data;
	struct recheck *recheck = &store->recheck;

	recheck->node = idem_redis_node_find(store, &link->address);
	recheck->at = 0;
	recheck->is_successor = recheck->node != NULL && idem_redis_is_successor(recheck->node, info);
}

static void
mapped(struct command *command, const redisReply *reply)
{
	struct recheck *recheck = CONTAINER_OF(command, struct recheck, slots);

	if (reply == NULL)
		return;
	idem_redis_cluster_offer(recheck->link.base.user_data, reply, &recheck->link);
	compare_next(recheck);
}

static void
is_up(struct connection *connection)
{
	static const struct idem_bytes words[] = {{"CLUSTER", 7}, {"SLOTS", 5}};
	struct recheck *recheck = CONTAINER_OF(connection, struct recheck, link.base);

	recheck->slots.replied = mapped;
	if (recheck->link.hub->uri.plan != PLAN_CLUSTER)
		compare_next(recheck);
	else if (idem_redis_send(&recheck->link, &recheck->slots, 2, words) != IDEM_OK)
		idem_connection_fail(connection, "out of memory");
}

static const struct connection_user recheck_user = {.trouble = TROUBLE_RECHECK, .up = is_up};

/* NULL: no connection is up, so the next one will be checked by its greeting. */
static const struct link *
any_link(struct redis_store *store)
{
	const struct link *link = NULL;
	bool hope;

	for (struct node *node = store->nodes; node != NULL && link == NULL; node = node->next)
		link = idem_redis_node_link(node, &hope);
	return link;
}

void
idem_redis_recheck(struct keeper *keeper)
{
	struct redis_store *store = (struct redis_store *)keeper;
	const struct redis_uri *uri = &store->hub.uri;
	struct recheck *recheck = &store->recheck;
	const struct link *used = any_link(store);

	idem_redis_sentinel_renew(store);
	if (used == NULL || recheck->awaits_set) {
		idem_keeper_rechecked(keeper, NULL);
		return;
	}
	if (keeper->recheck.failures > 0)
		recheck->address = (recheck->address + 1) % uri->count;
	idem_redis_link_init(&recheck->link, &store->hub, LINK_FOR_RECHECK, &recheck_user, store);
	recheck->link.skips_info =
		used->process[0] == '\0'; /* providers raise an alarm for denied commands */
	idem_redis_link_open(&recheck->link,
	                     uri->plan == PLAN_CLUSTER ? &uri->addresses[recheck->address] : &used->address);
}
