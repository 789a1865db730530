/*
 * Follows the names in the URI of a cluster.
 *
 * A cluster announces its nodes by address, so their connections never notice that the URI's name has moved
 * to another cluster.  One more connection therefore stays with that name, and asks for the map whenever it
 * is made anew.
 */
#include "../internal.h"

static void
answered(struct command *command, const redisReply *reply)
{
	struct seed *seed = CONTAINER_OF(command, struct seed, command);

	if (reply != NULL)
		idem_redis_cluster_offer(seed->link.base.user_data, reply, &seed->link);
}

static void
is_up(struct connection *connection)
{
	static const struct idem_bytes words[] = {{"CLUSTER", 7}, {"SLOTS", 5}};
	struct seed *seed = CONTAINER_OF(connection, struct seed, link.base);

	seed->command.replied = answered;
	if (idem_redis_send(&seed->link, &seed->command, 2, words) != IDEM_OK)
		idem_connection_fail(connection, "out of memory");
}

/* Aims at the first name from that place on.  False: the URI has only addresses. */
static bool
aim(struct seed *seed, size_t from)
{
	const struct redis_uri *uri = &seed->link.shared->uri;

	for (size_t i = 0; i < uri->count; i++) {
		seed->at = (from + i) % uri->count;
		if (!idem_redis_is_ip(uri->addresses[seed->at].host)) {
			idem_redis_link_aim(&seed->link, &uri->addresses[seed->at]);
			return true;
		}
	}
	return false;
}

static void
is_down(struct connection *connection)
{
	struct seed *seed = CONTAINER_OF(connection, struct seed, link.base);

	if (connection->tried)
		(void)aim(seed, seed->at + 1);
}

static const struct connection_user seed_user = {
	.trouble = TROUBLE_SEED, .outage = "cannot check the URI's node", .up = is_up, .down = is_down};

void
idem_redis_seed_open(struct seed *seed, struct redis_store *store)
{
	if (seed->link.shared != NULL)
		return;
	idem_redis_link_init(&seed->link, &store->shared, LINK_FOR_SEED, &seed_user, store);
	if (aim(seed, 0))
		idem_connection_open(&seed->link.base);
}
