/*
 * The inside of the PostgreSQL store, which implements a protocol for the server store (../server/store.h).
 * Its files follow from the bottom up, and each uses only those before it.
 *
 *   why.c            explains the errors of libpq and of the server
 *   uri.c            parses the URI
 *   columns.c        writes array parameters, and reads the fields of results
 *   cell.c           reads a cell from a row
 *   composite.c      expands the answer of swap_one() or claim_one() into a row
 *   login.c          logs in at one host, and identifies its server
 *   connect.c        connects to the newest primary, on threads
 *   statement.c      sends a statement over a link, and tells how it ended
 *   timeline.c       shares the newest primary's timeline with other workers
 *   link.c           makes a connection, and checks its server
 *   survey.c         checks for lost data and for missing rights
 *   hints.c          wakes watches, by LISTEN or by polling
 *   batch.c          sends many compare-and-swaps as one statement
 *   scan.c           lists all cells or the doubts, page by page
 *   index.c          updates the index of doubts
 *   sweep.c          deletes expired cells
 *   primary_check.c  looks for a newer primary among the hosts that were down
 *   recheck.c        checks that a new connection reaches the same server
 *   pool.c           gives work to the connections
 *   store.c          joins these files into a store
 *   transaction.c    records a response in a service's own transaction, without a store
 */
#ifndef IDEM_STORES_POSTGRES_INTERNAL_H
#define IDEM_STORES_POSTGRES_INTERNAL_H

#include <limits.h>

#include <libpq-fe.h>

#include <idem/postgres.h>

#include "../offload.h"
#include "../server/store.h"
#include "uri.h"

/* These are the results of the SQL functions schema_version() and greet(). */
#define SCHEMA_VERSION 3
#define GATEWAY_VERSION 2
/*
 * An SQL condition, in which %1$s stands for the schema: it is true if the store can use the schema.  The
 * version does not tell that, because the fast path and the index of doubts were added within version 3.
 * gateway_version() came with that version.  The condition reads only the catalog, so it needs no privileges.
 */
#define IS_SCHEMA_CURRENT                                                                                    \
	"(SELECT pg_catalog.count(DISTINCT proname) OPERATOR(pg_catalog.=) 9 FROM pg_catalog.pg_proc "       \
	"WHERE pronamespace OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace('\"%1$s\"') "                  \
	"AND proname OPERATOR(pg_catalog.=) ANY ('{gateway_version,swap_one,swap_many,claim_one,"            \
	"doubt_index_state,sync_doubts,search_doubts,update_doubts,page_doubts}'))"
/* The revision of schema.sql within its version.  The store works with every revision. */
#define SCHEMA_REVISION 1
/* An SQL expression like IS_SCHEMA_CURRENT, for the revision of a schema.  It is 0 before Idem 0.15. */
#define READ_SCHEMA_REVISION                                                                                 \
	"(SELECT coalesce(substring(prosrc FROM 'revision_([0-9]+)')::integer, 0) FROM pg_catalog.pg_proc "  \
	"WHERE pronamespace = pg_catalog.to_regnamespace('\"%1$s\"') "                                       \
	"AND proname = 'schema_version' AND pronargs = 0)"
/* All connections but one are closed when they have had no work for this long. */
#define IDLE_MS 10000

/* ---- trouble ---- */

enum {
	TROUBLE_SCHEMA = TROUBLE_OWN,
	TROUBLE_DURABILITY,
	TROUBLE_ISOLATION,
	TROUBLE_WARNING,
	TROUBLE_STATEMENT,
	TROUBLE_OLD_PRIMARY,
	TROUBLE_LOCKED,
	TROUBLE_NO_WORK,
	TROUBLE_EXTRA,
	TROUBLE_SURVEY,
	TROUBLES
};

_Static_assert(TROUBLES <= TROUBLES_MAX, "the server store has room for all kinds");

/* ---- why ---- */

struct postgres_shared;

/* Joins a message of libpq, which may have several lines and ends in a newline, into one line. */
void idem_postgres_join_lines(const char *message, char *line, size_t cap);
/* Writes why a connection has failed, and the fix if one is known. */
void idem_postgres_explain_connection(const PGconn *conn, char *why, size_t cap);
/* Tells whether a valid login has failed at the role's or the database's limit of connections. */
bool idem_postgres_is_at_limit(const char *message);
/* Writes why a schema is refused, and the command that upgrades it. */
void idem_postgres_explain_outdated(const char *schema, char *why, size_t cap);
/* Writes why the server has refused a statement, and the fix if one is known. */
void idem_postgres_explain(const struct postgres_shared *shared, const PGresult *result, char *why,
                           size_t cap);

/* ---- login ---- */

/*
 * Identifies a server.  A standby starts the next timeline when it is promoted.  Members are zero if the
 * server does not reveal them.
 */
struct lineage {
	uint64_t system; /* the same for a primary and all of its standbys */
	uint32_t timeline;
	char started[32]; /* its start time in seconds, which distinguishes it from a copy */
};

/* Returns true if other has taken over from one, directly or through further promotions. */
bool idem_postgres_is_older(const struct lineage *one, const struct lineage *other);

/* The result of an attempt to connect. */
struct reached {
	PGconn *conn; /* NULL if the attempt has failed */
	struct lineage lineage;
	bool unheard;      /* some host has not said whether it is a primary */
	bool refused;      /* a host has refused the role or the password */
	bool by_name;      /* the address of conn came from resolving its host */
	bool rival;        /* another host is an older primary */
	char why[WHY_MAX]; /* why it has failed, with the hosts' names */
};

/* These settings distinguish the hosts of a URI.  Each is a list with one element per host. */
enum { PART_HOST, PART_ADDRESS, PART_PORT, PARTS };
extern const char *const idem_postgres_parts[PARTS];

struct login {
	const char *conninfo;
	const char *parts[PARTS]; /* each overrides the URI, unless it is NULL */
	const char *password;     /* overrides the URI, unless it is empty */
	const char *authorities;  /* if not NULL, this file and verify-full override the URI */
	bool may_trust_system;    /* the URI has sslrootcert=system, so that is tried next */
	bool has_address;         /* the URI sets hostaddr */
	bool only_host;
	uint64_t timeout_ms;       /* for a statement */
	uint64_t address_ms;       /* for the login at one address */
	uint64_t patient_until_ms; /* until then, the last address and the statements may take longer */
};

/* Logs in at one host, and identifies its server.  It blocks, and its thread must be busy (offload.h). */
void idem_postgres_login(const struct login *login, struct reached *ret);

/* ---- dial ---- */

/*
 * Connects on a busy thread.  session_attrs, if not NULL, overrides the URI's target_session_attrs.  The
 * caller frees the result, which may be NULL.  Unless its status is CONNECTION_OK, why has the cause.
 */
PGconn *idem_postgres_dial(const struct login *login, const char *session_attrs, char *why, size_t cap);
/* Pauses a busy thread until the socket has one of the events of poll(2).  False: not in time. */
bool idem_postgres_await(const PGconn *conn, short events, uint64_t until_ms);
/* The name must be one of libpq's. */
const PQconninfoOption *idem_postgres_find_setting(const PQconninfoOption *settings, const char *name);
/* Reads the monotonic clock, for threads that cannot use the loop's. */
uint64_t idem_postgres_read_clock_ms(void);

/* ---- connect ---- */

/*
 * Connects to the writable host that was promoted last.  It blocks.  A silent host is given up no sooner than
 * after patience_ms.
 */
void idem_postgres_reach(const struct postgres_uri *uri, uint64_t timeout_ms, uint64_t patience_ms,
                         struct reached *ret);

struct attempt;

/*
 * Runs idem_postgres_reach() on a thread.  It takes over before, which may be NULL, cancels its statement and
 * closes it.  Unless the attempt is cancelled, the loop later calls then(), which takes over the new
 * connection.  Returns IDEM_OK, IDEM_E_NOMEM or IDEM_E_SYSTEM.
 */
int idem_postgres_connect(struct attempt **ret, struct postgres_shared *shared, PGconn *before,
                          uint64_t patience_ms, void (*then)(void *data, struct reached *reached),
                          void *data) IDEM_MUST_CHECK;
void idem_postgres_connect_cancel(struct attempt *attempt);

/* ---- survey ---- */

struct link;

/* A response that this store has recorded.  If it is gone before its time, the server has lost data. */
struct witness {
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* 0 if there is no witness */
};

/* A store keeps the witness that the last survey found, and the newest one since. */
enum { WITNESS_FOUND, WITNESS_NEWEST, WITNESSES };

struct survey {
	struct witness witnesses[WITNESSES];
	int64_t started_us, table_file; /* when the server was started, and the file of the cells */
	uint64_t next_ms;
	bool may_use_fast_path; /* the role has the rights, and its isolation level fits */
	bool may_use_index;     /* the role has the rights for the index of doubts */
};

/* Sends a survey.  The link must be free, or greeting: it then comes up after the answer. */
void idem_postgres_survey_send(struct link *link);
void idem_postgres_survey_note_record(struct postgres_shared *shared, const struct idem_id *id,
                                      const struct idem_cell *cell, uint64_t retain_ms);

/* ---- link ---- */

/* Tells how a statement has ended. */
enum ending {
	ENDED_DONE,    /* it was committed */
	ENDED_REFUSED, /* it failed, and wrote nothing */
	ENDED_LOST,    /* its outcome is unknown */
};

/* Is called once for each statement that was sent.  The link owns the result, which may be NULL. */
typedef void statement_ended(struct link *link, enum ending ending, const PGresult *result);

/* A connection to PostgreSQL, which runs one statement at a time. */
struct link {
	struct connection base;
	struct postgres_shared *shared;
	/* Is called after a good greeting, and must lead to idem_postgres_link_mark_up() or a failure. */
	void (*greeted)(struct link *link);
	/* Optional.  Returns true if a failed attempt is to be repeated as slowly as a refused login. */
	bool (*can_back_off)(const struct link *link);
	/* Optional.  Is called when the link is up, and has no statement. */
	void (*idle)(struct link *link);
	/* Receives notifications.  Only the listener has it. */
	void (*notified)(struct link *link, const PGnotify *notice);
	struct attempt *attempt;
	PGconn *conn;
	struct lineage lineage;         /* of the server */
	bool unheard, refused, by_name; /* copied from struct reached */
	statement_ended *current;       /* the callback of the running statement, or NULL */
	PGresult *result;               /* that statement's latest result */
	bool warned;                    /* that statement has caused a warning */
	bool pooled;                    /* a pooler stands between the link and the server */
	bool is_suspect;                /* a new connection has reached another server */
	uint64_t limit_waited_ms;       /* for a free connection, since it was last up */
	bool clock_known;
	int64_t clock_us;                /* the server's clock minus the loop's */
	int64_t started_us;              /* the start time of the server that lineage describes */
	struct witness asked[WITNESSES]; /* what its running survey has asked for */
};

/* The part of a store that every link can use. */
struct postgres_shared {
	struct server_store core;
	struct postgres_uri uri;
	struct lineage newest;               /* the newest primary so far; older ones are refused */
	char newest_server[SERVER_NAME_MAX]; /* the address of that primary, or "" if unknown */
	struct survey survey;
	bool has_worked; /* a link has been up, so uri.schema can no longer change */
};

/*
 * Tells the other workers of a server that was reached, or of a newer primary that this store knows.  If they
 * know an even newer one, sets shared->newest to that.
 */
void idem_postgres_share_timeline(struct postgres_shared *shared, const struct lineage *reached);

void idem_postgres_link_init(struct link *link, struct postgres_shared *shared,
                             const struct connection_user *user, void *user_data);
/* Connects a closed link for the last statement of a closing store.  It blocks, and returns false on failure.
 */
bool idem_postgres_link_connect_now(struct link *link);
/* Marks a link as usable, after it has passed all checks. */
void idem_postgres_link_mark_up(struct link *link);
/*
 * Reports that a server is on an older timeline than the newest primary.  has_moved is true if its address
 * now leads to that primary.
 */
void idem_postgres_report_old_primary(struct postgres_shared *shared, const char *server,
                                      const struct lineage *lineage, bool has_moved);
/* Writes "host:port", or "" if libpq does not know the host. */
void idem_postgres_format_server_name(const PGconn *conn, char name[SERVER_NAME_MAX]);
/* Fails the link if another server has taken over from its server. */
void idem_postgres_link_leave_old_primary(struct link *link);
/* Notes the server's clock.  at_us is a timestamptz, which counts microseconds since 2000. */
void idem_postgres_link_set_clock(struct link *link, int64_t at_us);

/* ---- statement ---- */

/* A parameter of a statement, in binary form. */
struct parameter {
	Oid type;
	const void *data;
	size_t len;
};

/* Returns true if the link is up, and can take a statement. */
bool idem_postgres_link_is_free(const struct link *link);
/*
 * Sends a statement on a link that is free or greeting.  %s in text stands for the schema.  After IDEM_OK,
 * ended() is called later, never from inside this function.  After IDEM_E_NOMEM or IDEM_E_UNAVAILABLE,
 * nothing was sent, and the link is about to fail.
 */
int idem_postgres_send(struct link *link, statement_ended *ended, const char *text, int count,
                       const struct parameter *parameters) IDEM_MUST_CHECK;
/* Writes and reads what the socket is ready for. */
void idem_postgres_handle_ready(struct connection *connection, unsigned readiness);
/* Ends the running statement, and calls its callback. */
void idem_postgres_statement_end(struct link *link, enum ending ending);
/* Calls idem_connection_fail() with a message that may have several lines. */
void idem_postgres_fail(struct link *link, const char *why);

/* ---- columns ---- */

#define OID_BOOL 16
#define OID_BYTEA 17
#define OID_INT8 20
#define OID_INT4 23
#define OID_TEXT 25
#define OID_TIMESTAMPTZ 1184
#define OID_BOOL_ARRAY 1000
#define OID_BYTEA_ARRAY 1001
#define OID_TEXT_ARRAY 1009
#define OID_INT8_ARRAY 1016
#define OID_TIMESTAMPTZ_ARRAY 1185

/* A growing one-dimensional array, in PostgreSQL's binary form. */
struct column {
	unsigned char *data;
	size_t len, cap;
	unsigned count;
	bool failed; /* an allocation has failed since the array was begun */
};

void idem_postgres_column_begin(struct column *column, Oid element);
void idem_postgres_column_put(struct column *column, const void *data, size_t len);
void idem_postgres_column_put_null(struct column *column);
void idem_postgres_column_put_int8(struct column *column, int64_t value);
void idem_postgres_column_put_bool(struct column *column, bool value);
/* Returns the element of an array that has exactly one.  It points into the array. */
struct parameter idem_postgres_column_get_only(const struct column *column, Oid element);
void idem_postgres_column_end(struct column *column, bool keep_memory);
void idem_postgres_put_int4(unsigned char *at, uint32_t value);
/* These read a field of a result.  They return false if it is NULL, or has another length. */
bool idem_postgres_get_int4(const PGresult *result, int row, int field, int32_t *ret);
bool idem_postgres_get_int8(const PGresult *result, int row, int field, int64_t *ret);
bool idem_postgres_get_bytes(const PGresult *result, int row, int field, void *ret, size_t len);
bool idem_postgres_is_true(const PGresult *result, int row, int field);

/* ---- cell ---- */

/* These are the fields of the rows that swap() and list() return. */
enum {
	FIELD_NUMBER = 0, /* swap() */
	FIELD_OUTCOME,
	FIELD_SCOPE = 0, /* list() */
	FIELD_KEY,
	FIELD_AT, /* both */
	FIELD_TAG,
	FIELD_STATE,
	FIELD_ATTEMPT,
	FIELD_LEASE,
	FIELD_RETAIN,
	FIELD_WRITTEN,
	FIELD_FINGERPRINT,
	FIELD_PAYLOAD, /* list() returns only its beginning */
	CELL_FIELDS
};

/* The names of the states in SQL, indexed by enum idem_state. */
extern const char *const idem_postgres_states[];
/* Reads a cell from a row, without its payload.  Returns IDEM_OK or IDEM_E_CORRUPT. */
int idem_postgres_get_cell(const PGresult *result, int row, struct idem_cell *ret) IDEM_MUST_CHECK;

/* ---- composite ---- */

/*
 * Turns a result with one composite value into a new one with CELL_FIELDS fields, which has no row if the
 * value is NULL.  The caller clears it.  Returns NULL if the value is invalid, or memory is short.
 */
PGresult *idem_postgres_expand_composite(const PGresult *result);

/* ---- batch ---- */

/* A statement has at most so many steps.  With their followers, they answer at most so many calls. */
#define BATCH_MAX 256
#define BATCH_CALLS_MAX 1024
/* A batch takes no further call that would make its payloads longer than this. */
#define BATCH_BYTES ((size_t)4 << 20)

enum {
	COLUMN_SCOPE,
	COLUMN_KEY,
	COLUMN_EXPECT,
	COLUMN_TAG,
	COLUMN_STATE,
	COLUMN_ATTEMPT,
	COLUMN_LEASE,
	COLUMN_RETAIN,
	COLUMN_FINGERPRINT,
	COLUMN_PAYLOAD,
	COLUMN_WANT,
	COLUMN_WAIT,
	COLUMN_NOT_AFTER,
	COLUMN_RIDER,
	COLUMN_RIDER_RETAIN,
	COLUMNS
};

/* The functions that run compare-and-swaps.  All but swap() are the fast path. */
enum function { FUNCTION_SWAP, FUNCTION_SWAP_ONE, FUNCTION_SWAP_MANY, FUNCTION_CLAIM_ONE };

/* A compare-and-swap in progress. */
struct swap {
	struct call base;
	size_t step;   /* of its batch, from 0 on */
	bool follows;  /* it was not sent, and that step is its leader's */
	bool alone;    /* it needs a batch of its own, because its last batch failed */
	bool declined; /* the fast path has declined it */
	bool unhinted; /* its row stays locked, so it does not ask for a hint, which would need that lock */
};

/* One connection of the pool, with the calls that it is running. */
struct batch {
	struct postgres_store *store;
	struct link link;
	struct call *page; /* the page of a scan, while its statement runs */
	struct call *calls[BATCH_CALLS_MAX];
	size_t count;
	size_t steps;           /* the number of calls that were sent */
	enum function function; /* that they were sent to */
	uint64_t used_ms;       /* when it was opened, or last took calls */
	struct column columns[COLUMNS];
};

/* Sends the swaps at the front of the queue.  The link must be free. */
void idem_postgres_batch_send(struct batch *batch);

/* ---- sweep ---- */

struct sweep {
	struct postgres_store *store;
	struct idem_timer timer;
	bool due, busy;
	uint64_t table_bytes; /* the table's size at the last sweep, or 0 before the first */
};

void idem_postgres_sweep_init(struct sweep *sweep, struct postgres_store *store);
/* Sends a sweep if one is due.  The batch's link must be free. */
void idem_postgres_sweep_if_due(struct sweep *sweep, struct batch *batch);

/* ---- primary_check ---- */

struct primary_check {
	struct idem_timer timer;
	struct attempt *attempt;
};

/*
 * Fails the links to old primaries after an attempt to connect.  If a host has not answered (unheard), it
 * schedules another attempt, and waits longer after a refused login.
 */
void idem_postgres_primary_check_update(struct postgres_store *store, bool unheard, bool refused);
/* Fails each link whose server another one has taken over from. */
void idem_postgres_leave_old_primary(struct postgres_store *store);
void idem_postgres_primary_check_close(struct postgres_store *store);

/* ---- recheck ---- */

struct recheck {
	struct attempt *attempt; /* the attempt in progress, or NULL */
	struct lineage lineage;  /* of the server that the latest check reached */
	char server[SERVER_NAME_MAX];
};

/* Implements the protocol's recheck(). */
void idem_postgres_recheck(struct server_store *core);
/* If the link is suspect and free, asks whether its server is a second primary, and then moves it. */
void idem_postgres_recheck_if_suspect(struct link *link);

/* ---- hints ---- */

/* The watchers of a cell, with the lock whose end they wait for. */
struct lock_watchers {
	struct watchers base;
	struct idem_tag tag; /* of the lock that a call has found, or zero */
};

struct hints {
	struct postgres_store *store;
	struct link link;
	struct idem_timer timer;       /* for the next ping or poll */
	struct lock_watchers **polled; /* what the running poll asks for; NULL where one was freed */
	size_t polled_count;
	size_t poll_from;    /* the bucket that the next poll begins with */
	uint64_t watched_ms; /* when the last watch ended */
	bool due, polling;
	bool listening; /* LISTEN is in effect */
	bool pooled;    /* a pooler makes LISTEN useless */
};

void idem_postgres_hints_init(struct hints *hints, struct postgres_store *store);
/* Closes the listener's connection. */
void idem_postgres_hints_stop_listening(struct hints *hints);
void idem_postgres_hints_close(struct hints *hints);
/* Sends a poll if one is due.  The batch's link must be free. */
void idem_postgres_hints_poll_if_due(struct hints *hints, struct batch *batch);
/* These implement the protocol's watched() and unwatched(). */
void idem_postgres_hints_add_watch(struct server_store *core, struct watchers *watchers, bool is_first);
void idem_postgres_hints_forget_watchers(struct server_store *core, struct watchers *watchers);
/* Notes that a call has found the cell locked, so that its watches are woken when this lock ends. */
void idem_postgres_hints_note_lock(struct hints *hints, const struct idem_id *id, const struct idem_tag *tag);

/* ---- scan ---- */

/* Sends the page at the front of the queue.  The link must be free. */
void idem_postgres_page_send(struct batch *batch);
void idem_postgres_select_scope(struct idem_scan *scan, const uint8_t *scope);

/* ---- index ---- */

/* Sends the message of a closing store.  It blocks. */
void idem_postgres_index_send_last(struct postgres_store *store);
/* Sends the message that waits for a connection, if the batch's link is free. */
void idem_postgres_index_sync_if_due(struct batch *batch);

/* ---- pool ---- */

void idem_postgres_pool_open(struct postgres_store *store);
void idem_postgres_pool_close(struct postgres_store *store);
/* These implement the protocol's retire(), rest(), thaw(), sync_index(), start(), start_page() and
 * take_turn(). */
void idem_postgres_retire(struct server_store *core);
bool idem_postgres_rest(struct server_store *core);
void idem_postgres_thaw(struct server_store *core);
void idem_postgres_sync_index(struct server_store *core);
int idem_postgres_start(struct call *call) IDEM_MUST_CHECK;
void idem_postgres_take_turn(struct server_store *core);

/* ---- store ---- */

struct postgres_store {
	struct postgres_shared shared;
	struct batch batches[CONNECTIONS_MAX];
	struct idem_timer overflow, idle; /* the timers to use another connection, and to close one */
	uint64_t no_extra_until_ms;       /* the end of the pause after an extra connection has failed */
	bool index_due;                   /* a message for the index of doubts waits for a connection */
	bool can_log_in;                  /* a login has succeeded since the store was retired */
	bool is_resting;                  /* see idem_store_rest() */
	bool is_waking;                   /* after a rest, calls wait for a recheck or a new connection */
	struct sweep sweep;
	struct primary_check primary_check;
	struct recheck recheck;
	struct hints hints;
};

/* Counts the pool's connections that are in this state. */
static inline size_t
idem_postgres_count_connections(const struct postgres_store *store, enum connection_state state)
{
	size_t count = 0;

	for (size_t i = 0; i < store->shared.uri.connections; i++)
		count += store->batches[i].link.base.state == state;
	return count;
}

#endif
