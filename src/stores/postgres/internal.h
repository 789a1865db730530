/*
 * The inside of the PostgreSQL store, which implements a protocol for the server store (../server/store.h).
 * Its files follow from the bottom up, and each uses only those before it.
 *
 *   why.c            explains the errors of libpq and of the server
 *   uri.c            parses the URI
 *   columns.c        writes array parameters, and reads the fields of results
 *   cell.c           reads a cell from a row
 *   login.c          logs in at one host, and identifies its server
 *   connect.c        connects to the newest primary, on threads
 *   statement.c      sends a statement over a link, and tells how it ended
 *   link.c           makes a connection, and checks its server
 *   survey.c         checks for lost data, missing rights and the fast path
 *   hints.c          wakes watches, by LISTEN or by polling
 *   batch.c          sends many compare-and-swaps as one statement
 *   scan.c           lists all cells, page by page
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

/* The newest schema, and the oldest that works: greet() answers with the latter in both. */
#define SCHEMA_VERSION 3
#define GATEWAY_VERSION 2
/* All connections but one are closed when they have had no work for this long. */
#define IDLE_MS 10000

/* ---- trouble ---- */

enum {
	TROUBLE_SCHEMA = TROUBLE_OWN,
	TROUBLE_DURABILITY,
	TROUBLE_ISOLATION,
	TROUBLE_WARNING,
	TROUBLE_STATEMENT,
	TROUBLE_OVERTAKEN,
	TROUBLE_LOCKED,
	TROUBLE_NO_WORK,
	TROUBLE_EXTRA,
	TROUBLE_SURVEY,
	TROUBLES
};

_Static_assert(TROUBLES <= TROUBLES_MAX, "the server store has room for all kinds");

/* ---- why ---- */

struct postgres_shared;

/* libpq's messages end in a newline, and may have more lines: as one sentence. */
void idem_postgres_one_line(const char *message, char *line, size_t cap);
/* Why there is no connection, and the cure if we know one. */
void idem_postgres_explain_connection(const PGconn *conn, char *why, size_t cap);
/* What a server said against a statement, and the cure if we know one. */
void idem_postgres_explain(const struct postgres_shared *shared, const PGresult *result, char *why,
                           size_t cap);

/* ---- login ---- */

/* Which server it is.  A standby goes on with the next timeline when it is promoted.  Zeros: it does not
 * tell. */
struct lineage {
	uint64_t system; /* the same for a primary and all of its standbys */
	uint32_t timeline;
	char started[32]; /* when its process began, in seconds; tells it from a copy of itself */
};

/* Has the other one taken over from it, or from one that did? */
bool idem_postgres_is_older(const struct lineage *one, const struct lineage *other);

struct reached {
	PGconn *conn; /* NULL: there is none */
	struct lineage lineage;
	bool unheard;      /* a host has not told whether it is a primary */
	bool refused;      /* a host has refused the role or the password */
	bool by_name;      /* the address of conn came from resolving its host */
	bool rival;        /* another host is an older primary */
	char why[WHY_MAX]; /* there is none: with the hosts' names */
};

/* What tells one host of a URI from the others: lists, with as many elements as there are hosts. */
enum { PART_HOST, PART_ADDRESS, PART_PORT, PARTS };

struct login {
	const char *conninfo;
	const char *parts[PARTS]; /* NULL: as the URI says */
	const char *password;     /* "": as the URI says */
	bool endless;             /* the URI sets no limit to a connection that is being made */
	bool only_host;
	uint64_t timeout_ms;
};

/* Blocks. */
void idem_postgres_login(const struct login *login, struct reached *ret);
/* The monotonic clock, for threads. */
uint64_t idem_postgres_now_ms(void);

/* ---- connect ---- */

/* Connects to the one of the hosts that can be written to and was promoted last.  Blocks. */
void idem_postgres_reach(const struct postgres_uri *uri, uint64_t timeout_ms, struct reached *ret);

struct attempt;

/*
 * The same, on a thread.  before, if not NULL, is closed, and what it executes is cancelled; it is the
 * attempt's from the call on.  then() is called later, from the loop, unless it is cancelled; the connection
 * is its own.  IDEM_OK, IDEM_E_NOMEM, IDEM_E_SYSTEM.
 */
int idem_postgres_connect(struct attempt **ret, struct postgres_shared *shared, PGconn *before,
                          void (*then)(void *data, struct reached *reached), void *data) IDEM_MUST_CHECK;
void idem_postgres_connect_cancel(struct attempt *attempt);

/* ---- survey ---- */

struct link;

/* A response that this store has recorded.  If it is gone before its time, the server has lost data. */
struct witness {
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* 0: there is none */
};

/* The one that the last survey found, and the newest one since. */
enum { WITNESS_FOUND, WITNESS_NEWEST, WITNESSES };

struct survey {
	struct witness witnesses[WITNESSES];
	int64_t started_us, table_file; /* when the server was started, and the file of the cells */
	uint64_t next_ms;
	bool has_fast_path;
};

/* Sends it.  The link has no statement; if it is greeting, it is up after the answer. */
void idem_postgres_survey_go(struct link *link);
void idem_postgres_survey_note_record(struct postgres_shared *shared, const struct idem_id *id,
                                      const struct idem_cell *cell, uint64_t retain_ms);

/* ---- link ---- */

enum ending {
	ENDED_DONE,    /* and committed */
	ENDED_REFUSED, /* an error: nothing was written */
	ENDED_LOST,    /* nobody knows */
};

/* Called once for each statement that was sent.  The result is the link's; NULL if there is none. */
typedef void statement_ended(struct link *link, enum ending ending, const PGresult *result);

struct link {
	struct connection base;
	struct postgres_shared *shared;
	/* The server has passed the greeting.  This must lead to idem_postgres_link_up(), or to a failure. */
	void (*greeted)(struct link *link);
	/* Optional.  Returns true if a failed attempt is to be repeated as slowly as a refused login. */
	bool (*can_back_off)(const struct link *link);
	void (*idle)(struct link *link); /* optional: it is up, and has no statement */
	void (*notified)(struct link *link, const PGnotify *notice); /* optional */
	struct attempt *attempt;
	PGconn *conn;
	struct lineage lineage;         /* of the server */
	bool unheard, refused, by_name; /* as struct reached said */
	statement_ended *current;       /* NULL: it has nothing to do */
	PGresult *result;               /* of it, so far */
	bool warned;                    /* of it */
	bool pooled;                    /* what answers is not what was connected to */
	bool is_suspect;                /* a new connection has reached another server */
	bool clock_known;
	int64_t clock_us;                /* the server's, less the loop's */
	int64_t started_us;              /* of the server that lineage describes */
	struct witness asked[WITNESSES]; /* by its survey, while that runs */
};

/* What all parts of a store share. */
struct postgres_shared {
	struct server_store core;
	struct postgres_uri uri;
	struct lineage newest;               /* that was ever used: older ones are not */
	char newest_server[SERVER_NAME_MAX]; /* where that was reached */
	struct survey survey;
	unsigned schema_version; /* as the last batch found it; 0: none was answered yet */
};

void idem_postgres_link_init(struct link *link, struct postgres_shared *shared,
                             const struct connection_user *user, void *user_data);
/* It has passed all checks. */
void idem_postgres_link_up(struct link *link);
/* A server that was reached is on an older timeline than the newest one.  has_moved: its address leads to
 * that one now. */
void idem_postgres_report_overtaken(struct postgres_shared *shared, const char *server,
                                    const struct lineage *lineage, bool has_moved);
/* "host:port", or "" if libpq does not know. */
void idem_postgres_name_server(const PGconn *conn, char name[SERVER_NAME_MAX]);
/* Breaks it if another server has taken over from its own. */
void idem_postgres_link_leave_older(struct link *link);
/* The server's clock, as a timestamptz: microseconds since 2000. */
void idem_postgres_link_set_clock(struct link *link, int64_t at_us);

/* ---- statement ---- */

/* In binary form. */
struct parameter {
	Oid type;
	const void *data;
	size_t len;
};

/* It is up, and has nothing to do. */
bool idem_postgres_link_is_free(const struct link *link);
/* Only while the link is free.  text: with %s for the schema.  IDEM_OK: ended() will be called, never from
 * inside this.  IDEM_E_NOMEM, IDEM_E_UNAVAILABLE: nothing was sent, and the link will break. */
int idem_postgres_send(struct link *link, statement_ended *ended, const char *text, int count,
                       const struct parameter *parameters) IDEM_MUST_CHECK;
void idem_postgres_statement_ready(struct connection *connection, unsigned readiness);
void idem_postgres_statement_end(struct link *link, enum ending ending);
/* idem_connection_fail(), for a message that may have several lines. */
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

/* An array with one dimension, in PostgreSQL's binary form, which grows. */
struct column {
	unsigned char *data;
	size_t len, cap;
	unsigned count;
	bool failed; /* memory was short: sticky */
};

void idem_postgres_column_begin(struct column *column, Oid element);
void idem_postgres_column_put(struct column *column, const void *data, size_t len);
void idem_postgres_column_put_null(struct column *column);
void idem_postgres_column_put_int8(struct column *column, int64_t value);
void idem_postgres_column_put_bool(struct column *column, bool value);
void idem_postgres_column_end(struct column *column, bool keep_memory);
void idem_postgres_put_int4(unsigned char *at, uint32_t value);
/* Of a result's field.  False: it has another length, or is NULL. */
bool idem_postgres_get_int4(const PGresult *result, int row, int field, int32_t *ret);
bool idem_postgres_get_int8(const PGresult *result, int row, int field, int64_t *ret);
bool idem_postgres_get_bytes(const PGresult *result, int row, int field, void *ret, size_t len);
bool idem_postgres_is_true(const PGresult *result, int row, int field);

/* ---- cell ---- */

/* What swap() and list() answer, by field. */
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
	FIELD_PAYLOAD, /* list(): its beginning */
	CELL_FIELDS
};

/* By enum idem_state. */
extern const char *const idem_postgres_states[];
/* Without the payload.  IDEM_OK, IDEM_E_CORRUPT. */
int idem_postgres_get_cell(const PGresult *result, int row, struct idem_cell *ret) IDEM_MUST_CHECK;

/* ---- batch ---- */

#define BATCH_MAX 256
/* No further call is put into a batch that is so long. */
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
	COLUMNS
};

/* A compare-and-swap on its way. */
struct swap {
	struct call base;
	bool alone;    /* in a batch of its own: those that it was sent with failed */
	bool declined; /* by swap_fast() */
	bool unhinted; /* its row stays locked, so it does not ask for a hint, which would need that lock */
};

/* One of the store's connections, and what it is at. */
struct batch {
	struct postgres_store *store;
	struct link link;
	struct call *page; /* of a scan, while its statement runs */
	struct call *calls[BATCH_MAX];
	size_t count;
	bool fast;        /* they were sent to swap_fast() */
	uint64_t used_ms; /* when it was opened, or last took calls */
	struct column columns[COLUMNS];
};

/* Sends the swaps at the front of the queue.  The link is free. */
void idem_postgres_batch_go(struct batch *batch);

/* ---- sweep ---- */

struct sweep {
	struct postgres_store *store;
	struct idem_timer timer;
	bool due, busy;
	uint64_t table_bytes; /* when it was swept last; 0: it was not yet */
};

void idem_postgres_sweep_init(struct sweep *sweep, struct postgres_store *store);
/* Sends it on that link, which has nothing to do, if it is due. */
void idem_postgres_sweep_go(struct sweep *sweep, struct batch *batch);

/* ---- primary_check ---- */

struct primary_check {
	struct idem_timer timer;
	struct attempt *attempt;
};

/* After the hosts were asked: leaves older primaries, and asks again later if a host was not heard. */
void idem_postgres_primary_check_update(struct postgres_store *store, bool unheard, bool refused);
void idem_postgres_primary_check_close(struct postgres_store *store);

/* ---- recheck ---- */

struct recheck {
	struct attempt *attempt; /* under way */
	struct lineage lineage;  /* of the server that the latest check reached */
	char server[SERVER_NAME_MAX];
};

/* recheck() of the protocol. */
void idem_postgres_recheck(struct server_store *core);
/* If the link is suspect and free, asks whether its server is a second primary, and then moves it. */
void idem_postgres_recheck_go(struct link *link);

/* ---- hints ---- */

struct lock_ear {
	struct watchers base;
	struct idem_tag tag; /* of the lock that a caller was told of; zero: none */
};

struct hints {
	struct postgres_store *store;
	struct link link;
	struct idem_timer timer;     /* to say something, or to look */
	struct lock_ear **looked_at; /* those of the statement that looks; NULL where one went */
	size_t looked_count;
	size_t look_from;    /* the bucket that the next look begins with */
	uint64_t watched_ms; /* when the last watch ended */
	bool due, looking;
	bool listening; /* LISTEN is in effect */
	bool pooled;    /* nobody can listen */
};

void idem_postgres_hints_init(struct hints *hints, struct postgres_store *store);
void idem_postgres_hints_close(struct hints *hints);
/* Looks, on the link of that batch, which has nothing to do, if it is due. */
void idem_postgres_hints_go(struct hints *hints, struct batch *batch);
void idem_postgres_watched(struct server_store *core, struct watchers *watchers, bool is_first);
void idem_postgres_unwatched(struct server_store *core, struct watchers *watchers);
/* Somebody was told that this is there, locked: its end must be hinted. */
void idem_postgres_hints_promise(struct hints *hints, const struct idem_id *id, const struct idem_tag *tag);

/* ---- scan ---- */

/* Sends the page at the front of the queue.  The link is free. */
void idem_postgres_page_go(struct batch *batch);

/* ---- pool ---- */

void idem_postgres_pool_open(struct postgres_store *store);
void idem_postgres_pool_close(struct postgres_store *store);
/* start(), start_page() and take_turn() of the protocol. */
int idem_postgres_start(struct call *call) IDEM_MUST_CHECK;
void idem_postgres_take_turn(struct server_store *core);

/* ---- store ---- */

struct postgres_store {
	struct postgres_shared shared;
	struct batch batches[CONNECTIONS_MAX];
	struct idem_timer overflow, idle; /* to use another connection, and to close one */
	uint64_t no_extra_until_ms;       /* after an extra connection has failed */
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
