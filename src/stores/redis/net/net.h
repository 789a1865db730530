/* A connection to a Redis server. */
#ifndef IDEM_STORES_REDIS_NET_H
#define IDEM_STORES_REDIS_NET_H

#include <hiredis/hiredis.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include "../../offload.h"
#include "../internal.h"

/* ---- stream ---- */

/* What TLS needs once for a store.  context is NULL without TLS. */
struct tls {
	SSL_CTX *context;
	BIO_METHOD *socket; /* reads and writes a stream's descriptor */
	const struct redis_uri *uri;
};

/* uri must outlive it.  IDEM_OK, IDEM_E_INVALID (why), IDEM_E_NOMEM. */
int idem_redis_tls_init(struct tls *tls, const struct redis_uri *uri, char *why, size_t cap) IDEM_MUST_CHECK;
void idem_redis_tls_deinit(struct tls *tls);

/* Does not move while it has TLS. */
struct stream {
	int fd;   /* -1: none */
	SSL *tls; /* NULL: plain */
	bool shut;
};

enum {
	STREAM_WANTS_READ = -1,
	STREAM_WANTS_WRITE = -2,
	STREAM_BROKEN = -3,
	STREAM_ENDED = -4,
	STREAM_SHUT = -5, /* nothing can be written any more; what can still be read may say why */
};

/* The number of bytes, or one of these.  why: of STREAM_BROKEN. */
ssize_t idem_redis_stream_read(struct stream *stream, void *buf, size_t len, char *why, size_t cap);
ssize_t idem_redis_stream_write(struct stream *stream, const void *buf, size_t len, char *why, size_t cap);
/* IDEM_OK: connect(2) is under way. */
int idem_redis_stream_connect(struct stream *stream, const struct sockaddr *address,
                              socklen_t len) IDEM_MUST_CHECK;
/* After the connection is there.  host: what it was made to. */
int idem_redis_stream_secure(struct stream *stream, const struct tls *tls, const char *host) IDEM_MUST_CHECK;
/* 0: it is secure, or one of the above. */
int idem_redis_stream_handshake(struct stream *stream, char *why, size_t cap);
void idem_redis_stream_close(struct stream *stream);

/* ---- link ---- */

/* A command that was sent.  Whoever sends it embeds it, and keeps it until replied() was called. */
struct command {
	struct command *next;
	/* Once.  NULL: the connection broke; it may have been carried out or not.  The reply is the link's.
	 */
	void (*replied)(struct command *command, const redisReply *reply);
	uint64_t since_ms;
	bool asking; /* ASKING goes before it; false again when that was replied to */
};

enum link_kind { LINK_FOR_DATA, LINK_FOR_HINTS, LINK_FOR_SENTINEL, LINK_FOR_SEED, LINK_FOR_RECHECK };

/* Places for claims that duplicates can follow.  A claim displaces the one that had its place. */
#define LEADERS 64

struct link {
	struct connection base;
	struct redis_shared *shared;
	enum link_kind kind;
	struct address address;
	/* Of a link that listens: what the server sends unasked. */
	void (*pushed)(struct link *link, const redisReply *reply);
	/* Optional.  The link is about to write, and more may be sent.  False: memory is short. */
	bool (*before_write)(struct link *link);
	struct stream stream;
	redisReader *reader;
#if HIREDIS_MAJOR == 0
	redisReplyObjectFunctions functions; /* hiredis' own, but for long lists */
	void *(*create_array)(const redisReadTask *task, int count);
#endif
	struct resolution *resolution; /* under way */
	struct addrinfo *found, *next; /* and what it brought; the next one to try */
	char *out;
	size_t out_len, out_sent, out_cap;
	struct command *first, **last;
	size_t pending;
	struct swap *unwaited; /* sent, and no WAIT behind them yet */
	struct swap *leaders[LEADERS];
	uint64_t received_ms;
	bool listens; /* what comes is no reply any more */
	bool clock_known;
	int64_t clock_ms;              /* the server's, less the loop's */
	struct idem_offload *reading;  /* of the password file, under way */
	unsigned refusals;             /* of its logins */
	bool is_replica, takes_claims; /* as the greeting and the probe found */
	bool skips_info;               /* it greets with PING instead */
	char run_id[INFO_VALUE_MAX];   /* the run_id in its greeting, or empty */
	struct command auth, select, info, probe[3];
};

/* What all parts of a store share. */
struct redis_shared {
	struct server_store core;
	struct redis_uri uri;
	struct tls tls;
	struct script scripts[SCRIPTS];
	/* Sends the first commands after the login.  IDEM_OK, or IDEM_E_NOMEM. */
	int (*greet)(struct link *link);
};

void idem_redis_link_init(struct link *link, struct redis_shared *shared, enum link_kind kind,
                          const struct connection_user *user, void *user_data);
/* The greeting has ended well. */
void idem_redis_link_mark_up(struct link *link);
/* Sets the address of the next attempt. */
void idem_redis_link_set_address(struct link *link, const struct address *address);
void idem_redis_link_open(struct link *link, const struct address *address);

/* ---- wire ---- */

static inline struct idem_bytes
idem_redis_make_word(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* The stream is connected.  False: memory is short. */
bool idem_redis_wire_open(struct link *link);
/* Commands are replied to with NULL. */
void idem_redis_wire_close(struct link *link);
void idem_redis_wire_handle_ready(struct link *link, unsigned readiness);
void idem_redis_wire_handle_timeout(struct link *link);
/* Fails the connection after STREAM_ENDED or STREAM_BROKEN. */
void idem_redis_wire_fail(struct link *link, ssize_t n, const char *why);
/* IDEM_OK: replied() will be called, never from inside this; or IDEM_E_NOMEM, and nothing was sent.  Only
 * while it is up, and does not listen. */
int idem_redis_send(struct link *link, struct command *command, size_t count,
                    const struct idem_bytes *words) IDEM_MUST_CHECK;

/* Sends what makes the server talk of its own accord, as SUBSCRIBE does, and more of the kind; pushed() hears
 * it.  Only while it is up, and no command is pending. */
int idem_redis_listen(struct link *link, size_t count, const struct idem_bytes *words) IDEM_MUST_CHECK;

/* ---- login ---- */

/* The stream is connected.  Logs in and greets, which brings the connection up or fails it. */
void idem_redis_log_in(struct link *link);
/* Fails the connection after that error of the server. */
void idem_redis_login_fail(struct link *link, const char *error);
/* Can its password file be read?  Blocks.  IDEM_OK, or IDEM_E_INVALID (why). */
int idem_redis_login_check(const struct login *login, char *why, size_t cap) IDEM_MUST_CHECK;

#endif
