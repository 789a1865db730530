/*
 * The index of doubts: a set of ids on the server, which lets every gateway find the keys in doubt.
 *
 * It is only a hint.  Readers check each id against its cell, and an id leaves when its cell is finished or
 * gone.  No request waits for it, and one that ends well does not touch it.  Ids get there in three ways:
 *
 *  - A process adds the doubts that it writes or meets, and the cells of writes that have failed.
 *  - A process renews a heartbeat, which lasts 15 seconds, while it claims keys or may hold a lock.  If one
 *    ends, or the index is new, one gateway searches all cells at full speed, and adds those that are locked
 *    or in doubt.
 *  - Versions before 0.4 do neither.  So each gateway also patrols: it searches one page every 12 seconds, or
 *    45 when idle.  Gateways with traffic repeat a large store's first search at growing intervals, because
 *    an upgrade may be under way.  With traffic, a patrol takes 14 hours per million keys in Redis, or 100
 *    minutes per GB in PostgreSQL.
 *
 * An idle process removes its heartbeat, and then sends nothing unless it maintains the index.
 *
 * The index expires when no gateway or keeper has maintained it for 10 minutes.  No other creates it.
 *
 * Claims are not indexed.  That would add two writes to each first request, and end PostgreSQL's HOT updates.
 * Each process has a heartbeat instead, and a rare death costs one search.
 *
 * Closing a PostgreSQL store waits up to half a second to remove its heartbeat.
 */
#ifndef IDEM_STORES_SERVER_INDEX_H
#define IDEM_STORES_SERVER_INDEX_H

#include <idem/loop.h>

#include "../doubts.h"

/* The most ids in one message. */
#define INDEX_BATCH 256

/* Servers answer with the first four numbers. */
enum index_state {
	INDEX_ABSENT,
	INDEX_UNBUILT,
	INDEX_INCOMPLETE,
	INDEX_COMPLETE,
	INDEX_DENIED, /* the user lacks rights, or the schema lacks the functions */
};

/* The server carries out a message in one piece, and answers with the state and the search that it grants. */
struct index_message {
	char sender[17];
	bool beats;    /* renews the sender's heartbeat; false removes it */
	bool missed;   /* ids were lost, so a search is needed */
	bool has_news; /* the sender has changed or ended a doubt */
	/*
	 * "none"
	 * "keep"      only keeps the index from expiring
	 * "offer"     creates the index, and grants a search if one is needed and none is running
	 * "continue"  grants the search for 15 seconds more
	 * "finish"    removes the heartbeats that had ended when the search began
	 * "repeat"    does that too, and plans another search
	 * "release"   gives up the search, so that another can begin at once
	 * "fail"      lets the index be used as it is, and grants no search for a minute
	 */
	const char *step;
	uint64_t search; /* the server's time when it granted the sender's search, or 0 */
	const struct idem_id *ids;
	size_t count;
};

struct doubt_index {
	enum index_role role;
	enum index_state state; /* as the server last said */
	uint64_t name, claims;
	struct idem_timer timer; /* for the next message */
	struct idem_id *ids;     /* that the server has not confirmed */
	size_t count, capacity, sent;
	bool missed, sent_missed, syncing, urgent, closing;

	/* For ../recount.h, if the protocol has counts_news. */
	uint64_t news; /* as the server last said; it rises with each new id, search, or message with news */
	bool has_news;
	struct idem_tag met_tag; /* of the last doubt or expired lock that a call has found */

	/* The heartbeat. */
	bool beats;          /* as the last message said */
	uint64_t claimed_ms; /* when the last claim began */
	uint64_t owners;     /* the sum of the owners of the locks taken, minus that of the locks ended */
	uint64_t leases_until_ms; /* when the last lease ends */
	bool may_exit_abruptly;   /* see idem_doubt_index_expect_exit() */
	bool is_between_jobs;     /* such a process is young, and holds no lock */

	/* The search, or else the patrol. */
	struct idem_scan scan;
	struct idem_timer next_page;
	bool scanning;
	uint64_t search;
	uint64_t claims_at_patrol; /* claims, at the patrol's last page */
	const char *last_step;     /* of a search that has ended, or NULL */
	unsigned pages, failures, restarts;
	uint64_t paid_ms;        /* when a keeper's searches would all be paid with pauses */
	uint64_t next_search_ms; /* a keeper offers no search before this time */
};

static inline bool
idem_index_is_maintained(const struct doubt_index *index)
{
	return index->role == INDEX_KEEPER || index->role == INDEX_MAINTAINER;
}

struct server_store;

/* Returns the message to send now.  Its ids are valid until the next call on the store. */
struct index_message idem_index_compose(struct server_store *core);
/* One of these two ends the protocol's sync_index().  why may be NULL if the failure is reported elsewhere.
 */
void idem_index_finish_sync(struct server_store *core, enum index_state state, uint64_t search);
void idem_index_fail_sync(struct server_store *core, const char *why);
/* Notes the state that came with a page of doubts.  Returns the page's status. */
int idem_index_note_state(struct server_store *core, int64_t state) IDEM_MUST_CHECK;
/* Queues an id for the index. */
void idem_index_add(struct server_store *core, const struct idem_id *id);
/* Sends nothing more until the next claim or change of the role.  Returns false if there is work left. */
bool idem_index_rest(struct server_store *core) IDEM_MUST_CHECK;

/* Only this folder uses the rest. */
void idem_index_init(struct server_store *core);
/* Notes that the host has begun a compare-and-swap. */
void idem_index_note_start(struct server_store *core, const struct idem_io *io);
/* Notes how a compare-and-swap has ended.  A cancelled one counts as failed. */
void idem_index_note_swap(struct server_store *core, const struct idem_io *io, int status);
/* Leaves the search and the patrol to other processes. */
void idem_index_retire(struct server_store *core);
/* Sends a last message.  If that is lost, the heartbeat ends, which costs one search. */
void idem_index_close(struct server_store *core);

#endif
