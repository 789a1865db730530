/*
 * Implements watches: subscribes to one channel for each watched cell, on a separate connection that the
 * first watch opens.
 *
 * A SUBSCRIBE takes effect some time after it was sent.  A caller that read the cell in between may have
 * missed the end of its lock, so it gets a hint when the subscription becomes active.  After a lost
 * connection, all watches get one.
 */
#include <string.h>

#include "topology.h"

/* ---- subscriptions ---- */

static struct subscription *
find_subscription(const struct hints *hints, const struct idem_id *id)
{
	return (struct subscription *)idem_server_store_find_watchers(hints->link.base.core, id);
}

static bool
is_active(const struct hints *hints, const struct subscription *sub)
{
	return sub->number > 0 && sub->number <= hints->acknowledged;
}

static void
deliver_hint(struct hints *hints, struct subscription *sub)
{
	sub->owed = false;
	idem_server_store_wake_watchers(hints->link.base.core, &sub->watchers);
}

/* ---- the connection ---- */

static int
send_for_channel(struct hints *hints, const char *word, const struct subscription *sub)
{
	char name[NAME_MAX_LEN + 1];
	size_t len = idem_redis_cell_name(hints->link.shared->uri.prefix, &sub->watchers.id, name);
	const struct idem_bytes words[] = {{word, strlen(word)}, {name, len}};

	return idem_redis_listen(&hints->link, 2, words);
}

static void
subscribe(struct hints *hints, struct subscription *sub)
{
	if (hints->link.base.state != CONNECTION_UP)
		return; /* handle_up() will subscribe */
	if (send_for_channel(hints, "SUBSCRIBE", sub) == IDEM_OK)
		sub->number = ++hints->subscribed;
	else
		idem_connection_fail(&hints->link.base, "out of memory"); /* the next connection renews all */
}

static void
visit_subscriptions(struct hints *hints, void (*act)(struct hints *hints, struct subscription *sub))
{
	for (size_t i = 0; i < WATCHERS_BUCKETS; i++)
		for (struct watchers *watchers = hints->link.base.core->watched[i]; watchers != NULL;
		     watchers = watchers->next)
			act(hints, (struct subscription *)watchers);
}

static void
handle_up(struct connection *connection)
{
	struct hints *hints = connection->user_data;

	hints->subscribed = hints->acknowledged = 0;
	hints->refused = false;
	idem_recovered(&connection->core->reporter, TROUBLE_HINTS,
	               "notifications for waiting duplicates "
	               "work again");
	visit_subscriptions(hints, subscribe);
}

static void
mark_lost(struct hints *hints, struct subscription *sub)
{
	(void)hints;
	sub->number = 0;
	sub->owed = true;
}

static void
handle_down(struct connection *connection)
{
	struct hints *hints = connection->user_data;

	visit_subscriptions(hints, mark_lost);
	idem_redis_hints_connect(hints);
}

/*
 * Counts an acknowledged SUBSCRIBE.  They take effect in the order of sending, and this one may have been
 * cancelled since.
 */
static void
handle_acknowledgement(struct hints *hints, struct subscription *sub)
{
	if (hints->refused) {
		idem_connection_fail(&hints->link.base, "the server accepts subscriptions again after "
		                                        "rejecting some: reconnecting to renew them all");
		return;
	}
	hints->acknowledged++;
	if (sub != NULL && sub->owed && is_active(hints, sub))
		deliver_hint(hints, sub);
}

static void
handle_push(struct link *link, const redisReply *reply)
{
	struct hints *hints = link->base.user_data;
	struct subscription *sub;
	struct idem_id id;

	if (reply->type == REDIS_REPLY_ERROR) {
		hints->refused |= hints->subscribed > hints->acknowledged; /* the error names no channel */
		idem_report(
			&link->shared->core.reporter, TROUBLE_HINTS,
			"waiting duplicates get no notifications and poll once a second: %s: grant the user "
			"&%s* +subscribe +unsubscribe +ping",
			reply->str, link->shared->uri.prefix);
		return;
	}
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 3 ||
	    reply->element[0]->type != REDIS_REPLY_STRING || reply->element[1]->type != REDIS_REPLY_STRING ||
	    !idem_redis_cell_id(link->shared->uri.prefix, reply->element[1]->str, reply->element[1]->len,
	                        &id))
		return; /* an answer to PING */
	sub = find_subscription(hints, &id);
	if (strcmp(reply->element[0]->str, "subscribe") == 0)
		handle_acknowledgement(hints, sub);
	else if (strcmp(reply->element[0]->str, "message") == 0 && sub != NULL)
		deliver_hint(hints, sub);
}

static const struct connection_user hints_user = {
	.trouble = TROUBLE_HINTS,
	.outage = "waiting duplicates get no notifications and poll once a second:",
	.up = handle_up,
	.down = handle_down};

/* ---- for the store ---- */

void
idem_redis_hints_init(struct hints *hints, struct topology *topology)
{
	hints->topology = topology;
	idem_redis_link_init(&hints->link, topology->shared, LINK_FOR_HINTS, &hints_user, hints);
	hints->link.pushed = handle_push;
}

void
idem_redis_hints_close(struct hints *hints)
{
	idem_connection_close(&hints->link.base);
	visit_subscriptions(hints, mark_lost);
}

/*
 * Chooses the server to listen to, or NULL.  In a cluster any node will do, because each receives all
 * messages.
 */
static const struct address *
choose_address(struct topology *topology)
{
	bool may_wait;

	for (struct node *node = topology->nodes; node != NULL; node = node->next)
		if (node->known && (topology->shared->uri.plan != PLAN_CLUSTER ||
		                    idem_redis_node_pick_link(node, &may_wait) != NULL))
			return &node->links[0].address;
	return NULL;
}

void
idem_redis_hints_connect(struct hints *hints)
{
	const struct address *address = choose_address(hints->topology);

	if (address == NULL || hints->link.base.core->watched_count == 0)
		return;
	if (hints->link.base.state != CONNECTION_CLOSED) {
		if (idem_redis_address_same(&hints->link.address, address) ||
		    (hints->link.shared->uri.plan == PLAN_CLUSTER && hints->link.base.state == CONNECTION_UP))
			return;
		idem_redis_hints_close(hints);
	}
	idem_redis_link_open(&hints->link, address);
}

bool
idem_redis_hints_is_subscribed(struct hints *hints, const struct idem_id *id)
{
	struct subscription *sub = find_subscription(hints, id);

	return sub != NULL && is_active(hints, sub);
}

void
idem_redis_hints_promise(struct hints *hints, const struct idem_id *id, bool was_subscribed)
{
	struct subscription *sub = find_subscription(hints, id);

	if (sub == NULL || (was_subscribed && is_active(hints, sub)))
		return;
	sub->owed = true;
	/*
	 * The subscription became active after the command was sent.  Two connections have no common order,
	 * so that may have been before or after its reply.  The acknowledgement of another SUBSCRIBE comes
	 * after both.
	 */
	if (is_active(hints, sub))
		subscribe(hints, sub);
}

void
idem_redis_hints_add_watch(struct hints *hints, struct watchers *watchers, bool is_first)
{
	if (is_first)
		subscribe(hints, (struct subscription *)watchers);
	idem_redis_hints_connect(hints);
}

void
idem_redis_hints_unsubscribe(struct hints *hints, struct watchers *watchers)
{
	const struct subscription *sub = (struct subscription *)watchers;

	/* If this fails, the server only sends needless messages. */
	if (sub->number > 0)
		(void)send_for_channel(hints, "UNSUBSCRIBE", sub);
}
