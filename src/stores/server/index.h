/*
 * The index of doubts: a set of ids on the server, which lets every gateway find the keys in doubt.
 *
 * The index is only a hint.  Readers check each id against its cell, and an id is removed when its cell is
 * finished or gone.  No request waits for the index, and a request that ends well does not touch it.  Ids
 * enter the index in three ways:
 *
 *  - A process adds the doubts that it writes or finds, and the cells of its failed writes.
 *  - While a process claims keys or may hold a lock, it renews a heartbeat, which lasts 15 seconds.  If a
 *    heartbeat expires, or the index is new, one gateway runs a "search": it reads all cells at full speed,
 *    and adds those that are locked or in doubt.
 *  - Some writers leave neither ids nor a heartbeat: a user without the rights for the index, a store from
 *    idem_redis_open() or idem_postgres_open(), and a process that dies before its first heartbeat.  So each
 *    gateway also runs a "patrol": it reads one page of cells every 12 seconds, or every 45 when idle.  At
 * the faster rate, a full pass takes 14 hours per million keys in Redis, or 100 minutes per GB in PostgreSQL.
 *
 * An idle process removes its heartbeat, and then sends nothing unless it maintains the index.
 *
 * Only gateways and stores with INDEX_KEEPER create and maintain the index.  It expires when none of them has
 * maintained it for 10 minutes.
 *
 * Claims are not indexed.  That would add two writes to each first request, and prevent PostgreSQL's HOT
 * updates.  Each process has a heartbeat instead, and a rare crash costs one search.
 *
 * Closing a PostgreSQL store waits up to half a second to remove its heartbeat.
 */
#ifndef IDEM_STORES_SERVER_INDEX_H
#define IDEM_STORES_SERVER_INDEX_H

#include <idem/loop.h>

#include "../doubts.h"

/* The most ids in one message. */
#define INDEX_BATCH 256

/* The Lua scripts and the SQL functions return these states as numbers. */
enum index_state {
	INDEX_ABSENT,
	INDEX_UNBUILT,
	INDEX_INCOMPLETE,
	INDEX_COMPLETE,
	INDEX_DENIED, /* the user lacks rights */
};

/*
 * An update of the index of doubts, which the server applies atomically.  The server answers with the state
 * of the index, and may allow the sender to search all cells for doubts.
 */
struct index_message {
	char sender[17];
	bool beats;    /* true renews the sending process's heartbeat; false removes it */
	bool missed;   /* the index may lack ids, so all cells must be searched for doubts */
	bool has_news; /* the sender has changed or resolved a key in doubt */
	/*
	 * What the sender asks the server to do.  A search is a scan of all cells for doubts.
	 * "none"      nothing
	 * "keep"      only keep the index from expiring
	 * "offer"     create the index, and grant a search if one is needed and none is running
	 * "continue"  grant the search for 15 seconds more
	 * "finish"    end the search, and remove the heartbeats that had expired when it began
	 * "release"   cancel the search, so that another can begin at once
	 * "fail"      let the index be used as it is, and grant no search for a minute
	 */
	const char *step;
	/*
	 * identifies the sender's search for doubts: the server's time when the search began, or 0 for none
	 */
	uint64_t search;
	const struct idem_id *ids;
	size_t count;
};

struct doubt_index {
	enum index_role role;
	enum index_state state; /* as the server last said */
	uint64_t name, claims;
	struct idem_timer timer; /* for the next message */
	struct idem_id *ids;     /* the ids to add, until the server has confirmed them */
	size_t count, capacity, sent;
	bool missed, sent_missed, syncing, urgent, closing;

	/* The next three members serve ../recount.h, and are used only if protocol->counts_news is set. */
	/*
	 * The server's counter of changes, as last received.  It rises with each new id, finished search, or
	 * message with has_news.
	 */
	uint64_t news;
	bool has_news;
	struct idem_tag met_tag; /* the tag of the last doubt or expired lock that was read */

	/* This process's heartbeat, whose expiry shows that the process has died. */
	bool beats;          /* the last message has renewed the heartbeat */
	uint64_t claimed_ms; /* when the last claim began */
	/* The sum of the random owner ids of this process's locks: see track_locks() in index.c. */
	uint64_t owners;
	uint64_t leases_until_ms; /* when the last lease ends */
	bool may_exit_abruptly;   /* see idem_doubt_index_expect_exit() */
	bool is_between_jobs;     /* may_exit_abruptly is set, claims are few, and no lock is held */

	/* The state of the scan for doubts: a full-speed "search" if one runs, or else the slow "patrol". */
	struct idem_scan scan;
	struct idem_timer next_page;
	bool scanning;
	uint64_t search;
	uint64_t claims_at_patrol; /* the value of "claims" at the last page of the slow background scan */
	const char *last_step;     /* the index_message.step to send for a search that has ended, or NULL */
	unsigned pages, failures, restarts;
	/*
	 * For INDEX_KEEPER: limits the rate of searches for doubts.  Each search moves this time forward, in
	 * proportion to its pages.  See charge_search() in index.c.
	 */
	uint64_t paid_ms;
	uint64_t next_search_ms; /* with INDEX_KEEPER, no search is requested before this time */
};

static inline bool
idem_index_is_maintained(const struct doubt_index *index)
{
	return index->role == INDEX_KEEPER || index->role == INDEX_MAINTAINER;
}

struct server_store;

/* Returns the message to send now.  Its ids are valid until the next call on the store. */
struct index_message idem_index_compose(struct server_store *core);
/*
 * The protocol's sync_index() must end by calling one of these two.  Pass NULL as why if the failure is
 * reported elsewhere.
 */
void idem_index_finish_sync(struct server_store *core, enum index_state state, uint64_t search);
void idem_index_fail_sync(struct server_store *core, const char *why);
/*
 * Notes the index's state, which the server has sent with a page of a scan for doubts.  Returns the status
 * code for that page.
 */
int idem_index_note_state(struct server_store *core, int64_t state) IDEM_MUST_CHECK;
/* Queues an id for the index. */
void idem_index_add(struct server_store *core, const struct idem_id *id);
/*
 * Stops updating the index until the next claim or change of index.role.  If work is left, does nothing and
 * returns false.
 */
bool idem_index_rest(struct server_store *core) IDEM_MUST_CHECK;

/* Only this folder uses the following functions. */
void idem_index_init(struct server_store *core);
/* Notes that the store's user has begun a compare-and-swap. */
void idem_index_note_start(struct server_store *core, const struct idem_io *io);
/* Notes how a compare-and-swap has ended.  A cancelled one counts as failed. */
void idem_index_note_swap(struct server_store *core, const struct idem_io *io, int status);
/* Leaves all scans for doubts to other processes. */
void idem_index_retire(struct server_store *core);
/*
 * Sends a last update.  If that is lost, this process's heartbeat expires, which causes one search for
 * doubts.
 */
void idem_index_close(struct server_store *core);

#endif
