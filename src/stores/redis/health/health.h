/* Checks of the servers and their data. */
#ifndef IDEM_STORES_REDIS_HEALTH_H
#define IDEM_STORES_REDIS_HEALTH_H

#include "../topology/topology.h"

/* What INFO last said of a server's memory. */
struct capacity {
	bool surveyed; /* eviction is set */
	enum idem_eviction eviction;
	bool known;             /* used and limit are */
	uint64_t used, limit;   /* in bytes; limit 0: it has none */
	bool has_evicted_count; /* the next is set */
	uint64_t evicted;
};

/* What INFO last said of who a server is.  A text that it did not show is empty. */
struct identity {
	char run_id[INFO_VALUE_MAX];                          /* run_id */
	char replid[INFO_VALUE_MAX], replid2[INFO_VALUE_MAX]; /* the replication ids */
	uint64_t seen_ms;
	bool is_unreplicated;   /* it keeps no backlog for replicas */
	bool lacks_replicas;    /* this process was never seen with wait_replicas replicas */
	bool has_keys, emptied; /* its database; emptied: since the INFO before */
};

#define WITNESSES 4

/* A response that a server has recorded. */
struct witness {
	struct command command;
	struct node *node;
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* it must be there until then; after that the place is free */
	const char *doubt; /* NULL, or the event since which it has not been seen: "after a flush" */
	bool gone;         /* and the cause is not known yet */
	bool asked, asked_in_doubt;
};

struct health {
	struct node *node;
	struct capacity capacity;
	struct identity identity;
	struct witness witnesses[WITNESSES];
	struct command info, stats;
	unsigned pending;      /* of these */
	unsigned without_info; /* surveys until INFO is tried again */
	bool has_flushes;
	uint64_t flushes;
};

/* ---- greeting, probe ---- */

/* These send their commands: IDEM_OK, or IDEM_E_NOMEM.  The replies set link->clock_ms. */
int idem_redis_greet(struct link *link) IDEM_MUST_CHECK;
int idem_redis_probe(struct link *link) IDEM_MUST_CHECK;

/* ---- survey, identity, witness, room ---- */

struct survey {
	struct topology *topology;
	struct idem_timer timer;
};

void idem_redis_survey_open(struct survey *survey, struct topology *topology);
bool idem_redis_survey_add_node(struct node *node);
void idem_redis_survey_reset_node(struct node *node);
void idem_redis_survey_handle_node_up(struct node *node, struct link *link);
/* info: the answer to an INFO that was sent at asked_ms; empty if it was refused. */
void idem_redis_survey_read(struct node *node, const char *info, uint64_t asked_ms);
void idem_redis_identity_read(struct node *node, const char *info, uint64_t asked_ms);
/* Does info show a server that has taken over the node's data, as a promoted replica has? */
bool idem_redis_is_successor(struct node *node, const char *info);

/* The swap has succeeded: its cell may become a witness. */
void idem_redis_witness_add(struct node *node, const struct call *call);
/* The swap was applied: the cell that it replaced is no witness any more. */
void idem_redis_witness_remove(struct node *node, const struct idem_tag *tag);
bool idem_redis_has_witness(const struct node *node);
/* Something has happened that can lose data.  when: a constant text, as in "after a flush". */
void idem_redis_witnesses_doubt(struct node *node, const char *when);
/* Asks for all of them, or for those in doubt. */
void idem_redis_witnesses_check(struct node *node, bool all);
/* Ends a survey.  sees_flushes: the server counts them, so those that are gone were removed on purpose.
 * Otherwise it is a loss if all but the latest are gone at once. */
void idem_redis_witnesses_conclude(struct node *node, bool sees_flushes);

void idem_redis_capacity_read(struct node *node, const char *info);
/* For evicting=refuse: was there room for new keys at the last survey?  room must be known. */
bool idem_redis_has_capacity(const struct capacity *capacity);
/* That of the server that will be full first.  NULL: none has told yet, or none is there. */
const struct capacity *idem_redis_capacity_find_fullest(struct topology *topology);

/* ---- recheck ---- */

struct recheck {
	struct link link;
	struct command slots, set, del;
	size_t address;    /* of a cluster: which one of the URI is asked */
	struct node *node; /* at the link's address; NULL: there is none */
	size_t at;         /* the node's link that is being compared */
	bool is_successor; /* as the greeting found */
	bool is_reversed;  /* the new connection writes the key, and the open one deletes it */
	bool awaits_reply; /* on an open connection, it may outlast its check */
	char key[NAME_MAX_LEN + 1];
};

/* recheck() of the protocol. */
void idem_redis_recheck_start(struct recheck *recheck, struct topology *topology);
void idem_redis_recheck_read_info(struct link *link, const char *info);

#endif
