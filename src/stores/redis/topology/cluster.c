/* Keeps the slot map of a Redis Cluster.  It is requested at the start, and whenever it may be wrong. */
#include <stdlib.h>
#include <string.h>

#include "topology.h"

/* The shortest time between two requests for the map. */
#define ASK_EVERY_MS 100

/* ---- slots ---- */

/* Computes CRC-16/XMODEM, as the Redis Cluster specification demands. */
static unsigned
compute_crc16(const char *text, size_t len)
{
	unsigned crc = 0;

	for (size_t i = 0; i < len; i++) {
		crc ^= (unsigned)(uint8_t)text[i] << 8;
		for (int bit = 0; bit < 8; bit++)
			crc = (crc & 0x8000 ? crc << 1 ^ 0x1021 : crc << 1) & 0xffff;
	}
	return crc;
}

/*
 * Hashes only the text between the first "{" and the next "}", if there is any.  A prefix may contain such a
 * hash tag.
 */
unsigned
idem_redis_compute_slot(const char *name, size_t len)
{
	const char *open = memchr(name, '{', len), *close;

	if (open != NULL) {
		close = memchr(open, '}', len - (size_t)(open - name));
		if (close != NULL && close > open + 1)
			return compute_crc16(open + 1, (size_t)(close - open - 1)) % SLOTS;
	}
	return compute_crc16(name, len) % SLOTS;
}

/* ---- nodes ---- */

/* Returns the node at that address, and opens one if there is none.  NULL: out of memory. */
static struct node *
find_or_open_node(struct topology *topology, const struct address *address)
{
	struct node *node = idem_redis_node_find(topology, address);

	if (node != NULL)
		return node;
	node = idem_redis_node_get(topology);
	if (node != NULL)
		idem_redis_node_open(node, address);
	return node;
}

static void
remove_node(struct topology *topology, struct node *node)
{
	topology->user->unmapped(node);
	for (size_t i = 0; i < SLOTS; i++)
		if (topology->cluster->slots[i] == node)
			topology->cluster->slots[i] = NULL;
	idem_redis_node_close(node);
	topology->user->replaced(node, "after a failover or a change of cluster");
}

static void
remove_unwanted_nodes(struct topology *topology)
{
	for (struct node *node = topology->nodes; node != NULL; node = node->next)
		if (node->known && !node->wanted)
			remove_node(topology, node);
}

/* Connects to the addresses in the URI: at the start, and when no known node is reachable. */
static bool
open_uri_nodes(struct topology *topology)
{
	const struct redis_uri *uri = &topology->shared->uri;

	for (size_t i = 0; i < uri->count; i++)
		if (find_or_open_node(topology, &uri->addresses[i]) == NULL)
			return false;
	return true;
}

/* ---- the name in the URI ---- */

/*
 * A cluster announces its nodes by address, so their connections never notice that the URI's name has moved
 * to another cluster.  One more connection, the seed, therefore stays with that name, and requests the map
 * whenever it connects.
 */

static void
handle_seed_reply(struct command *command, const redisReply *reply)
{
	struct seed *seed = CONTAINER_OF(command, struct seed, command);

	if (reply != NULL)
		idem_redis_cluster_offer_map(seed->link.base.user_data, reply, &seed->link);
}

static void
handle_seed_up(struct connection *connection)
{
	static const struct idem_bytes words[] = {{"CLUSTER", 7}, {"SLOTS", 5}};
	struct seed *seed = CONTAINER_OF(connection, struct seed, link.base);

	seed->command.replied = handle_seed_reply;
	if (idem_redis_send(&seed->link, &seed->command, 2, words) != IDEM_OK)
		idem_connection_fail(connection, "out of memory");
}

/*
 * Points the seed at the URI's first host name from that index on.  Returns false if the URI has only IP
 * addresses.
 */
static bool
choose_seed_name(struct seed *seed, size_t from)
{
	const struct redis_uri *uri = &seed->link.shared->uri;

	for (size_t i = 0; i < uri->count; i++) {
		seed->at = (from + i) % uri->count;
		if (!idem_redis_is_ip(uri->addresses[seed->at].host)) {
			idem_redis_link_set_address(&seed->link, &uri->addresses[seed->at]);
			return true;
		}
	}
	return false;
}

static void
handle_seed_down(struct connection *connection)
{
	struct seed *seed = CONTAINER_OF(connection, struct seed, link.base);

	if (connection->tried)
		(void)choose_seed_name(seed, seed->at + 1);
}

static const struct connection_user seed_user = {.trouble = TROUBLE_SEED,
                                                 .outage = "cannot check the URI's node",
                                                 .up = handle_seed_up,
                                                 .down = handle_seed_down};

/* Connects the seed, unless that was done before or the URI has no host name. */
static void
open_seed(struct seed *seed, struct topology *topology)
{
	if (seed->link.shared != NULL)
		return;
	idem_redis_link_init(&seed->link, topology->shared, LINK_FOR_SEED, &seed_user, topology);
	if (choose_seed_name(seed, 0))
		idem_connection_open(&seed->link.base);
}

/* ---- the map ---- */

/* Reads [ip, port, id, ...].  An empty ip stands for the host that was asked. */
static bool
read_node(const redisReply *reply, const struct address *asked, struct address *ret)
{
	*ret = *asked;
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements < 2 ||
	    reply->element[1]->type != REDIS_REPLY_INTEGER || reply->element[1]->integer <= 0 ||
	    reply->element[1]->integer > 65535)
		return false;
	ret->port = (unsigned)reply->element[1]->integer;
	if (reply->element[0]->type == REDIS_REPLY_STRING && reply->element[0]->len > 0) {
		if (reply->element[0]->len > HOST_MAX)
			return false;
		memset(ret->host, 0, sizeof ret->host);
		memcpy(ret->host, reply->element[0]->str, reply->element[0]->len);
	}
	return true;
}

/* Reads [first, last, master, replica, ...], and assigns these slots to the master. */
static bool
read_range(struct cluster *cluster, const redisReply *reply, const struct address *asked)
{
	struct address address;
	struct node *node;
	long long first, last;

	if (reply->type != REDIS_REPLY_ARRAY || reply->elements < 3 ||
	    reply->element[0]->type != REDIS_REPLY_INTEGER || reply->element[1]->type != REDIS_REPLY_INTEGER)
		return false;
	first = reply->element[0]->integer;
	last = reply->element[1]->integer;
	if (first < 0 || last >= SLOTS || first > last || !read_node(reply->element[2], asked, &address))
		return false;
	node = find_or_open_node(cluster->topology, &address);
	if (node == NULL)
		return false;
	node->wanted = true;
	for (long long slot = first; slot <= last; slot++)
		cluster->slots[slot] = node;
	return true;
}

static bool
read_map(struct cluster *cluster, const redisReply *reply, const struct address *asked)
{
	if (reply->type != REDIS_REPLY_ARRAY || reply->elements == 0)
		return false;
	for (struct node *node = cluster->topology->nodes; node != NULL; node = node->next)
		node->wanted = false;
	memset(cluster->slots, 0, sizeof cluster->slots);
	for (size_t i = 0; i < reply->elements; i++)
		if (!read_range(cluster, reply->element[i], asked))
			return false;
	remove_unwanted_nodes(cluster->topology);
	return true;
}

static void
apply_map(struct topology *topology, const redisReply *reply, const struct address *asked)
{
	struct cluster *cluster = topology->cluster;

	cluster->mapped = read_map(cluster, reply, asked);
	if (cluster->mapped) {
		open_seed(&cluster->seed, topology);
	} else {
		idem_report(&topology->shared->core.reporter, TROUBLE_SERVER,
		            "cannot read the cluster's slot map: %s",
		            reply->type == REDIS_REPLY_ERROR ? reply->str
		                                             : "check that all slots are "
		                                               "assigned");
		idem_redis_cluster_refresh(topology);
	}
	idem_redis_hints_connect(&topology->hints);
	idem_server_store_schedule_turn(&topology->shared->core);
}

static void
handle_map_reply(struct command *command, const redisReply *reply)
{
	struct cluster *cluster = CONTAINER_OF(command, struct cluster, command);

	cluster->asked = false;
	if (reply == NULL)
		idem_redis_cluster_refresh(cluster->topology);
	else
		apply_map(cluster->topology, reply, &cluster->asked_address);
}

/* Tells whether the map lists one of our nodes, as a master or as a replica. */
static bool
shares_a_node(struct topology *topology, const redisReply *map)
{
	const struct address *asked =
		&topology->cluster->asked_address; /* our map filled in empty hosts from this */
	struct address address;

	for (size_t i = 0; i < map->elements; i++)
		for (size_t j = 2; j < map->element[i]->elements; j++)
			if (read_node(map->element[i]->element[j], asked, &address) &&
			    idem_redis_node_find(topology, &address) != NULL)
				return true;
	return false;
}

/*
 * If none of our nodes is reachable, the cluster may only have moved to new addresses.  The witnesses will
 * show that.
 */
void
idem_redis_cluster_offer_map(struct topology *topology, const redisReply *reply, const struct link *seed)
{
	bool may_wait, has_node = false;

	if (reply->type != REDIS_REPLY_ARRAY || reply->elements == 0 || shares_a_node(topology, reply))
		return;
	for (struct node *node = topology->nodes; node != NULL; node = node->next)
		has_node |= idem_redis_node_pick_link(node, &may_wait) != NULL;
	if (has_node)
		idem_server_store_report_server_changed(
			&topology->shared->core, seed->base.server,
			"the cluster shares no node with the previous one: point all gateways to one "
			"cluster");
	idem_redis_hints_close(&topology->hints);
	apply_map(topology, reply, &seed->address);
}

/* Picks a link to a connected node, and rotates through the nodes. */
static struct link *
pick_next_link(struct cluster *cluster)
{
	struct node *node = cluster->topology->nodes;
	struct link *link, *first = NULL;
	bool may_wait, passed = false;

	for (; node != NULL; node = node->next) {
		link = idem_redis_node_pick_link(node, &may_wait);
		if (link != NULL && first == NULL)
			first = link;
		if (link != NULL && passed)
			return link;
		passed |= node->known &&
		          idem_redis_address_same(&node->links[0].address, &cluster->asked_address);
	}
	return first;
}

static void
request_map(struct idem_timer *timer)
{
	static const struct idem_bytes words[] = {{"CLUSTER", 7}, {"SLOTS", 5}};
	struct cluster *cluster = CONTAINER_OF(timer, struct cluster, timer);
	struct topology *topology = cluster->topology;
	struct link *link = pick_next_link(cluster);

	cluster->asked_ms = idem_server_store_read_clock_ms(&topology->shared->core);
	if (link == NULL) {
		if (!open_uri_nodes(topology))
			idem_redis_cluster_refresh(topology); /* out of memory: try again later */
		return;
	}
	cluster->command.replied = handle_map_reply;
	if (idem_redis_send(link, &cluster->command, 2, words) != IDEM_OK) {
		idem_redis_cluster_refresh(topology);
		return;
	}
	cluster->asked = true;
	cluster->asked_address = link->address;
}

void
idem_redis_cluster_refresh(struct topology *topology)
{
	struct cluster *cluster = topology->cluster;
	uint64_t now_ms = idem_server_store_read_clock_ms(&topology->shared->core);

	if (cluster->asked || cluster->timer.armed)
		return;
	idem_server_store_arm(
		&topology->shared->core, &cluster->timer,
		now_ms - cluster->asked_ms < ASK_EVERY_MS ? ASK_EVERY_MS - (now_ms - cluster->asked_ms) : 0);
}

/* ---- for calls ---- */

struct node *
idem_redis_cluster_route_key(struct topology *topology, const char *name, size_t len, bool *ret_may_wait)
{
	struct cluster *cluster = topology->cluster;
	bool may_wait;

	if (cluster->mapped)
		return cluster->slots[idem_redis_compute_slot(name, len)];
	*ret_may_wait = cluster->asked;
	for (struct node *node = topology->nodes; node != NULL; node = node->next) {
		if (idem_redis_node_pick_link(node, &may_wait) != NULL)
			may_wait = true;
		*ret_may_wait |= may_wait;
	}
	return NULL;
}

/* The error looks like "MOVED 3999 127.0.0.1:6381" or "ASK 3999 127.0.0.1:6381". */
bool
idem_redis_cluster_follow_redirect(struct topology *topology, const char *error, const struct address *from,
                                   struct node **ret_ask)
{
	bool moved = strncmp(error, "MOVED ", 6) == 0;
	struct address address;
	const char *target;
	struct node *node;
	unsigned long slot;
	char *end;

	if (!moved && strncmp(error, "ASK ", 4) != 0)
		return false;
	slot = strtoul(strchr(error, ' ') + 1, &end, 10);
	if (*end != ' ' || slot >= SLOTS)
		return false;
	target = end + 1;
	/* An empty host stands for the one that replied.  An IPv6 address may begin with a colon, too. */
	if (strrchr(target, ':') == target) {
		unsigned long port = strtoul(target + 1, &end, 10);

		if (*end != '\0' || port == 0 || port > 65535)
			return false;
		address = *from;
		address.port = (unsigned)port;
	} else if (!idem_redis_address_parse_last(&address, target)) {
		return false;
	}
	node = find_or_open_node(topology, &address);
	if (node == NULL)
		return false;
	if (moved) {
		topology->cluster->slots[slot] = node;
		idem_redis_cluster_refresh(topology);
	} else {
		*ret_ask = node;
	}
	return true;
}

void
idem_redis_cluster_handle_node_up(struct topology *topology)
{
	if (!topology->cluster->mapped)
		idem_redis_cluster_refresh(topology);
}

/* ---- opening and closing ---- */

int
idem_redis_cluster_open(struct topology *topology)
{
	struct cluster *cluster = calloc(1, sizeof *cluster);

	if (cluster == NULL)
		return IDEM_E_NOMEM;
	topology->cluster = cluster;
	cluster->topology = topology;
	cluster->timer.fire = request_map;
	return open_uri_nodes(topology) ? IDEM_OK : IDEM_E_NOMEM;
}

void
idem_redis_cluster_close(struct topology *topology)
{
	if (topology->cluster == NULL)
		return;
	idem_connection_close(&topology->cluster->seed.link.base);
	idem_server_store_disarm(&topology->shared->core, &topology->cluster->timer);
	free(topology->cluster);
	topology->cluster = NULL;
}

/* ---- iterating over the masters ---- */

static bool
is_first_slot(const struct cluster *cluster, unsigned slot)
{
	for (unsigned before = 0; before < slot; before++)
		if (cluster->slots[before] == cluster->slots[slot])
			return false;
	return true;
}

struct node *
idem_redis_cluster_find_next(struct topology *topology, unsigned slot, unsigned *ret_slot)
{
	const struct cluster *cluster = topology->cluster;

	for (; slot < SLOTS; slot++)
		if (cluster->slots[slot] != NULL && is_first_slot(cluster, slot)) {
			*ret_slot = slot;
			return cluster->slots[slot];
		}
	*ret_slot = 0;
	return NULL;
}
