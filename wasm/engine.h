/*
 * The interface of the closed engine: the driver and its stores as a WebAssembly module that takes messages,
 * returns messages, and never waits.  Its host, the package of a language, has the sockets, TLS, a driver
 * for PostgreSQL, SQLite and the cryptography.  The interface is private: a package and its engine are built
 * together.
 *
 *   host --- reserve(), step() ---> engine        engine --- digest(), read_file(), aes_gcm() ---> host
 *
 * An instance serves one store, and one thread at a time.  Call its export _initialize() first.
 *
 * A message is its type, a number, and its rest as bytes.  src/host/wire.h describes numbers, bytes and
 * fields, and a text is bytes in UTF-8.  The types below 32 are the driver's: see src/host/channel.h.  The
 * engine ignores a message that does not fit its state, such as one about a socket that it has shut.
 *
 * A host never connects again by itself, and never repeats a write or a statement.  If an instance traps, or
 * returns NULL, the host closes its connections, fails its exchanges, and drops it.
 */
#ifndef IDEM_WASM_ENGINE_H
#define IDEM_WASM_ENGINE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __wasm__
#define EXPORTED(name) __attribute__((export_name(#name))) engine_##name
#define IMPORTED(name) __attribute__((import_name(#name))) host_##name
#else /* for the fuzzers */
#define EXPORTED(name) engine_##name
#define IMPORTED(name) host_##name
#endif

/* ---- steps ---- */

/* Precedes the messages of an input.  The clocks stand still in a step, so limit an input to a few MB. */
struct input_head {
	double monotonic_ms; /* from any origin */
	double unix_ms;
};

/* Precedes the messages of an output. */
struct output_head {
	uint32_t len;     /* of those messages */
	uint32_t wait_ms; /* step again by then, even without messages */
};

/* Returns room for the next input, which has len bytes with its head.  NULL: out of memory. */
void *EXPORTED(reserve)(size_t len);

/*
 * Acts on the input, and returns the output, which lasts until the next call.  NULL: out of memory.  Read all
 * sockets before a step that is late, or their replies count as overdue.
 */
const struct output_head *EXPORTED(step)(void);

/* ---- messages ---- */

/*
 * A fault is two texts: a code, and the host's own words.  The code is the name of an errno such as
 * "ECONNREFUSED", an SQLSTATE, one of these three, or empty.
 */
#define FAULT_UNKNOWN_AUTHORITY "unknown-authority"
#define FAULT_WRONG_NAME "wrong-name"
#define FAULT_UNTRUSTED "untrusted" /* the certificate has another defect */

/* The types of the messages to the engine. */
enum input_type {
	/* The engine answers each of these with OUT_DONE or OUT_FAILED, under the same number. */
	IN_COMPUTE = 32, /* the input of idem_channel_compute(); it needs no store, and ends in that step */
	IN_OPEN,         /* a process, and the store's URI; OUT_DONE has the ms that IN_STOP adds */
	IN_INIT,         /* a process, and the inputs of struct schema_task; OUT_DONE has a report */

	/*
	 * Gives up all exchanges without a reply, and closes the store.  The message has the milliseconds for
	 * which records may still be written, to which the engine adds some.  A second IN_STOP changes that
	 * time, and only the last IN_STOP is answered.
	 */
	IN_STOP,

	/*
	 * A piece of the body with that number: is_last, its Content-Type, and bytes up to the end.  It needs
	 * no store.  Only the last piece is answered, in its step: OUT_DONE has a struct idem_body_summary.
	 * A body that breaks off needs a last piece too, which frees it.
	 */
	IN_SUMMARIZE,

	/*
	 * About sockets, by their numbers.  The engine sends no more after IN_FULL, so that little can reach
	 * a server late.  IN_FULL needs no step of its own.
	 */
	IN_READY = 40, /* the peer's address as the whole rest; it follows CONNECT, SECURE, TRUST and FULL */
	IN_FULL,       /* a part of what was sent has not reached the system yet */
	IN_RECEIVED,   /* bytes, as the whole rest */
	IN_ENDED,      /* a fault, or nothing if the peer has closed the socket */
	IN_FOUND,      /* the addresses of OUT_LOOKUP as texts, the best first; none if it has failed */

	/* About PostgreSQL's connections, by their numbers. */
	IN_LOGIN = 48,   /* the role, used_password, and the server's process */
	IN_NO_LOGIN,     /* the role, used_password, and a fault */
	IN_ANSWER,       /* the transaction's status ('I', 'T' or 'E'), and results; see below */
	IN_NOTICE,       /* a report; it precedes the answer of its statement */
	IN_NOTIFICATION, /* its payload, as the whole rest; so read idle connections too */
	IN_LOST,         /* why, as the whole rest; also while no statement runs */

	/* The answers to the messages about SQLite; see below. */
	IN_SQL_DONE = 56, /* the query's one text, if any, as the whole rest */
	IN_SQL_FAILED,    /* the error's words, as the whole rest */
	IN_SQL_UNREAD,    /* the same, if the statement has succeeded and the query has failed */
	IN_SQL_REPLACED,  /* nothing was done, because the path no longer names the file that was last opened
	                   */
};

/* The types of the messages to the host.  A number that names a connection is never used again. */
enum output_type {
	OUT_DONE = 32,
	OUT_FAILED, /* why, as the whole rest; after IN_OPEN, drop the instance */
	OUT_REPORT, /* a sentence about a trouble of the store, as the whole rest */

	OUT_CONNECT = 40, /* an address and a port, or the path of a Unix socket and 0 */
	OUT_TRUST,        /* verifies, and the paths or empty texts of ca, cert and key; see below */
	OUT_SECURE,       /* the name to send or an empty text, and then the names to accept; see below */
	OUT_SEND,         /* bytes, as the whole rest */
	OUT_SHUT,
	OUT_LOOKUP, /* only_configured, which is AI_ADDRCONFIG, and a name */

	OUT_LOGIN = 48, /* reach_ms, and fields with libpq's options; see below */
	OUT_SCRIPT,     /* statements for the simple protocol, as the whole rest */
	OUT_STATEMENT,  /* its text, has_binary_results, and each parameter's type, is_binary and bytes */
	OUT_CANCEL, /* ends the running statement, if the driver can without waiting; OUT_LOGOUT follows */
	OUT_LOGOUT, /* also ends a login that is under way or has failed */

	OUT_SQL_OPEN = 56, /* the file's path, as the whole rest */
	OUT_SQL_RUN,       /* a statement, a query or an empty text, and each blob to bind to the statement */
	OUT_SQL_CLOSE,
};

/*
 * A process is the machine's name, the process's id, the user's id, the working directory, fields with the
 * environment's variables, and three texts about the PostgreSQL driver: its default host, the names of
 * libpq's options that it honours with a space between them, and why it refuses others ("needs the addon").
 * A value that is not empty is given as "1", unless its name is IDEM_CENSUS or begins with "PG".
 *
 * SQLite.  The host has one connection, in autocommit mode, and answers each message before it gets the next.
 * It creates a missing file with the mode 0600, and as root gives it to the directory's owner.  Only SQLite
 * may open an existing file, because closing any descriptor drops the process's locks.  The host checks for
 * IN_SQL_REPLACED before it opens or runs, or the connection would use another file's journal.
 *
 * TLS.  OUT_TRUST comes while a Redis store opens.  The host loads those files, or without ca the authorities
 * that its language trusts, and answers with IN_READY or IN_ENDED.  OUT_SECURE then shakes hands on a socket.
 * If there are names, the certificate must have one of them, each of which may be an address.
 *
 * A login has at most one host and port.  Unless that is a Unix socket, "hostaddr" has the address.  The
 * engine has read the variables, tries other addresses, limits the time, and asks whether the server can be
 * written to.  If reach_ms is not 0, other addresses wait: fail with "ETIMEDOUT" unless TCP has connected by
 * then.
 *
 * Send IN_ANSWER only when the server is ready for the next statement, because it commits after the rows.
 * Anything less is IN_LOST.  Each result is its kind, and then a report for RESULT_ERROR, or a table for
 * RESULT_ROWS.  A report is the untranslated severity, the SQLSTATE, the primary message and the whole.  A
 * table is the numbers of its columns and rows, the columns' names, and each cell as bytes.  SQL's NULL is
 * IDEM_WIRE_NONE, also in parameters.
 */
enum result_kind { RESULT_ERROR, RESULT_COMMAND, RESULT_ROWS };

/* ---- what the engine calls during a step ---- */

enum digest_kind {
	DIGEST_SHA256,
	DIGEST_SHA1,   /* only for the names of Redis' scripts */
	DIGEST_HMAC,   /* with SHA-256; context points to its key of 32 bytes */
	DIGEST_BEGIN,  /* SHA-256 of a long input: keep its state by context, in the place of any other */
	DIGEST_ADD,    /* this and DIGEST_BEGIN take data, and write nothing */
	DIGEST_END,    /* it takes no data */
	DIGEST_RANDOM, /* writes len bytes from the system's generator */
};

/* Returns 1.  Anything else traps, because a wrong digest could name another caller's record. */
int IMPORTED(digest)(enum digest_kind kind, const void *context, const void *data, size_t len, void *out);

/*
 * Reads up to cap bytes of a file that the URI names, without waiting for a pipe's writer.  Returns their
 * number, and sets *ret_mode to its st_mode.  Or it returns -1, with an errno's name and a NUL in buf.
 */
int IMPORTED(read_file)(const char *path, size_t path_len, void *buf, size_t cap, uint32_t *ret_mode);

struct gcm_secrets {
	uint8_t key[32], nonce[12], tag[16];
};

/* AES-256-GCM, in place.  Encrypting writes the tag.  Returns 1, or 0 if the tag is wrong. */
int IMPORTED(aes_gcm)(int encrypts, struct gcm_secrets *secrets, const void *aad, size_t aad_len, void *data,
                      size_t len);

#endif
