/* The servers of a store, and which one has a cell. */
#ifndef IDEM_STORES_REDIS_TOPOLOGY_H
#define IDEM_STORES_REDIS_TOPOLOGY_H

#include "../net/net.h"

/* ---- node ---- */

struct topology;
struct health;

/* A server, and our connections to it. */
struct node {
	struct topology *topology;
	struct redis_shared *shared;
	struct node *next;
	struct link links[CONNECTIONS_MAX];
	struct health *health;
	bool known;             /* it has an address */
	bool wanted;            /* in the cluster's newest map */
	bool lacks_replicas;    /* its last patient WAIT fell short */
	unsigned patient_waits; /* under way */
};

/* How the layers above learn what happens to a node. */
struct node_user {
	struct connection_user links;
	/* Sets node->health, which is freed with the node.  False: out of memory. */
	bool (*created)(struct node *node);
	/* The cluster's map no longer has the node, which is about to be closed. */
	void (*unmapped)(const struct node *node);
	/* The node is being closed: first each of its links, then the node itself. */
	void (*link_closed)(struct link *link);
	void (*closed)(struct node *node);
	/* Another server has its cells from now on.  when: a constant text, as in "after a failover". */
	void (*replaced)(struct node *node, const char *when);
};

/* One that has no address yet: a closed one, or a new one in the store's list.  NULL: memory is short. */
struct node *idem_redis_node_get(struct topology *topology);
/* All of them.  Until then a closed one stays, for its link may be the one whose reply is at hand. */
void idem_redis_nodes_free(struct topology *topology);
/* NULL: none has that address. */
struct node *idem_redis_node_find(struct topology *topology, const struct address *address);
/* Connects, if it is not connected to that address already. */
void idem_redis_node_open(struct node *node, const struct address *address);
void idem_redis_node_close(struct node *node);
/* The connection with the least to do.  NULL: there is none; *ret_hope: the first attempt is still under way.
 */
struct link *idem_redis_node_pick_link(struct node *node, bool *ret_may_wait);

/* ---- route ---- */

/* Where the cell is.  NULL: nobody knows; *ret_hope: that is being found out. */
struct node *idem_redis_route_key(struct topology *topology, const char *name, size_t len,
                                  bool *ret_may_wait);
void idem_redis_route_init(struct topology *topology, struct redis_shared *shared,
                           const struct node_user *user);
int idem_redis_route_open(struct topology *topology) IDEM_MUST_CHECK;
void idem_redis_route_close(struct topology *topology);
void idem_redis_route_handle_node_up(struct topology *topology);
/* A node cannot be reached, or refuses: another one may have taken over from it. */
void idem_redis_route_refresh(struct topology *topology);
/* "MOVED slot address" or "ASK slot address". False: it is neither, or makes no sense. */
bool idem_redis_route_follow_redirect(struct topology *topology, const char *error,
                                      const struct address *from, struct node **ret_ask);

/* Asks Sentinels for the master, and listens to them. */
struct sentinel {
	struct topology *topology;
	struct link link;
	struct command command;
	size_t at;    /* of the addresses that are asked */
	size_t asked; /* since the last answer */
};

struct seed {
	struct link link;
	struct command command;
	size_t at; /* of the URI's addresses */
};

#define SLOTS 16384

struct cluster {
	struct topology *topology;
	struct node *slots[SLOTS]; /* NULL: nobody has it */
	struct command command;
	bool asked; /* for the map, and the answer is to come */
	bool mapped;
	uint64_t asked_ms;
	struct address asked_address;
	struct idem_timer timer;
	struct seed seed;
};

void idem_redis_sentinel_open(struct topology *topology);
/* The master may be another one. */
void idem_redis_sentinel_refresh(struct topology *topology);
/* Asks the same address again, over a new connection. */
void idem_redis_sentinel_reconnect(struct topology *topology);

int idem_redis_cluster_open(struct topology *topology) IDEM_MUST_CHECK;
void idem_redis_cluster_close(struct topology *topology);
struct node *idem_redis_cluster_route_key(struct topology *topology, const char *name, size_t len,
                                          bool *ret_may_wait);
/* The map may be another one. */
void idem_redis_cluster_refresh(struct topology *topology);
/* The seed's answer to CLUSTER SLOTS: it replaces the map if it is of another cluster. */
void idem_redis_cluster_offer_map(struct topology *topology, const redisReply *reply,
                                  const struct link *seed);
bool idem_redis_cluster_follow_redirect(struct topology *topology, const char *error,
                                        const struct address *from, struct node **ret_ask);
/* A node's connection is there. */
void idem_redis_cluster_handle_node_up(struct topology *topology);
unsigned idem_redis_compute_slot(const char *name, size_t len);
/* The node whose first slot is that one, or the next one that is some node's first.  NULL: none follows. */
struct node *idem_redis_cluster_find_next(struct topology *topology, unsigned slot, unsigned *ret_slot);

/* ---- hints ---- */

struct subscription {
	struct watchers watchers;
	uint64_t number; /* of its SUBSCRIBE; 0: not sent on this connection */
	bool owed;       /* a hint, when it is in effect */
};

struct hints {
	struct topology *topology;
	struct link link;
	uint64_t subscribed,
		acknowledged; /* how many SUBSCRIBEs on this connection, and how many of them took effect */
	bool refused;         /* one of them */
};

void idem_redis_hints_init(struct hints *hints, struct topology *topology);
void idem_redis_hints_add_watch(struct hints *hints, struct watchers *watchers, bool is_first);
void idem_redis_hints_unsubscribe(struct hints *hints, struct watchers *watchers);
/* Would a change of the cell be told, if it came now? */
bool idem_redis_hints_is_subscribed(struct hints *hints, const struct idem_id *id);
/* Somebody was told that the cell is locked: its end must be hinted.  heard: what idem_redis_hints_hears()
 * said before the question was sent. */
void idem_redis_hints_promise(struct hints *hints, const struct idem_id *id, bool was_subscribed);
/* Where to listen may have changed. */
void idem_redis_hints_connect(struct hints *hints);
/* Stops listening until the next move. */
void idem_redis_hints_close(struct hints *hints);

/* ---- all of it ---- */

struct topology {
	struct redis_shared *shared;
	const struct node_user *user;
	struct node *nodes;
	struct sentinel sentinel;
	struct cluster *cluster;
	struct hints hints;
};

#endif
