/*
 * idem/postgres.h - the PostgreSQL store, which keeps cells in a table of PostgreSQL (15 or newer) for any
 * number of machines.
 *
 * Limits:
 *
 *  - It is only as durable as the server.  A retry may be executed again if fsync is off, or if a promoted
 *    standby lacks committed data.  The store cannot prevent either.  It reports the first when it connects,
 *    and also reports lost data and a change of server (idem/condition.h).
 *  - Leases and retention use the server's clock, which changes in a failover.
 *  - Without encryption (idem/encryption.h), any role that may read the table can read the responses.
 *  - LISTEN does not work behind a transaction pooler such as PgBouncer.  A waiting duplicate is then woken a
 *    quarter of a second later.
 *
 * Create the schema once, with "idem init" or postgres.sql.  The store needs only the right to call the
 * schema's functions.  Every step is one function call with unnamed parameters, in its own transaction.  The
 * session holds no state, and no transaction is open while a request is executed.  Simultaneous steps of many
 * requests share one call and one commit.
 *
 * Threads.  A store belongs to the thread of its loop.
 */
#ifndef IDEM_POSTGRES_H
#define IDEM_POSTGRES_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The default of timeout_ms. */
#define IDEM_POSTGRES_DEFAULT_TIMEOUT_MS 1000

/* A longer payload is refused with IDEM_E_FULL. */
#define IDEM_POSTGRES_PAYLOAD_MAX ((size_t)255 << 20)

/* Set uri and loop.  The other members may be zero. */
struct idem_postgres_options {
	/*
	 * A libpq URI.  All of libpq's features apply: several hosts, TLS, services, .pgpass and the
	 * environment.
	 *
	 *   postgres://[USER[:PASSWORD]@][HOST[:PORT][,HOST[:PORT]...]][/DATABASE][?OPTION=VALUE&...]
	 *   postgresql://...
	 *
	 * The store adds these options, and each may appear once:
	 *
	 *   connections=N   1 to 16 for each open store; the default is 2.  All but the first are opened
	 *                   when a call has waited 5 ms, and are closed after 10 idle seconds.  While a
	 *                   key is watched, one more is opened for LISTEN.
	 *   password_file=PATH
	 *                   an absolute path, which is percent-decoded; the password is read from this
	 *                   file for each connection
	 *   schema=NAME     the schema's name; the default is "idem"
	 *
	 * The store contacts all hosts in parallel, and uses the writable one that was promoted last.  Unless
	 * the URI sets them, target_session_attrs is read-write, connect_timeout is 2 for each address, and
	 * tcp_user_timeout is the store's timeout.  Connections follow a host name when its address changes.
	 * They also follow a proxy that begins to lead to another server, which a brief connection checks
	 * each minute.  After a refused password, the pause between attempts doubles from 1 to 30 seconds.
	 *
	 * The options timeout and key_file are refused here: for those, open the store with idem/open.h.
	 * The URI is read only during the call.
	 */
	const char *uri;

	struct idem_loop *loop; /* required, except by idem_postgres_check() */

	/*
	 * The limit for a call.  After it, a call that was sent is in doubt, and the server is asked to
	 * cancel it.  The server discards a claim that it reaches later than this.  0 selects
	 * IDEM_POSTGRES_DEFAULT_TIMEOUT_MS.
	 */
	uint64_t timeout_ms;

	/*
	 * Receives one sentence, with the server and the fix, when a problem begins or ends.  It never
	 * contains a password.  It is called on the loop's thread, at most once a minute for each kind of
	 * problem.  May be NULL.
	 */
	void (*report)(void *report_data, const char *sentence);
	void *report_data;

	/*
	 * Is called on the loop's thread when a connection opens (change is 1) or closes (-1).  again is true
	 * if the connection replaces a broken one.  May be NULL.
	 */
	void (*connected)(void *report_data, int change, bool again);
};

/*
 * Opens a store.  The server need not be reachable: the store connects and reconnects in the background.
 * Without a connection, cas() ends with IDEM_E_UNAVAILABLE, but it waits for the first attempt to connect.
 * That attempt may take 10 seconds, or the URI's connect_timeout, and timeout_ms begins after it.  The same
 * holds when the process has been frozen for two seconds, and its connections no longer answer.
 *
 * Returns IDEM_OK; IDEM_E_INVALID if there is no loop or the URI is invalid; or IDEM_E_NOMEM.  The shared
 * library loads a plugin for PostgreSQL.  It returns IDEM_E_UNAVAILABLE if that is not installed, and
 * IDEM_E_VERSION if it belongs to another version of Idem.  why receives one sentence with the cause and the
 * fix, or "".  It is cut to cap bytes, including the NUL.
 *
 * cas() always finishes later, unless it fails at once.  Nothing blocks: other threads make the connections.
 * IDEM_E_FULL means that the server's disk is full, or that the payload is longer than
 * IDEM_POSTGRES_PAYLOAD_MAX.
 *
 * After fork(), the child must open the store again.  It must not use its parent's handle.  fork() waits up
 * to half a second for an attempt to connect, because a child that inherits a lock of libpq's libraries hangs
 * when it connects.  It does not wait for a slower attempt, so fork before you open the store if you can.
 */
IDEM_API int idem_postgres_open(const struct idem_postgres_options *options, struct idem_store **ret_store,
                                char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Checks the URI without connecting.  It needs no loop, and otherwise returns as idem_postgres_open() does.
 * Unlike that, it also fails if the password_file cannot be read.
 */
IDEM_API int idem_postgres_check(const struct idem_postgres_options *options, char *why,
                                 size_t cap) IDEM_MUST_CHECK;

/* How large a store is.  PostgreSQL does not report the free space on its disk. */
struct idem_postgres_usage {
	uint64_t bytes_used; /* the table and its indexes */
};

/*
 * Gives what the server reported some seconds ago, and sends nothing.  Returns IDEM_OK; IDEM_E_UNAVAILABLE if
 * the server is not connected or has not reported yet; or IDEM_E_INVALID if store is of another kind or
 * encrypts (see idem_store_unwrap()).
 */
IDEM_API int idem_postgres_usage(struct idem_store *store,
                                 struct idem_postgres_usage *ret_usage) IDEM_MUST_CHECK;

/*
 * Returns the schema's version, which is 3: a store refuses any other.  Returns 0 until the store has
 * connected, and if store is of another kind or encrypts.  It sends nothing to the server.  Call it on the
 * store's thread.
 */
IDEM_API unsigned idem_postgres_schema_version(struct idem_store *store) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
