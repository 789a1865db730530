/* How full the servers are: each says so when it greets, and is asked again now and then. */
#include "layout.h"

#define ASK_MS 5000

void
idem_redis_room_told(struct redis_store *store, const struct node *node)
{
	for (const struct node *other = store->nodes; other != NULL; other = other->next)
		if (other->known && other->room.drops)
			return;
	idem_recovered(&store->hub.keeper.reporter, TROUBLE_POLICY, "%s: its maxmemory-policy is noeviction",
	               node->links[0].base.server);
}

static void
told(struct command *command, const redisReply *reply)
{
	struct node *node = CONTAINER_OF(command, struct node, ask_room);

	node->asked_room = false;
	node->room.known = false; /* it may refuse to say */
	if (reply == NULL || reply->type != REDIS_REPLY_STRING)
		return;
	idem_redis_greeting_room(&node->store->hub, node->links[0].base.server, reply->str, &node->room);
	idem_redis_room_told(node->store, node);
}

static void
ask(struct node *node)
{
	static const struct idem_bytes words[] = {{"INFO", 4}, {"memory", 6}};
	bool hope;
	struct link *link = idem_redis_node_link(node, &hope);

	/* Who may not ask for INFO was told so at the greeting. */
	if (link == NULL || !link->clock_known || node->asked_room)
		return;
	node->ask_room.replied = told;
	/* When memory is short, the next one may do. */
	node->asked_room = idem_redis_send(link, &node->ask_room, 2, words) == IDEM_OK;
}

static void
ask_all(struct idem_timer *timer)
{
	struct redis_store *store = CONTAINER_OF(timer, struct redis_store, ask_room);

	for (struct node *node = store->nodes; node != NULL; node = node->next)
		ask(node);
	idem_keeper_arm(&store->hub.keeper, timer, ASK_MS);
}

void
idem_redis_rooms_open(struct redis_store *store)
{
	store->ask_room.fire = ask_all;
	idem_keeper_arm(&store->hub.keeper, &store->ask_room, ASK_MS);
}

/* One without a limit is emptier than any other, and of two of them the one that uses less. */
static bool
is_fuller(const struct room *a, const struct room *b)
{
	if (a->limit == 0 || b->limit == 0)
		return a->limit != b->limit ? a->limit > 0 : a->used > b->used;
	return (double)a->used / (double)a->limit > (double)b->used / (double)b->limit;
}

const struct room *
idem_redis_fullest(struct redis_store *store)
{
	const struct room *fullest = NULL;
	bool hope;

	for (struct node *node = store->nodes; node != NULL; node = node->next)
		if (node->room.known && idem_redis_node_link(node, &hope) != NULL &&
		    (fullest == NULL || is_fuller(&node->room, fullest)))
			fullest = &node->room;
	return fullest;
}
