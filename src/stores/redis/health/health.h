/*
 * Checks that the servers can be used, and that they keep their data.
 *
 *   capacity.c  how full they are, and whether they evict keys
 *   witness.c   whether they still have their data
 *   identity.c  whether they are still the same servers
 *   survey.c    runs these three checks every few seconds
 *   recheck.c   whether a new connection reaches the same server
 *   probe.c     whether a server can record responses
 *   batching.c  whether a connection may send batches
 *   greeting.c  checks each new connection
 */
#ifndef IDEM_STORES_REDIS_HEALTH_H
#define IDEM_STORES_REDIS_HEALTH_H

#include "../topology/topology.h"

/* What INFO last said of a server's memory. */
struct capacity {
	bool surveyed; /* the member "eviction" is valid */
	enum idem_eviction eviction;
	bool known;             /* used and limit are set */
	uint64_t used, limit;   /* in bytes; limit 0: it has none */
	bool has_evicted_count; /* evicted is set */
	uint64_t evicted;
	bool is_volatile; /* it has no append-only file */
};

/* What INFO last said of a server's identity.  A text that it did not show is empty. */
struct identity {
	char run_id[INFO_VALUE_MAX];
	char replid[INFO_VALUE_MAX], replid2[INFO_VALUE_MAX];
	uint64_t seen_ms;
	bool is_unreplicated; /* it keeps no backlog for replicas */
	/* this server process was never seen with as many replicas as wait_replicas demands */
	bool lacks_replicas;
	bool has_keys, emptied; /* its database has keys; it became empty since the previous INFO */
};

#define WITNESSES 4

/* A response that a server has recorded. */
struct witness {
	struct command command;
	struct node *node;
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* it must exist until then; afterwards the entry is free */
	const char *doubt; /* NULL, or the event that may have lost this record, such as "after a flush" */
	bool gone;         /* it is missing, and the cause is not known yet */
	bool asked, asked_in_doubt;
};

/* What the checks know of one node. */
struct health {
	struct node *node;
	struct capacity capacity;
	struct identity identity;
	struct witness witnesses[WITNESSES];
	struct command info, stats;
	unsigned pending;      /* how many of these two await a reply */
	unsigned without_info; /* surveys until INFO is tried again */
	bool has_flushes;
	uint64_t flushes;
};

/* ---- greeting, probe ---- */

/*
 * These send their commands: IDEM_OK, or IDEM_E_NOMEM.  The replies set link->clock_ms, and bring the link up
 * or fail it.
 */
int idem_redis_greet(struct link *link) IDEM_MUST_CHECK;
int idem_redis_probe(struct link *link) IDEM_MUST_CHECK;

/* ---- batching ---- */

/*
 * The number of samples per check.  A check overlooks a shard with half of the keys once in 2^64 times, and a
 * shard with a tenth of the keys once in 850 times.
 */
#define SHARD_SAMPLES 64

/* Makes up a cell's name from a number. */
void idem_redis_sample_name(const char *prefix, uint64_t number, char name[NAME_MAX_LEN + 1]);
/* Tells whether the server is known to load its append-only file without checking permissions. */
bool idem_redis_loads_all_transactions(const char *info);
/* Returns why the URI or the server's INFO rules batches out, or NULL if that depends on the samples. */
const char *idem_redis_batching_find_obstacle(const struct redis_uri *uri, const char *info);
/* Starts over for a new connection, with the INFO of its greeting. */
void idem_redis_batching_reset(struct link *link, const char *info);
/* Tells whether a swap that suits a batch may join one.  It also sends what a check needs next. */
bool idem_redis_batching_admit(struct link *link);
/* Stops batches on all links of the node.  Each link resumes them when it has passed another check. */
void idem_redis_batching_suspend(struct node *node);

/* ---- survey, identity ---- */

struct survey {
	struct topology *topology;
	struct idem_timer timer;
	bool rests; /* it sends no INFO, so what it knows of the servers is out of date */
	unsigned idle_turns;
};

/* Starts the periodic surveys. */
void idem_redis_survey_open(struct survey *survey, struct topology *topology);
/* Surveys at once if the store was idle, and is in use again. */
void idem_redis_survey_resume(struct survey *survey);
/* Allocates node->health.  False: out of memory. */
bool idem_redis_survey_add_node(struct node *node);
/* Forgets what no longer holds after the node was closed. */
void idem_redis_survey_reset_node(struct node *node);
/*
 * Call it when a node's link comes up.  Checks the possibly lost witnesses of all nodes.  Also reads this
 * node's count of flushes if that is unknown.
 */
void idem_redis_survey_handle_node_up(struct node *node, struct link *link);
/* These read the answer to an INFO that was sent at asked_ms.  info is empty if it was refused. */
void idem_redis_survey_read(struct node *node, const char *info, uint64_t asked_ms);
void idem_redis_identity_read(struct node *node, const char *info, uint64_t asked_ms);
/* Tells whether info shows a server that has taken over the node's data, as a promoted replica has. */
bool idem_redis_is_successor(struct node *node, const char *info);

/* ---- witness ---- */

/* Makes the cell of a successful call a witness, if it is suitable and an entry is free. */
void idem_redis_witness_add(struct node *node, const struct call *call);
/* Drops the witness with this tag, because a swap has replaced its cell. */
void idem_redis_witness_remove(struct node *node, const struct idem_tag *tag);
bool idem_redis_has_witness(const struct node *node);
/*
 * Marks the node's witnesses as possibly lost, after an event that can lose data.  "when" is a static text
 * that names the event, such as "after a flush".
 */
void idem_redis_witnesses_doubt(struct node *node, const char *when);
/* Keeps only the last valid witness and those that may have been lost, and drops the others. */
void idem_redis_witnesses_keep_last(struct node *node);
/* Tells whether a witness is missing for an unknown cause. */
bool idem_redis_misses_witness(const struct node *node);
/* Checks all witnesses, or only those in doubt. */
void idem_redis_witnesses_check(struct node *node, bool all);
/*
 * Ends a health check, and drops the missing witnesses.  If sees_flushes is set, a flush would have been
 * noticed, so they count as deleted on purpose.  Otherwise, reports lost data if all witnesses except the
 * latest are missing at once.
 */
void idem_redis_witnesses_conclude(struct node *node, bool sees_flushes);

/* ---- capacity ---- */

void idem_redis_capacity_read(struct node *node, const char *info);
/*
 * Tells whether the last survey found capacity for new keys, for evicting=refuse.  capacity->known must be
 * set.
 */
bool idem_redis_has_capacity(const struct capacity *capacity);
/* Returns the capacity of the fullest connected server, or NULL if none is known. */
const struct capacity *idem_redis_capacity_find_fullest(struct topology *topology);

/* ---- recheck ---- */

struct recheck {
	struct link link;
	struct command slots, set, del;
	size_t address;    /* in a cluster: the index of the URI's address to connect to */
	struct node *node; /* the node that has the link's address, or NULL */
	size_t at;         /* the node's link that is being compared */
	bool is_successor; /* as the greeting found */
	bool is_reversed;  /* the new connection writes the key, and the open one deletes it */
	/*
	 * A SET or DEL is pending.  If it was sent on an old connection, its reply may come after the recheck
	 * has ended.
	 */
	bool awaits_reply;
	char key[NAME_MAX_LEN + 1];
};

/* Begins a recheck.  This implements recheck() of struct protocol. */
void idem_redis_recheck_start(struct recheck *recheck, struct topology *topology);
/* Finds the node to compare with, when the new connection has answered INFO. */
void idem_redis_recheck_read_info(struct link *link, const char *info);

#endif
