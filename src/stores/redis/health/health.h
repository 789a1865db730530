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

#define LARGEST_RECORDS 5

/* The payload's length of a record that this store has written, and when that record expires. */
struct record_size {
	uint64_t bytes, until_ms;
};

/* What INFO last said of a server's memory, and the largest records that this store has written there. */
struct capacity {
	bool surveyed; /* the member "eviction" is valid */
	enum idem_eviction eviction;
	bool known;             /* the members "used" and "limit" are valid */
	uint64_t used, limit;   /* in bytes; a limit of 0 means no limit */
	uint64_t read_ms;       /* when "used" was read */
	bool has_evicted_count; /* the member "evicted" is valid */
	uint64_t evicted;
	bool is_volatile; /* the server has no append-only file */
	uint64_t keys;    /* in all databases; 0 if INFO hides them */
	struct record_size largest[LARGEST_RECORDS];
};

/* What INFO last said of a server's identity.  A text that it did not show is empty. */
struct identity {
	char run_id[INFO_VALUE_MAX];
	char replid[INFO_VALUE_MAX], replid2[INFO_VALUE_MAX];
	uint64_t seen_ms;
	bool is_unreplicated; /* the server keeps no backlog for replicas */
	/* this server process was never seen with as many replicas as wait_replicas demands */
	bool lacks_replicas;
	/* has_keys: the database is not empty; emptied: it became empty since the previous INFO */
	bool has_keys, emptied;
};

#define WITNESSES 4

/* A response that a server has recorded. */
struct witness {
	struct command command;
	struct node *node;
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* the record must exist until this time; afterwards this struct may be reused */
	const char *doubt; /* NULL, or the event that may have lost this record, such as "after a flush" */
	bool gone;         /* the record is missing, and the cause is not known yet */
	bool asked, asked_in_doubt;
};

/* What the health checks know of one node. */
struct health {
	struct node *node;
	struct capacity capacity;
	struct identity identity;
	struct witness witnesses[WITNESSES];
	struct command info, stats;
	unsigned pending;      /* how many of "info" and "stats" await a reply */
	unsigned without_info; /* the number of health checks until INFO is tried again */
	bool has_flushes;
	uint64_t flushes;
};

/* ---- greeting, probe ---- */

/*
 * These send the commands that check a new connection, and return IDEM_OK or IDEM_E_NOMEM.  The replies set
 * link->clock_ms, and mark the link as up or fail it.
 */
int idem_redis_greet(struct link *link) IDEM_MUST_CHECK;
int idem_redis_probe(struct link *link) IDEM_MUST_CHECK;

/* ---- batching ---- */

/*
 * The number of test scripts that are sent to detect a sharding proxy.  If another shard has half of the
 * keys, the chance of missing it is 1 in 2^64.  If it has a tenth, the chance is 1 in 850.
 */
#define SHARD_SAMPLES 64

/* Makes up a cell's name from a number. */
void idem_redis_sample_name(const char *prefix, uint64_t number, char name[NAME_MAX_LEN + 1]);
/*
 * Tells whether the server is known to load all transactions from its append-only file, whatever the
 * permissions of the user "default".
 */
bool idem_redis_loads_all_transactions(const char *info);
/* Returns why the URI or the server's INFO rules batches out, or NULL if neither does. */
const char *idem_redis_batching_find_obstacle(const struct redis_uri *uri, const char *info);
/* Resets link->batching for a new connection.  info is the connection's first reply to INFO. */
void idem_redis_batching_reset(struct link *link, const char *info);
/*
 * Tells whether a suitable compare-and-swap may be batched on this link now.  Also starts or continues the
 * check of whether batches are safe, if that is due.
 */
bool idem_redis_batching_admit(struct link *link);
/* Stops batches on all links of the node, until each link has checked again that batches are safe. */
void idem_redis_batching_suspend(struct node *node);

/* ---- survey, identity ---- */

/* The time between two health checks of a store that is in use. */
#define SURVEY_MS 5000

struct survey {
	struct topology *topology;
	struct idem_timer timer;
	bool rests; /* the store is idle and skips INFO, so its knowledge of the servers is out of date */
	unsigned idle_turns;
};

/* Starts the periodic health checks. */
void idem_redis_survey_open(struct survey *survey, struct topology *topology);
/* Runs a health check at once if the store was idle, and is in use again. */
void idem_redis_survey_resume(struct survey *survey);
/* Allocates node->health.  False: out of memory. */
bool idem_redis_survey_add_node(struct node *node);
/*
 * Forgets how often a closed node's database was flushed.  In a cluster, also forgets the node's identity and
 * capacity.
 */
void idem_redis_survey_reset_node(struct node *node);
/*
 * Call this when a node's link comes up.  On all nodes, looks up the remembered records (witnesses) that may
 * have been lost.  Also asks how often this node's database was flushed, if that is unknown.
 */
void idem_redis_survey_handle_node_up(struct node *node, struct link *link);
/* These read the answer to an INFO that was sent at asked_ms.  info is empty if it was refused. */
void idem_redis_survey_read(struct node *node, const char *info, uint64_t asked_ms);
void idem_redis_identity_read(struct node *node, const char *info, uint64_t asked_ms);
/*
 * Tells whether the server that sent this INFO has taken over the node's data, for example as a promoted
 * replica.
 */
bool idem_redis_is_successor(struct node *node, const char *info);

/* ---- witness ---- */

/*
 * Remembers a successful call's record as a witness, which is looked up later to detect lost data.  Does
 * nothing if the cell is unsuitable, or no entry is free or can be replaced.
 */
void idem_redis_witness_add(struct node *node, const struct call *call);
/* Stops checking for the record with this tag, because a swap has replaced it. */
void idem_redis_witness_remove(struct node *node, const struct idem_tag *tag);
bool idem_redis_has_witness(const struct node *node);
/*
 * Marks the node's witnesses as possibly lost, after an event that can lose data.  "when" is a static text
 * that names the event, such as "after a flush".
 */
void idem_redis_witnesses_doubt(struct node *node, const char *when);
/*
 * Forgets the remembered records (witnesses), except the last unexpired one and those that may have been
 * lost.
 */
void idem_redis_witnesses_keep_last(struct node *node);
/* Tells whether a remembered record (a witness) is missing for an unknown cause. */
bool idem_redis_misses_witness(const struct node *node);
/* Looks up the remembered records (witnesses): all, or only those that may have been lost. */
void idem_redis_witnesses_check(struct node *node, bool all);
/*
 * Ends a health check, and forgets the remembered records (witnesses) that are missing.  If sees_flushes is
 * true, the missing records count as deleted on purpose, because a flush of the database would have been
 * reported already.  If it is false, reports lost data when all the older witnesses (all but the latest) are
 * missing together.
 */
void idem_redis_witnesses_conclude(struct node *node, bool sees_flushes);

/* ---- capacity ---- */

void idem_redis_capacity_read(struct node *node, const char *info);
/* Tells whether each new key must first check that the server is not about to evict. */
bool idem_redis_must_check_capacity(const struct node *node);
/* Notes a cell that was sent to the server, because large responses need more room. */
void idem_redis_capacity_note_cell(struct node *node, const struct idem_cell *cell);

#define ROOM_TEXT_MAX (2 + DECIMAL_MAX)

/*
 * Writes the argument of CHECK_ROOM: whether the last health check found room for new keys ("1", "0", or
 * nothing if that is unknown), a space, and the bytes that large responses need.
 */
void idem_redis_describe_room(const struct node *node, char text[ROOM_TEXT_MAX + 1]);
/* Writes why CHECK_ROOM has found no room, and the cure. */
void idem_redis_explain_no_room(const struct node *node, char *why, size_t cap);
/* Returns the capacity of the fullest connected server, or NULL if none is known. */
const struct capacity *idem_redis_capacity_find_fullest(struct topology *topology);

/* ---- recheck ---- */

struct recheck {
	struct link link;
	struct command slots, set, del;
	size_t address;    /* in a cluster: the index of the URI's address to connect to */
	struct node *node; /* the node that has the link's address, or NULL */
	size_t at;         /* the index in node->links of the link being compared with the new connection */
	bool is_successor; /* the new connection's server has taken over the node's data */
	bool is_reversed;  /* the new connection writes the test key, and the old connection deletes it */
	/*
	 * A SET or DEL is pending.  If it was sent on an old connection, its reply may come after the recheck
	 * has ended.
	 */
	bool awaits_reply;
	char key[NAME_MAX_LEN + 1];
};

/* Begins a recheck.  This implements recheck() of struct protocol. */
void idem_redis_recheck_start(struct recheck *recheck, struct topology *topology);
/*
 * Call it when the recheck's new connection has the reply to INFO.  Finds the node whose open connections
 * will be compared with the new one.
 */
void idem_redis_recheck_read_info(struct link *link, const char *info);

#endif
