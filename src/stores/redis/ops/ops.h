/* The operations of the store. */
#ifndef IDEM_STORES_REDIS_OPS_H
#define IDEM_STORES_REDIS_OPS_H

#include "../health/health.h"

struct redis_store {
	struct redis_shared shared;
	struct topology topology;
	struct survey survey;
	struct recheck recheck;
	uint64_t serial;
};

/* ---- swap, share, reply, replicas ---- */

enum swap_end {
	SWAP_UNSENT,   /* or sent, and no reply came yet */
	SWAP_ANSWERED, /* nothing more is to be told */
	SWAP_HELD,     /* until the replicas have it */
	SWAP_AGAIN,    /* to be sent once more, somewhere */
};

/* One compare-and-swap on its way.  Lives until the last of its replies has come. */
struct swap {
	struct call base;
	struct command command;
	struct redis_store *store;
	struct swap *next_unwaited;
	struct swap **leads;        /* its place among the link's leaders, or NULL */
	struct swap *next_follower; /* of this swap, or of its leader */
	struct idem_tag leaders_tag;
	struct link *sent_on;
	struct node *ask; /* where it is to be sent next, once, whatever the map says */
	enum swap_end end;
	bool was_subscribed; /* changes of the cell would have been told when it was sent */
	bool attached;       /* to a WAIT, or to those that will be */
	bool follows;        /* it was not sent, and gets its leader's reply */
	bool by_text;        /* the server does not know the script */
	uint64_t serial;
	char name[NAME_MAX_LEN + 1];
	size_t name_len;
};

/* start() and take_turn() of the protocol. */
int idem_redis_swap_start(struct call *call) IDEM_MUST_CHECK;
void idem_redis_swap_send_queued(struct server_store *core);
void idem_redis_swap_drop_redirects(const struct node *node);
/* The swap is in the link's buffer: duplicates may follow it from now on. */
void idem_redis_share_lead(struct swap *swap, struct link *link);
/* True: the swap waits for the reply to another one, and must not be sent. */
bool idem_redis_share_follow(struct swap *swap, struct link *link);
/* The link is about to write: nobody may follow what is in its buffer any more. */
void idem_redis_share_close(struct link *link);
/* The swap's reply has come, or will not. */
void idem_redis_share_end(struct swap *swap);
void idem_redis_swap_handle_reply(struct command *command, const redisReply *reply);
/* Answers now.  The swap is freed when its WAIT, if it has one, was replied to. */
void idem_redis_swap_finish(struct swap *swap, int status);
/* Its own reply has come: end is carried out now, or after its WAIT. */
void idem_redis_swap_settle(struct swap *swap, enum swap_end end);
/* Sends one WAIT for the link's unwaited swaps.  False: memory is short. */
bool idem_redis_replicas_await(struct link *link);
/* The link is down: its unwaited swaps end as not replicated. */
void idem_redis_replicas_abandon(struct link *link);

/* ---- mark ---- */

/* The replicas have this cell: marks it if it is a response.  Nobody waits for that. */
void idem_redis_mark(struct link *link, struct idem_bytes name, const struct idem_cell *cell);
/* Of a cell that was read: removes the mark, and tells whether it was there. */
bool idem_redis_take_mark(struct idem_cell *cell);

/* ---- scan ---- */

struct lookup {
	struct idem_io io;
	struct page *page;
	bool pending;
	struct command range, ttl; /* GETRANGE, PTTL */
	char cell[HEAD_LEN + IDEM_SCAN_PAYLOAD];
	size_t len;
};

/* Lives until the last answer to it has come, or will not. */
struct page {
	struct call base;
	struct command command; /* SCAN */
	struct link *sent_on;   /* it was */
	size_t owed;            /* answers to commands that are under way */
	struct redis_store *store;
	struct lookup first;
	struct lookup *lookups;
	size_t count, left;
	struct position { /* what a cursor says */
		uint64_t cursor;
		uint16_t slot;
	} at;
	bool end;
	int status;
};

int idem_redis_page_start(struct call *call) IDEM_MUST_CHECK;
void idem_redis_page_cancel(struct call *call);

#endif
