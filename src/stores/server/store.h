/*
 * The server store does what every store on a server needs, whatever protocol the server speaks.  Its
 * files follow from the bottom up, and each uses only those before it.
 *
 *   password.c    reads a password from a file
 *   resolve.c     resolves a host's name without blocking
 *   watch.c       finds the watches that wait for a cell
 *   call.c        takes a compare-and-swap, or a page of a scan, from its start to its one answer
 *   condition.c   tells the host of lost keys
 *   recheck.c     checks each minute that a new connection reaches the same server
 *   connection.c  keeps the state of a connection, and tries again when it fails
 *   follow.c      moves a connection when its host's name resolves to another address
 *   store.c       opens and closes the store
 *
 * A store fills in a struct protocol and a struct connection_ops.  It extends the server store, a call, a
 * connection or an ear with a struct that has it as its first member.  Everything runs on the loop's thread.
 */
#ifndef IDEM_STORES_SERVER_STORE_H
#define IDEM_STORES_SERVER_STORE_H

#include <sys/queue.h>

#include <idem/condition.h>
#include <idem/loop.h>
#include <idem/store.h>

#include "../../engine/container.h"
#include "../report.h"
#include "resolve.h"

/* To one server. */
#define CONNECTIONS_MAX 16
/* Between the starts of two attempts to connect: a server that comes back is found within a second. */
#define RETRY_MS 250
/* After a refused login the pause doubles, from the first to the second: servers ban those who keep trying.
 */
#define REFUSED_MIN_MS 1000
#define REFUSED_MAX_MS 30000
/* Between two lookups of the name of a server that is connected. */
#define RESOLVE_MS 5000
/* A connection that only listens pings this often, to notice a server that is gone. */
#define PING_MS 5000
/* "host:port", with its NUL. */
#define SERVER_NAME_MAX 272
#define WATCHERS_BUCKETS 256

/* Kinds of trouble.  A store numbers its own from TROUBLE_OWN on. */
enum {
	TROUBLE_SERVER,
	TROUBLE_HINTS,
	TROUBLE_FULL,
	TROUBLE_CELL,
	TROUBLE_RIGHTS,
	TROUBLE_DATA_LOST,
	TROUBLE_SERVER_CHANGED,
	TROUBLE_RECHECK,
	TROUBLE_OWN
};

/* ---- the store ---- */

/* As in idem/redis.h and idem/postgres.h, but timeout_ms is never 0. */
struct server_store_options {
	const char *uri;
	struct idem_loop *loop;
	uint64_t timeout_ms;
	void (*report)(void *report_data, const char *sentence);
	void (*connected)(void *report_data, int change, bool again);
	void *report_data;
};

TAILQ_HEAD(call_list, call);

struct server_store {
	struct idem_store base;
	const struct protocol *protocol;
	struct server_store_options options; /* uri: only during open() */
	struct call_list calls;              /* all that have a caller, oldest first */
	struct call_list waiting;            /* the queue for a connection */
	struct idem_timer turn, deadline;
	struct watchers *watched[WATCHERS_BUCKETS];
	size_t watched_count;
	struct idem_watch *next_hinted;
	struct {
		struct idem_timer timer;
		uint64_t began_ms;
		unsigned failures;  /* in a row */
		bool found_another; /* the latest check has reported another server */
	} recheck;
	struct reporter reporter;
	void (*observe)(void *data, enum idem_condition condition, uint64_t value); /* may be NULL */
	void *observe_data;
};

struct protocol {
	struct idem_store_ops ops;                              /* SERVER_STORE_OPS(name) */
	const char *title;                                      /* for messages: "Redis" */
	size_t store_size, call_size, page_size, watchers_size; /* the server store allocates these, zeroed */
	size_t payload_max;
	/* The server store ends calls after timeout_ms.  False: the timers of the connections must end them.
	 */
	bool has_deadlines;

	/* Reads the URI and opens connections.  IDEM_OK, IDEM_E_INVALID (why), IDEM_E_NOMEM. */
	int (*open)(struct server_store *core, char *why, size_t cap);
	/* Closes all connections, which finishes the calls that were sent.  Also follows a failed open(). */
	void (*close)(struct server_store *core);
	/* Send or queue a new call, and never answer it.  IDEM_PENDING, or an error if nothing was sent. */
	int (*start)(struct call *call);
	int (*start_page)(struct call *call);
	/* Optional.  A page that is not in the queue has lost its caller. */
	void (*page_cancelled)(struct call *call);
	/* Sends the waiting calls, or fails them if no connection can be expected. */
	void (*take_turn)(struct server_store *core);
	/* Begins the check over a new connection, which ends in idem_server_store_rechecked() or in close().
	 */
	void (*recheck)(struct server_store *core);
	/* A watch was added.  is_first: the ear is new. */
	void (*watched)(struct server_store *core, struct watchers *watchers, bool is_first);
	/* The ear has lost its last watch, and is freed after this. */
	void (*unwatched)(struct server_store *core, struct watchers *watchers);
};

/* IDEM_OK, IDEM_E_INVALID (why), IDEM_E_NOMEM. */
int idem_server_store_open(const struct protocol *protocol, const struct server_store_options *options,
                           struct idem_store **ret_store, char *why, size_t cap) IDEM_MUST_CHECK;

/* The operations of idem/store.h. */
int idem_server_store_cas(struct idem_store *store, struct idem_io *io);
void idem_server_store_cancel(struct idem_store *store, struct idem_io *io);
void idem_server_store_release(struct idem_store *store, struct idem_io *io);
int idem_server_store_watch(struct idem_store *store, struct idem_watch *watch);
void idem_server_store_unwatch(struct idem_store *store, struct idem_watch *watch);
void idem_server_store_close(struct idem_store *store);
int idem_server_store_scan(struct idem_store *store, struct idem_scan *scan);
void idem_server_store_scan_cancel(struct idem_store *store, struct idem_scan *scan);

#define SERVER_STORE_OPS(kind)                                                                               \
	{                                                                                                    \
		.name = (kind), .cas = idem_server_store_cas, .cancel = idem_server_store_cancel,            \
		.release = idem_server_store_release, .watch = idem_server_store_watch,                      \
		.unwatch = idem_server_store_unwatch, .close = idem_server_store_close,                      \
		.scan = idem_server_store_scan, .scan_cancel = idem_server_store_scan_cancel                 \
	}

static inline uint64_t
idem_server_store_now_ms(const struct server_store *core)
{
	return core->options.loop->ops->now_ms(core->options.loop);
}

/* No timer of a store keeps a host alive that is shutting down. */
static inline void
idem_server_store_arm(const struct server_store *core, struct idem_timer *timer, uint64_t after_ms)
{
	timer->background = true;
	core->options.loop->ops->timer_start(core->options.loop, timer, after_ms);
}

static inline void
idem_server_store_disarm(const struct server_store *core, struct idem_timer *timer)
{
	core->options.loop->ops->timer_stop(core->options.loop, timer);
}

/* ---- conditions ---- */

/* Passes a condition of idem/condition.h to the host.  The protocol reports the sentence itself. */
void idem_server_store_tell(const struct server_store *core, enum idem_condition condition, uint64_t value);
/* These report the sentence too, which ends in evidence: what was seen, and what to do.  Once per event. */
void idem_server_store_data_lost(struct server_store *core, const char *server, const char *evidence);
void idem_server_store_server_changed(struct server_store *core, const char *server, const char *evidence);

/* ---- the check over a new connection ---- */

/* Sets the time of the next check.  why: the reason why this one has failed, or NULL. */
void idem_server_store_rechecked(struct server_store *core, const char *why);
/* Reports, once for each check, that the open connections lead to one server and the new one to another. */
void idem_server_store_found_another(struct server_store *core, const char *server, bool was_promoted);
/* Not for secrets.  It differs between processes, also in containers that start at the same time. */
uint64_t idem_server_store_random(void);

/* ---- calls ---- */

/*
 * A call in the queue has had no effect, and belongs to the server store.  Any other call counts as sent: the
 * protocol must finish it or queue it again, and if it cannot know that the server wrote nothing, the only
 * error it may give is IDEM_E_INDOUBT.  The caller can leave during any callback, so test io or scan before
 * use.
 */
struct call {
	struct server_store *core;
	struct idem_io *io;     /* the caller, of a compare-and-swap */
	struct idem_scan *scan; /* or of a page; both NULL: answered or cancelled */
	TAILQ_ENTRY(call) by_age, in_queue;
	struct idem_timer pause; /* while it is armed, the call waits outside the queue */
	bool waiting;
	bool for_scan;     /* a read for a page: it sees the payload whatever the fingerprint */
	unsigned again;    /* the protocol's count of its tries */
	void *payload;     /* of io->seen, until the answer hands it over */
	uint64_t until_ms; /* the deadline */
};

/* cas(), for the protocol's own use.  IDEM_PENDING, or an error. */
int idem_server_store_start(struct server_store *core, struct idem_io *io, bool for_scan) IDEM_MUST_CHECK;
/* Puts a call that has a caller at the end of the queue, or at its front. */
void idem_server_store_queue(struct call *call);
void idem_server_store_queue_first(struct call *call);
/* The same after a pause, during which the call belongs to the server store, too. */
void idem_server_store_queue_later(struct call *call, uint64_t after_ms);
/* Takes the first call out of the queue.  NULL: it is empty. */
struct call *idem_server_store_take(struct server_store *core);
/* Takes this call out of the queue. */
void idem_server_store_leave_queue(struct call *call);
/* If calls wait, the loop will call take_turn(). */
void idem_server_store_go_on(struct server_store *core);
/* Copies the payload of io->seen if the caller may see it.  data NULL: the server sent none.  IDEM_OK,
 * IDEM_E_CORRUPT, IDEM_E_NOMEM. */
int idem_server_store_keep_payload(struct call *call, const void *data, size_t len) IDEM_MUST_CHECK;
/* Calls done(), unless the call was answered or cancelled.  The call stays. */
void idem_server_store_answer(struct call *call, int status);
/* The same, and frees the call. */
void idem_server_store_finish(struct call *call, int status);
/* For store.c. */
void idem_server_store_calls_init(struct server_store *core);
void idem_server_store_calls_close(struct server_store *core);

/* ---- connections ---- */

enum connection_state {
	CONNECTION_CLOSED,
	CONNECTION_WAITING, /* for the next attempt */
	CONNECTION_DIALING,
	CONNECTION_GREETING, /* the only state that the protocol sets itself */
	CONNECTION_UP,
};

struct connection {
	struct server_store *core;
	const struct connection_ops *ops;
	const struct connection_user *user;
	void *user_data;
	enum connection_state state;
	struct idem_timer timer;
	struct idem_fd watch; /* the protocol sets fd */
	unsigned readiness;
	uint64_t dialed_ms;  /* when the latest attempt began */
	uint64_t up_ms;      /* since when it is up */
	unsigned life;       /* changes when it fails or is closed: compare it after a callback */
	bool broke;          /* it was up, and has not come back yet */
	bool tried;          /* an attempt has failed since it was up or opened: calls do not wait for it */
	bool leaving;        /* its address has moved: the protocol must send no new call on it */
	uint64_t refused_ms; /* the pause after its last refused login; 0: none since it was up */
	struct {
		struct idem_timer timer;
		struct resolution *resolution; /* under way */
		char host[HOST_MAX + 1];
	} follow;
	char server[SERVER_NAME_MAX]; /* the protocol sets it, for messages; may be empty */
};

/* How a protocol makes and uses a connection. */
struct connection_ops {
	/* Begins an attempt, which ends in idem_connection_up() or _fail().  It has timeout_ms. */
	void (*dial)(struct connection *connection);
	void (*ready)(struct connection *connection, unsigned readiness);
	void (*time_is_over)(struct connection *connection);
	/* It has failed or was closed: releases the socket, and ends all that was sent as lost. */
	void (*drop)(struct connection *connection);
	/* For idem_connection_follow(): would drop() lose a call? */
	bool (*is_busy)(const struct connection *connection);
};

/* What a connection is used for.  The callbacks may close it. */
struct connection_user {
	unsigned trouble;   /* an outage is reported as this kind; TROUBLE_RECHECK: it ends the check */
	const char *outage; /* with these words before the reason */
	void (*up)(struct connection *connection);
	void (*down)(struct connection *connection); /* optional */
};

void idem_connection_init(struct connection *connection, struct server_store *core,
                          const struct connection_ops *ops, const struct connection_user *user,
                          void *user_data);
/* Dials from the loop, and again after every failure. */
void idem_connection_open(struct connection *connection);
/* Calls drop(), but not down().  Harmless if it is closed, or all zero. */
void idem_connection_close(struct connection *connection);
/* The server has greeted, and can be used. */
void idem_connection_up(struct connection *connection);
/* Ends the connection or the attempt, if there is one: calls drop(), then down(). */
void idem_connection_fail(struct connection *connection, const char *why);
/* The same, when the server has refused the user or the password: the next attempt comes ever later. */
void idem_connection_refused(struct connection *connection, const char *why);
/* Ends a connection that is up and makes it again at once, without an outage: calls drop(), then down(). */
void idem_connection_renew(struct connection *connection);
/*
 * While the connection stays up, resolves host every RESOLVE_MS.  When the peer of watch.fd is no longer
 * among its addresses, sets leaving, and renews the connection as soon as it is not busy.  host may be an
 * address, but no path.
 */
void idem_connection_follow(struct connection *connection, const char *host);
/* Sets leaving, and renews the connection as soon as it is not busy.  Does nothing unless it is up. */
void idem_connection_move(struct connection *connection);
/* Has it been up since before the check began?  A later one may be newer than what the check has found. */
bool idem_connection_predates_recheck(const struct connection *connection);
/* For follow.c. */
void idem_connection_unfollow(struct connection *connection);
/* The attempt goes on, but counts as an outage from now on: calls down(). */
void idem_connection_overdue(struct connection *connection, const char *why);
/* Sets the timer for time_is_over().  Only between dial() and drop(). */
void idem_connection_arm(struct connection *connection, uint64_t after_ms);
/* What ready() is called for.  False: the loop cannot watch it; 0 never fails. */
bool idem_connection_want(struct connection *connection, unsigned readiness);

/* ---- watches ---- */

/* All watches of one cell. */
struct watchers {
	struct watchers *next; /* in its bucket */
	struct idem_id id;
	struct idem_watch *watches;
};

/* NULL: nobody watches the cell. */
struct watchers *idem_server_store_find_watchers(const struct server_store *core, const struct idem_id *id);
/* Calls the ear's watches, except those that are added meanwhile.  Any ear may be gone afterwards. */
void idem_server_store_hint(struct server_store *core, const struct watchers *watchers);
/* For store.c. */
void idem_server_store_free_watchers(struct server_store *core);

#endif
