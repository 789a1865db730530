/*
 * idem/redis.h - the Redis store, which keeps cells in Redis (7.0 or newer) or Valkey for any number of
 * machines.
 *
 * Limits:
 *
 *  - It is only as durable as Redis.  A server without persistence loses every key when it restarts, and a
 *    promoted replica lacks what it had not received.  A retry is then executed again.  wait_replicas makes
 *    the second case rarer, but cannot prevent it.  Let it count all replicas: a replaced master that is
 *    still running accepts writes until it learns of the change (about 10 s with Sentinels), and a replica
 *    that still follows it acknowledges writes that the new master never gets.
 *  - A maxmemory-policy other than noeviction lets Redis drop keys before they expire.  The policy, evicted
 *    keys, lost data and a change of server are reported within seconds: see idem/condition.h.  If a proxy
 *    begins to lead to another server, the store follows within a minute.  It makes one brief connection to
 *    find that out.
 *  - Leases and retention use the server's clock, which changes in a failover.
 *  - Without encryption (idem/encryption.h), the server holds the responses in plain text.
 *
 * A cell is a string that redis-cli can show: a line of text (version, tag, state, fingerprint, attempt,
 * times in ms), then the payload.  Its name is PREFIX, then the scope and the key as 32 hexadecimal digits
 * each, with ":" between them.  The command that creates it also sets its time to live.  Each step is one
 * script on that one key, sent with EVALSHA, or with EVAL if the server does not have the script.  A busy
 * connection that is shown to reach a single server sends several steps as one script: see the option batch.
 *
 * A pin is a cell like any other.  Two more names begin with PREFIX, and are no cells, so a script that reads
 * all keys must skip them: "doubts" is the index of doubts, and "check:..." is a short-lived test.
 *
 * Threads.  A store belongs to the thread of its loop.
 */
#ifndef IDEM_REDIS_H
#define IDEM_REDIS_H

#include <idem/loop.h>
#include <idem/store.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The default of timeout_ms. */
#define IDEM_REDIS_DEFAULT_TIMEOUT_MS 1000

/*
 * A longer payload is refused with IDEM_E_FULL.  With the cell's first line it must fit into one Redis
 * string, whose default limit (proto-max-bulk-len) is 512 MB.
 */
#define IDEM_REDIS_PAYLOAD_MAX (((size_t)512 << 20) - 1024)

/* Set uri and loop.  The other members may be zero. */
struct idem_redis_options {
	/*
	 * The server's URI, in one of these forms:
	 *
	 *   redis://[USER[:PASSWORD]@]HOST[:PORT][/DATABASE]
	 *   unix:PATH          (an absolute path; use the options db, user and password)
	 *   redis+sentinel://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...]/NAME[/DATABASE]
	 *   redis+cluster://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...]
	 *
	 * Write rediss instead of redis for TLS.  valkey and valkeys are synonyms.  ":PASSWORD" alone is the
	 * password of the default user.  USER, PASSWORD, PATH, NAME and the options' values are
	 * percent-decoded (RFC 3986, section 2.1).  Options follow "?" and are separated by "&".  Each may
	 * appear once:
	 *
	 *   prefix=TEXT           begins the names of all keys and channels; the default is "idem:"
	 *   wait_replicas=N,MS    a write is acknowledged once N replicas have it, and is in doubt after
	 *                         MS milliseconds; MS must be below the timeout
	 *   connections=N         1 to 16 for each open store and server; the default is 2
	 *   connect_timeout=N     the seconds for which calls wait for the first connection; 10 by default
	 *   evicting=warn|refuse  by default, if INFO shows an evicting policy, new keys are refused from
	 *                         90 % of maxmemory on, or earlier if responses are large.  "warn" refuses
	 *                         none.  "refuse" also distrusts a hidden policy, and then refuses all if
	 *                         INFO does not show the memory
	 *   batch=auto|on|off     "off" never puts several keys into one script.  "auto", the default, does
	 *                         where that is shown to be safe.  "on" also trusts that the server's default
	 *                         user may write the keys, without which older servers lose them in a restart
	 *   db=N, user=TEXT, password=TEXT
	 *   password_file=FILE    an absolute path; its one line is read again for each connection
	 *   sentinel_user=TEXT, sentinel_password=TEXT, sentinel_password_file=FILE
	 *                         the only credentials that Sentinels receive
	 *   ca=FILE               TLS: replaces the system's trusted certificates
	 *   cert=FILE, key=FILE   TLS: the client's certificate and its key
	 *   server_name=NAME      TLS: the name in every certificate; by default the server's host, or a
	 *                         HOST of the URI for a server that is announced by address
	 *   verify=full|ca|none   TLS: ca ignores the certificate's name, and none accepts any certificate
	 *
	 * The options timeout and key_file are refused here: for those, open the store with idem/open.h.
	 * The URI is read only during the call.
	 */
	const char *uri;

	struct idem_loop *loop; /* required, except by idem_redis_check() */

	/*
	 * The limit for connecting, and for the reply to a command.  After it, the connection is closed and
	 * the commands that were sent are in doubt.  The server discards a claim that arrives later than
	 * this.  The store estimates the server's clock for that, to within the round trip of its greeting.
	 * 0 selects IDEM_REDIS_DEFAULT_TIMEOUT_MS.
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
 * That attempt may take connect_timeout, and timeout_ms begins after it.  The same holds when the process has
 * been frozen for two seconds, and its connections no longer answer.
 *
 * Returns IDEM_OK; IDEM_E_INVALID if there is no loop, the URI is invalid, or a file that it names cannot be
 * used; IDEM_E_NOMEM; IDEM_E_RANDOM; or IDEM_E_SYSTEM if no descriptor is left.  The shared library loads a
 * plugin for Redis.  It returns IDEM_E_UNAVAILABLE if that is not installed, and IDEM_E_VERSION if it belongs
 * to another version of Idem.  why receives one sentence with the cause and the fix, or "".  It is cut to cap
 * bytes, including the NUL.
 *
 * cas() always finishes later, unless it fails at once.  Nothing blocks: other threads read the password
 * files and resolve host names, which they repeat every 5 s.  After a refused password, the next attempt
 * waits 1 to 30 s.  IDEM_E_FULL means that Redis has reached maxmemory and evicts nothing, that
 * it would soon evict, or that the payload is longer than IDEM_REDIS_PAYLOAD_MAX.
 *
 * After fork(), the child must open the store again.  It must not use its parent's handle.  fork() waits up
 * to half a second for a name lookup or a password file, so that the child inherits no lock of the C library.
 */
IDEM_API int idem_redis_open(const struct idem_redis_options *options, struct idem_store **ret_store,
                             char *why, size_t cap) IDEM_MUST_CHECK;

/*
 * Checks the URI, the timeout and the files that the URI names, without connecting.  It needs no loop, and
 * otherwise returns as idem_redis_open() does.
 */
IDEM_API int idem_redis_check(const struct idem_redis_options *options, char *why,
                              size_t cap) IDEM_MUST_CHECK;

/* How full a store's server is.  For a cluster, this is the server that will be full first. */
struct idem_redis_usage {
	uint64_t bytes_total; /* its maxmemory, or 0 if it has none */
	uint64_t bytes_used;  /* includes the keys of other applications */
};

/*
 * Gives what the server reported some seconds ago, and sends nothing.  Returns IDEM_OK; IDEM_E_UNAVAILABLE if
 * no server is connected, none has answered yet, or the user may not run INFO; or IDEM_E_INVALID if store is
 * of another kind or encrypts (see idem_store_unwrap()).
 */
IDEM_API int idem_redis_usage(struct idem_store *store, struct idem_redis_usage *ret_usage) IDEM_MUST_CHECK;

#ifdef __cplusplus
}
#endif

#endif
