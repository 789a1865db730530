/*
 * The servers of a store, and which one has a cell.
 *
 *   node.c      a server and its links
 *   hints.c     subscribes to the channels of watched cells
 *   sentinel.c  follows the master that Sentinels name
 *   cluster.c   keeps a cluster's slot map
 *   route.c     chooses between a single server, Sentinels and a cluster
 *
 * A function that finds no node or link sets *ret_may_wait if one is still expected: a first attempt to
 * connect, or a query, is under way.
 */
#ifndef IDEM_STORES_REDIS_TOPOLOGY_H
#define IDEM_STORES_REDIS_TOPOLOGY_H

#include "../net/net.h"

/* ---- node ---- */

struct topology;
struct health;

/* A server and the connections to it. */
struct node {
	struct topology *topology;
	struct redis_shared *shared;
	struct node *next;
	struct link links[CONNECTIONS_MAX];
	struct health *health; /* only the layers above know its contents */
	bool known;            /* the node is in use, and has an address */
	bool wanted;           /* the cluster's newest slot map lists this node */
	/* for ops/replicas.c: the last WAIT whose timeout was the full wait_ms found too few replicas */
	bool lacks_replicas;
	unsigned patient_waits; /* the number of running WAITs whose timeout is the full wait_ms */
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
	/*
	 * Another server has taken over the node's cells.  "when" is a static text that names the event, such
	 * as "after a failover".
	 */
	void (*replaced)(struct node *node, const char *when);
};

/* Returns a node without an address: a closed one, or a new one.  NULL: out of memory. */
struct node *idem_redis_node_get(struct topology *topology);
/*
 * Closes and frees all nodes.  A closed node is kept until then, because one of its links may be delivering a
 * reply.
 */
void idem_redis_nodes_free(struct topology *topology);
/* Returns the open node with that address, or NULL. */
struct node *idem_redis_node_find(struct topology *topology, const struct address *address);
/* Connects the node, unless it is open with that address already. */
void idem_redis_node_open(struct node *node, const struct address *address);
void idem_redis_node_close(struct node *node);
/* Returns the usable link with the least load, or NULL. */
struct link *idem_redis_node_pick_link(struct node *node, bool *ret_may_wait);

/* ---- hints ---- */

struct subscription {
	struct watchers watchers;
	uint64_t number; /* the sequence number of the SUBSCRIBE; 0: not sent on this connection */
	bool owed;       /* its watchers must be woken when the subscription becomes active */
};

struct hints {
	struct topology *topology;
	struct link link;
	uint64_t subscribed;   /* SUBSCRIBEs sent on this connection */
	uint64_t acknowledged; /* SUBSCRIBEs that have taken effect */
	bool refused;          /* the server has rejected a SUBSCRIBE */
};

void idem_redis_hints_init(struct hints *hints, struct topology *topology);
void idem_redis_hints_add_watch(struct hints *hints, struct watchers *watchers, bool is_first);
void idem_redis_hints_unsubscribe(struct hints *hints, struct watchers *watchers);
/* Tells whether a change of the cell would be noticed from now on. */
bool idem_redis_hints_is_subscribed(struct hints *hints, const struct idem_id *id);
/*
 * Call it when a command has found a lock.  Ensures that the cell's watchers are woken when that lock ends.
 * Pass as was_subscribed what idem_redis_hints_is_subscribed() returned before the command was sent.
 */
void idem_redis_hints_promise(struct hints *hints, const struct idem_id *id, bool was_subscribed);
/*
 * Connects hints->link to a server if any cell is watched.  Called whenever the choice of server may have
 * changed.
 */
void idem_redis_hints_connect(struct hints *hints);
/* Stops listening until the next idem_redis_hints_connect(). */
void idem_redis_hints_close(struct hints *hints);

/* ---- sentinel ---- */
struct sentinel {
	struct topology *topology;
	struct link link;
	struct command command;
	size_t at;    /* the current Sentinel, as an index into uri.addresses */
	size_t asked; /* attempts to ask a Sentinel since the last answer */
};

void idem_redis_sentinel_open(struct topology *topology);
/* Asks the next Sentinel, because the master may have changed. */
void idem_redis_sentinel_refresh(struct topology *topology);
/*
 * If the link to the current Sentinel is listening, asks that Sentinel for the master again, over a new
 * connection.
 */
void idem_redis_sentinel_reconnect(struct topology *topology);

/* ---- cluster ---- */

/* An extra connection that requests the slot map from a host name in the URI: see cluster.c. */
struct seed {
	struct link link;
	struct command command;
	size_t at; /* the index of its address in the URI */
};

#define SLOTS 16384

struct cluster {
	struct topology *topology;
	struct node *slots[SLOTS]; /* NULL: unassigned */
	struct command command;
	bool asked; /* a request for the map is under way */
	bool mapped;
	uint64_t asked_ms;
	struct address asked_address;
	struct idem_timer timer;
	struct seed seed;
};

int idem_redis_cluster_open(struct topology *topology) IDEM_MUST_CHECK;
void idem_redis_cluster_close(struct topology *topology);
struct node *idem_redis_cluster_route_key(struct topology *topology, const char *name, size_t len,
                                          bool *ret_may_wait);
/* Requests the map soon, because it may have changed. */
void idem_redis_cluster_refresh(struct topology *topology);
/*
 * Handles a reply to CLUSTER SLOTS from an address in the URI.  If the reply describes a different cluster,
 * replaces the slot map with the one in the reply.
 */
void idem_redis_cluster_offer_map(struct topology *topology, const redisReply *reply,
                                  const struct link *seed);
bool idem_redis_cluster_follow_redirect(struct topology *topology, const char *error,
                                        const struct address *from, struct node **ret_ask);
/* Requests the map if there is none yet. */
void idem_redis_cluster_handle_node_up(struct topology *topology);
unsigned idem_redis_compute_slot(const char *name, size_t len);
/* Returns the first master whose lowest slot is at least slot, or NULL.  *ret_slot is that lowest slot. */
struct node *idem_redis_cluster_find_next(struct topology *topology, unsigned slot, unsigned *ret_slot);

/* ---- route ---- */

struct topology {
	struct redis_shared *shared;
	const struct node_user *user;
	struct node *nodes;
	struct sentinel sentinel;
	struct cluster *cluster;
	struct hints hints;
};

/* Returns the node that has the key, or NULL. */
struct node *idem_redis_route_key(struct topology *topology, const char *name, size_t len,
                                  bool *ret_may_wait);
void idem_redis_route_init(struct topology *topology, struct redis_shared *shared,
                           const struct node_user *user);
int idem_redis_route_open(struct topology *topology) IDEM_MUST_CHECK;
void idem_redis_route_close(struct topology *topology);
void idem_redis_route_handle_node_up(struct topology *topology);
/* Asks the Sentinels or the cluster again.  Called when a node fails, because another may have taken over. */
void idem_redis_route_refresh(struct topology *topology);
/*
 * Follows a MOVED or ASK error of the server at from.  MOVED updates the map, and ASK sets *ret_ask to the
 * node for the next try.  Returns false for any other or malformed error.
 */
bool idem_redis_route_follow_redirect(struct topology *topology, const char *error,
                                      const struct address *from, struct node **ret_ask);

#endif
