/*
 * The "server store" is the code that all stores on a server share, whatever protocol the server speaks.
 * Each of its files uses only those that are listed before it:
 *
 *   password.c    reads a password from a file
 *   trust.c       holds the certificate authorities of the hosting program's language
 *   resolve.c     resolves a host's name without blocking
 *   watch.c       finds the watches that wait for a cell
 *   condition.c   tells the hosting program of lost keys
 *   recheck.c     checks each minute that a new connection reaches the same server
 *   index.c       keeps the index of doubts up to date
 *   opening.c     lets calls wait for the first connection
 *   thaw.c        notices that the process was frozen
 *   call.c        takes a compare-and-swap, or a page of a scan, from its start to its one answer
 *   connection.c  keeps the state of a connection, and tries again when it fails
 *   follow.c      moves a connection when its host's name resolves to another address
 *   store.c       opens and closes the store
 *
 * To write such a store, fill in a struct protocol and a struct connection_ops, and call
 * idem_server_store_open().  Below, "the protocol" means the code behind those two structs.  The protocol can
 * extend struct server_store, call, connection or watchers, by embedding it as the first member of its own
 * struct.
 * Everything runs on the loop's thread.
 */
#ifndef IDEM_STORES_SERVER_STORE_H
#define IDEM_STORES_SERVER_STORE_H

#include <sys/queue.h>

#include <idem/condition.h>
#include <idem/loop.h>
#include <idem/store.h>

#include "../../base/container.h"
#include "../on_server.h"
#include "../report.h"
#include "../rules.h"
#include "index.h"
#include "resolve.h"

/* A store opens at most this many connections for calls to one server. */
#define CONNECTIONS_MAX 16
/* Attempts to connect start this far apart, so a server that comes back is found within a second. */
#define RETRY_MS 250
/* The pause doubles within these limits after each refused login: servers ban clients that keep trying. */
#define REFUSED_MIN_MS 1000
#define REFUSED_MAX_MS 30000
/* The name of a connected server is resolved again this often. */
#define RESOLVE_MS 5000
/* A connection that only listens pings this often, to notice a server that is gone. */
#define PING_MS 5000
/* A store does less in the background once it has been unused for this long. */
#define QUIET_MS 10000
/* The size of "host:port", including the NUL. */
#define SERVER_NAME_MAX 272
#define WATCHERS_BUCKETS 256
/*
 * Calls wait at most this long for a store's first connection, unless the URI sets connect_timeout.  An
 * application waits long enough for a serverless database to wake up.  A gateway waits less, because waiting
 * clients would use up its connections after every reload.
 */
#define PROGRAM_OPENING_MS 10000
#define GATEWAY_OPENING_MS 2000

/*
 * The kinds of trouble.  Reports are rate-limited separately for each kind (../report.h).  Kinds that are
 * specific to Redis or PostgreSQL start at TROUBLE_OWN.
 */
enum {
	TROUBLE_SERVER,
	TROUBLE_HINTS,
	TROUBLE_FULL,
	TROUBLE_CELL,
	TROUBLE_RIGHTS,
	TROUBLE_DATA_LOST,
	TROUBLE_SERVER_CHANGED,
	TROUBLE_RECHECK,
	TROUBLE_INDEX,
	TROUBLE_OWN
};

/* ---- the store ---- */

/* These options mean the same as in idem/redis.h and idem/postgres.h, but timeout_ms is never 0. */
struct server_store_options {
	const char *uri;
	struct idem_loop *loop;
	uint64_t timeout_ms;
	void (*report)(void *report_data, const char *sentence);
	void (*connected)(void *report_data, int change, bool again);
	void *report_data;
};

TAILQ_HEAD(call_list, call);

/* The state that every store on a server has.  Variables of this type are named core. */
struct server_store {
	struct idem_store base;
	const struct protocol *protocol;
	struct server_store_options options; /* its uri is valid only during open() */
	/* the calls that are neither answered nor cancelled, oldest first */
	struct call_list calls;
	struct call_list waiting; /* the queue of calls that wait for a connection */
	struct idem_timer turn, deadline;
	_Atomic uint64_t *shared_timeline; /* see idem_store_share_timeline(); may be NULL */
	uint64_t used_ms; /* when the store's user last began a compare-and-swap, or a page of a full scan */
	struct watchers *watched[WATCHERS_BUCKETS]; /* a hash table, by the cell's id */
	size_t watched_count;
	struct idem_watch *next_hinted; /* lets a watch be removed while watches are being called */
	struct {
		struct idem_timer timer;
		uint64_t began_ms;
		unsigned failures; /* in a row */
		/* the latest check has reported that new connections reach a different server */
		bool found_another;
	} recheck;
	struct {
		uint64_t limit_ms; /* the protocol sets it to the URI's connect_timeout, if there is one */
		uint64_t began_ms;
		uint64_t ended_ms; /* UINT64_MAX until a connection works */
	} opening;
	struct {
		struct idem_timer timer;
		uint64_t at_ms, unix_ms; /* when the process was last seen running, by both clocks */
	} awake;
	const char *schema; /* the name of its SQL schema, or NULL */
	bool retired;       /* see retire.h */
	struct doubt_index index;
	struct reporter reporter;
	void (*observe)(void *data, enum idem_condition condition, uint64_t value); /* may be NULL */
	void *observe_data;
	struct {
		bool was_checked;
		enum idem_eviction value;
	} eviction; /* the result of the last check, for an observer that is set after it */
};

/* Describes one kind of store, such as Redis.  The shared code in this folder calls these functions. */
struct protocol {
	struct idem_store_ops ops; /* SERVER_STORE_OPS(name) */
	const char *title;         /* for messages: "Redis" */
	/* the sizes of the protocol's structs, which the shared code allocates and zeroes */
	size_t store_size, call_size, page_size, watchers_size;
	size_t payload_max;
	/*
	 * If true, call.c ends each call after timeout_ms.  If false, the connections' timers must do that.
	 */
	bool has_deadlines;
	const char *index_cure; /* tells the operator how to fix the state INDEX_DENIED */
	bool counts_news;       /* true if the server counts changes to the keys in doubt: see ../recount.h */

	/* Parses the URI and opens connections.  Returns the same as idem_server_store_open(). */
	int (*open)(struct server_store *core, char *why, size_t cap);
	/* Closes all connections, which finishes the calls that were sent.  Also runs after open() fails. */
	void (*close)(struct server_store *core);
	/* Optional.  Is called after core->retired has been set, and must only start timers. */
	void (*retire)(struct server_store *core);
	/* Optional.  Implements idem_store_rest(). */
	bool (*rest)(struct server_store *core);
	/*
	 * Is called when the process resumes after a suspension.  It must call idem_connection_thaw() on each
	 * connection that carries calls.
	 */
	void (*thaw)(struct server_store *core);
	/*
	 * These send or queue a new compare-and-swap, or a page of a scan, and must not answer it.  They
	 * return IDEM_PENDING, or an error if nothing was sent.
	 */
	int (*start)(struct call *call);
	int (*start_page)(struct call *call);
	/* Optional.  Is called when the caller cancels a page that is not in the queue. */
	void (*page_cancelled)(struct call *call);
	/* Optional.  Implements idem_scan_select_scope(). */
	void (*select_scope)(struct idem_scan *scan, const uint8_t *scope);
	/* Sends the waiting calls, or fails them if no connection can be expected. */
	void (*take_turn)(struct server_store *core);
	/*
	 * Begins a check that a new connection reaches the same server.  The check must end with
	 * idem_server_store_finish_recheck(), unless the store is closed first.
	 */
	void (*recheck)(struct server_store *core);
	/*
	 * Sends what idem_index_compose() returns, now or when a connection is free.  If index.closing is
	 * set, it must send at once, because the loop will not run again.
	 */
	void (*sync_index)(struct server_store *core);
	/* Is called after a watch was added.  is_first is true if it is the first watch of its cell. */
	void (*watched)(struct server_store *core, struct watchers *watchers, bool is_first);
	/* Is called after the last watch of a cell was removed.  watchers is freed afterwards. */
	void (*unwatched)(struct server_store *core, struct watchers *watchers);
};

/* Opens a store.  Returns IDEM_OK, IDEM_E_INVALID (see why) or IDEM_E_NOMEM. */
int idem_server_store_open(const struct protocol *protocol, const struct server_store_options *options,
                           struct idem_store **ret_store, char *why, size_t cap) IDEM_MUST_CHECK;

/* These implement struct idem_store_ops (idem/store.h) for every store on a server. */
int idem_server_store_cas(struct idem_store *store, struct idem_io *io);
void idem_server_store_cancel(struct idem_store *store, struct idem_io *io);
int idem_server_store_watch(struct idem_store *store, struct idem_watch *watch);
void idem_server_store_unwatch(struct idem_store *store, struct idem_watch *watch);
void idem_server_store_close(struct idem_store *store);
int idem_server_store_scan(struct idem_store *store, struct idem_scan *scan);
void idem_server_store_scan_cancel(struct idem_store *store, struct idem_scan *scan);

#define SERVER_STORE_OPS(kind)                                                                               \
	{                                                                                                    \
		.name = (kind), .cas = idem_server_store_cas, .cancel = idem_server_store_cancel,            \
		.release = idem_release_payload, .prefetch = idem_store_skip_prefetch,                       \
		.watch = idem_server_store_watch, .unwatch = idem_server_store_unwatch,                      \
		.close = idem_server_store_close, .scan = idem_server_store_scan,                            \
		.scan_cancel = idem_server_store_scan_cancel                                                 \
	}

static inline uint64_t
idem_server_store_read_clock_ms(const struct server_store *core)
{
	return core->options.loop->ops->now_ms(core->options.loop);
}

/* Starts a timer that does not delay the shutdown of the hosting program. */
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

/* ---- opening: see ../on_server.h ---- */

/*
 * Returns when the latest "opening" has ended: the time in which calls wait for a working connection.  If it
 * has not ended yet, returns its deadline.
 */
static inline uint64_t
idem_server_store_get_opening_end_ms(const struct server_store *core)
{
	uint64_t default_ms = core->index.role >= INDEX_GATEWAY ? GATEWAY_OPENING_MS : PROGRAM_OPENING_MS;
	uint64_t until_ms =
		core->opening.began_ms + (core->opening.limit_ms > 0 ? core->opening.limit_ms : default_ms);

	return core->opening.ended_ms < until_ms ? core->opening.ended_ms : until_ms;
}

static inline bool
idem_server_store_is_opening(const struct server_store *core)
{
	return idem_server_store_read_clock_ms(core) < idem_server_store_get_opening_end_ms(core);
}

/*
 * These begin and end the "opening": the time in which calls wait for a working connection.  The opening must
 * end before a call is sent.  It ends by itself when a connection comes up.  In other cases, the protocol
 * must end it.
 */
void idem_server_store_begin_opening(struct server_store *core);
void idem_server_store_end_opening(struct server_store *core);
/*
 * Postpones the calls' deadlines, so that the wait for a first connection does not count against their
 * timeout.  Only this folder uses it.
 */
void idem_server_store_postpone_calls(struct server_store *core);

/* ---- a frozen process: only this folder uses these ---- */

void idem_server_store_watch_clocks(struct server_store *core);
/* Calls the protocol's thaw() if the process was suspended.  Never calls a caller's done(). */
void idem_server_store_notice_thaw(struct server_store *core);

/* ---- conditions ---- */

/* Passes a condition of idem/condition.h to the observer.  The protocol must report the message itself. */
void idem_server_store_signal_condition(const struct server_store *core, enum idem_condition condition,
                                        uint64_t value);
/* Passes the result of a check to the observer, and keeps it for a later one. */
void idem_server_store_signal_eviction(struct server_store *core, enum idem_eviction eviction);
/*
 * These signal IDEM_CONDITION_DATA_LOST or IDEM_CONDITION_SERVER_CHANGED, and also report a message.  The
 * argument "evidence" ends the message, and says what was seen and what to do.  Call them once per event.
 */
void idem_server_store_report_data_lost(struct server_store *core, const char *server, const char *evidence);
void idem_server_store_report_server_changed(struct server_store *core, const char *server,
                                             const char *evidence);

/* ---- the recheck: does a new connection reach the same server? ---- */

/* Ends a recheck, and schedules the next one.  why is NULL, or the reason why this one has failed. */
void idem_server_store_finish_recheck(struct server_store *core, const char *why);
/*
 * Reports that a new connection reaches a different server than the open connections.  Each check reports
 * this at most once.
 */
void idem_server_store_report_other_server(struct server_store *core, const char *server, bool was_promoted);
/*
 * Returns a number that differs between processes, even in containers that start together.  It is not fit for
 * secrets.
 */
uint64_t idem_server_store_get_random(void);

/* ---- calls ---- */

/*
 * A call is a compare-and-swap, or one page of a scan.
 *
 * A call in the queue has had no effect, and the shared code in this folder owns it.  Any other call counts
 * as sent, and the protocol must finish it or queue it again.  A sent call may fail only with IDEM_E_INDOUBT,
 * unless the protocol knows that the server wrote nothing.  The caller can cancel during any callback, so
 * check io or scan for NULL before each use.
 */
struct call {
	struct server_store *core;
	struct idem_io *io; /* the caller's request, if this is a compare-and-swap */
	/* the caller's scan, for a page; io and scan become NULL when the call is answered or cancelled */
	struct idem_scan *scan;
	TAILQ_ENTRY(call) by_age, in_queue;
	struct idem_timer pause; /* while this timer is armed, the call waits outside the queue */
	bool waiting;            /* the call is in the queue, or pausing */
	/* the call reads a cell for a scan, so it gets the payload even if the fingerprint differs */
	bool for_scan;
	unsigned again;    /* the protocol may count its retries here */
	void *payload;     /* the copy of io->seen.payload, until the answer hands it over */
	uint64_t until_ms; /* the deadline */
};

/* Starts a compare-and-swap for the protocol's own use.  Returns IDEM_PENDING, or an error. */
int idem_server_store_start(struct server_store *core, struct idem_io *io, bool for_scan) IDEM_MUST_CHECK;
/*
 * These put a call at the end of the queue, or at its front.  The call must not have been answered or
 * cancelled.
 */
void idem_server_store_queue(struct call *call);
void idem_server_store_queue_first(struct call *call);
/* Queues a call after a pause.  The call belongs to the server store during the pause, too. */
void idem_server_store_queue_later(struct call *call, uint64_t after_ms);
/* Takes the first call out of the queue.  Returns NULL if the queue is empty. */
struct call *idem_server_store_dequeue(struct server_store *core);
/* Takes this call out of the queue. */
void idem_server_store_leave_queue(struct call *call);
/* Makes the loop call the protocol's take_turn(), if calls are waiting. */
void idem_server_store_schedule_turn(struct server_store *core);
/*
 * Copies the payload into io->seen, if the caller may see it.  Pass NULL as data if the server sent no
 * payload.  Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_CORRUPT if the caller may see the payload but data is
 * NULL.
 */
int idem_server_store_keep_payload(struct call *call, const void *data, size_t len) IDEM_MUST_CHECK;
/* Calls the caller's done(), unless the call was answered or cancelled before.  Does not free the call. */
void idem_server_store_answer(struct call *call, int status);
/* Calls idem_server_store_answer(), and frees the call. */
void idem_server_store_finish(struct call *call, int status);
/* The first sets up the lists of calls, and the second cancels all calls.  Only store.c uses them. */
void idem_server_store_calls_init(struct server_store *core);
void idem_server_store_calls_close(struct server_store *core);

/* ---- connections ---- */

enum connection_state {
	CONNECTION_CLOSED,
	CONNECTION_WAITING, /* for the next attempt to connect */
	CONNECTION_DIALING,
	/* connected, but not checked yet; the only state that the Redis or PostgreSQL code sets itself */
	CONNECTION_GREETING,
	CONNECTION_UP,
};

/* A connection to a server, which is made again whenever it fails. */
struct connection {
	struct server_store *core;
	const struct connection_ops *ops;
	const struct connection_user *user;
	void *user_data;
	enum connection_state state;
	struct idem_timer timer;
	struct idem_fd watch; /* the protocol sets fd */
	unsigned readiness;
	uint64_t dialed_ms; /* when the latest attempt to connect began */
	uint64_t up_ms;     /* when the connection came up */
	/* changes when the connection fails or is closed; compare it before and after a callback */
	unsigned life;
	bool broke; /* the connection was up, and has not come back yet */
	/*
	 * the connection is in an outage (it has failed, or is slow to connect), so calls do not wait for it
	 */
	bool tried;
	bool leaving; /* the connection is about to be replaced, so no new call may be sent on it */
	/* the pause after the last refused login; reset to 0 when the connection comes up */
	uint64_t refused_ms;
	struct {
		struct idem_timer timer;
		struct resolution *resolution; /* the lookup in progress, or NULL */
		char host[HOST_MAX + 1];
	} follow;
	char server[SERVER_NAME_MAX]; /* the protocol sets it, for messages; may be empty */
};

/* The Redis or PostgreSQL code implements these functions, and the shared code calls them. */
struct connection_ops {
	/*
	 * Starts connecting, and must set the connection's timer.  The attempt must end in
	 * idem_connection_mark_up() or idem_connection_fail().
	 */
	void (*dial)(struct connection *connection);
	/* Is called when the socket is ready for what idem_connection_set_events() has asked. */
	void (*ready)(struct connection *connection, unsigned readiness);
	/* Is called when the connection's timer expires. */
	void (*time_is_over)(struct connection *connection);
	/* Releases the socket after a failure or a close, and fails everything that still awaits a reply. */
	void (*drop)(struct connection *connection);
	/* Returns true if drop() would lose a call.  A planned reconnect waits until this returns false. */
	bool (*is_busy)(const struct connection *connection);
	/*
	 * Sends a ping on a connection that is up, and runs no callback.  Until the reply comes, no
	 * compare-and-swap or scan may be sent.  After the reply, the Redis or PostgreSQL code must call
	 * idem_server_store_end_opening().
	 */
	void (*ping)(struct connection *connection);
};

/* Describes what a connection is used for.  The callbacks may close the connection. */
struct connection_user {
	/*
	 * The TROUBLE_ kind under which outages are reported.  With TROUBLE_RECHECK, a failure ends the
	 * recheck instead.
	 */
	unsigned trouble;
	const char *outage; /* the report of an outage begins with these words */
	void (*up)(struct connection *connection);
	void (*down)(struct connection *connection); /* optional */
};

void idem_connection_init(struct connection *connection, struct server_store *core,
                          const struct connection_ops *ops, const struct connection_user *user,
                          void *user_data);
/* Connects in a later turn of the event loop, and again after every failure. */
void idem_connection_open(struct connection *connection);
/*
 * Closes the connection, and calls drop() but not down().  Does nothing if the connection is closed already,
 * or its struct is zeroed.
 */
void idem_connection_close(struct connection *connection);
/* Marks the connection as usable once the server has passed the first checks, and calls up(). */
void idem_connection_mark_up(struct connection *connection);
/* Ends the connection or the attempt to connect, if there is one.  Calls drop(), then down(). */
void idem_connection_fail(struct connection *connection, const char *why);
/* Is like idem_connection_fail(), but for a refused login: the pause before reconnecting grows each time. */
void idem_connection_back_off(struct connection *connection, const char *why);
/*
 * Ends an attempt to connect, and tries again after the pause.  Reports no outage.  Calls drop(), but not
 * down().
 */
void idem_connection_postpone(struct connection *connection, uint64_t pause_ms);
/* Replaces a connection that is up, at once and without an outage.  Calls drop(), then down(). */
void idem_connection_renew(struct connection *connection);
/*
 * After the process was suspended, pings the connection, or starts connecting again.  Never calls a caller's
 * done().
 */
void idem_connection_thaw(struct connection *connection);
/*
 * Resolves host every RESOLVE_MS while the connection stays up.  When host no longer resolves to the peer of
 * watch.fd, sets connection->leaving, and reconnects as soon as the connection is not busy.  host may be an
 * address, but not a path.
 */
void idem_connection_follow(struct connection *connection, const char *host);
/*
 * Sets connection->leaving, and reconnects as soon as the connection is not busy.  Does nothing unless it is
 * up.
 */
void idem_connection_move(struct connection *connection);
/*
 * Returns true if the connection came up before the latest recheck() began, and is not about to be replaced.
 * A connection that came up later may have reached a newer server than that check did.
 */
bool idem_connection_predates_recheck(const struct connection *connection);
/* Undoes idem_connection_follow() and idem_connection_move().  Only this folder uses it. */
void idem_connection_unfollow(struct connection *connection);
/* Counts a slow attempt to connect as an outage from now on, and calls down().  The attempt continues. */
void idem_connection_mark_overdue(struct connection *connection, const char *why);
/*
 * Returns how much longer calls will wait for the store's first connection.  An attempt to connect may use
 * all of this time.  Returns 0 during an outage.
 */
uint64_t idem_connection_get_patience_ms(const struct connection *connection);
/*
 * Returns the time limit for one step of connecting: usual_ms, or more while calls still wait for the store's
 * first connection.
 */
uint64_t idem_connection_get_step_ms(const struct connection *connection, uint64_t usual_ms);
/* Starts the timer that calls time_is_over().  Use this function only between dial() and drop(). */
void idem_connection_arm(struct connection *connection, uint64_t after_ms);
/*
 * Sets the events for which ready() is called.  Returns false if the loop cannot watch the socket, which
 * never happens if readiness is 0.
 */
bool idem_connection_set_events(struct connection *connection, unsigned readiness);

/* ---- watches ---- */

/* Lists all watches of one cell. */
struct watchers {
	struct watchers *next; /* in its bucket */
	struct idem_id id;
	struct idem_watch *watches;
};

/* Returns the watchers of a cell, or NULL if it has no watch. */
struct watchers *idem_server_store_find_watchers(const struct server_store *core, const struct idem_id *id);
/*
 * Calls changed() of each watch, except those that are added meanwhile.  The callbacks may remove watches,
 * which may free any struct watchers, including this one.
 */
void idem_server_store_wake_watchers(struct server_store *core, const struct watchers *watchers);
/* Frees all watchers.  Only store.c uses it. */
void idem_server_store_free_watchers(struct server_store *core);

#endif
