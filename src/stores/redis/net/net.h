/*
 * One connection to a Redis server.
 *
 *   stream.c  a socket, plain or with TLS
 *   wire.c    sends commands, and matches the replies to them
 *   login.c   logs in
 *   link.c    connects, and drives the three files above
 */
#ifndef IDEM_STORES_REDIS_NET_H
#define IDEM_STORES_REDIS_NET_H

#include <hiredis/hiredis.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include "../../offload.h"
#include "../internal.h"

/* ---- stream ---- */

/* The TLS settings of a store.  context is NULL without TLS. */
struct tls {
	SSL_CTX *context;
	BIO_METHOD *socket; /* reads and writes a stream's descriptor */
	const struct redis_uri *uri;
};

/*
 * Loads the certificates. uri must outlive tls.  Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID with the
 * reason in why.
 */
int idem_redis_tls_init(struct tls *tls, const struct redis_uri *uri, char *why, size_t cap) IDEM_MUST_CHECK;
void idem_redis_tls_deinit(struct tls *tls);

/* A stream must not move in memory while it has TLS. */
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
	STREAM_SHUT = -5, /* no more can be written; the unread input may give the reason */
};

/* Advice that is appended to the error message for an untrusted certificate. */
#define CURE_WRONG_NAME ": set server_name=NAME to the name in it"
#define CURE_UNKNOWN_AUTHORITY                                                                               \
	": set ca=FILE to its authority, and reload or restart Idem, which reads that file only once; as a " \
	"last resort, accept any certificate with verify=none"

/* These return the number of bytes, or a STREAM_ value.  why explains STREAM_BROKEN. */
ssize_t idem_redis_stream_read(struct stream *stream, void *buf, size_t len, char *why, size_t cap);
ssize_t idem_redis_stream_write(struct stream *stream, const void *buf, size_t len, char *why, size_t cap);
/* Begins to connect.  IDEM_OK, or IDEM_E_SYSTEM (errno). */
int idem_redis_stream_connect(struct stream *stream, const struct sockaddr *address,
                              socklen_t len) IDEM_MUST_CHECK;
/* Prepares TLS on a stream that is connected to host. */
int idem_redis_stream_secure(struct stream *stream, const struct tls *tls, const char *host) IDEM_MUST_CHECK;
/* Continues the handshake.  Returns 0 when it is complete, or a STREAM_ value. */
int idem_redis_stream_handshake(struct stream *stream, char *why, size_t cap);
void idem_redis_stream_close(struct stream *stream);

/* ---- link ---- */

/* A command that was sent.  The sender embeds it, and keeps it until replied() is called. */
struct command {
	struct command *next;
	/*
	 * Called once.  The link owns the reply.  NULL: the connection broke, and the command may have run or
	 * not.
	 */
	void (*replied)(struct command *command, const redisReply *reply);
	uint64_t since_ms;
	bool asking; /* ASKING is sent first; its reply clears this */
};

enum link_kind { LINK_FOR_DATA, LINK_FOR_HINTS, LINK_FOR_SENTINEL, LINK_FOR_SEED, LINK_FOR_RECHECK };

/*
 * The size of link->leaders, the table of unsent claims whose reply a duplicate can share (../ops/share.c).
 * On a collision, the newer claim replaces the older one.
 */
#define LEADERS 64

enum batching_state { BATCHING_NEVER, BATCHING_UNCHECKED, BATCHING_SAMPLING, BATCHING_LOADING, BATCHING_ON };

/* Whether a connection may send batches: see ../health/batching.c. */
struct batching {
	enum batching_state state;
	bool was_on;
	unsigned checks;  /* how often the link has begun to check whether batches are safe */
	unsigned pending; /* replies to the latest check that are still to come */
	/* the number of batchable compare-and-swaps since the member "checks" was last incremented */
	uint64_t swaps;
	char shas[BATCH_KINDS][SHA_LEN + 1];
};

struct link {
	struct connection base;
	struct redis_shared *shared;
	enum link_kind kind;
	struct address address;
	/* Receives all that the server sends to a listening link. */
	void (*pushed)(struct link *link, const redisReply *reply);
	/* Optional.  Called before the link writes, and may send more.  False: out of memory. */
	bool (*before_write)(struct link *link);
	struct stream stream;
	redisReader *reader;
#if HIREDIS_MAJOR == 0
	/* a copy of hiredis's functions, changed to limit the length of arrays */
	redisReplyObjectFunctions functions;
	void *(*create_array)(const redisReadTask *task, int count);
#endif
	struct resolution *resolution; /* the running lookup of the host name, or NULL */
	struct addrinfo *found, *next; /* its result, and the next address to try */
	char *out;
	size_t out_len, out_sent, out_cap;
	struct command *first, **last;
	size_t pending;
	/* Only ops/ uses these three. */
	/* a list of the sent compare-and-swaps for which no WAIT command has been sent yet */
	struct swap *unwaited;
	struct swap *leaders[LEADERS];
	struct draft *drafts; /* the open batches, in the order in which they will be sent */
	uint64_t received_ms;
	struct command ping;
	/* a PING checks the link after the process was suspended; no swap is sent until the reply */
	bool awaits_pong;
	bool listens; /* the link has subscribed, so all that the server sends goes to pushed() */
	bool clock_known;
	int64_t clock_ms;             /* the server's clock minus the loop's */
	struct idem_offload *reading; /* the running read of the password file, or NULL */
	unsigned refusals;            /* refused logins in a row */
	/* The code in health/ manages the remaining members, except "auth". */
	bool is_replica, takes_claims; /* what the connection's first checks have found about the server */
	bool skips_info;               /* the connection's first check sends PING instead of INFO */
	char run_id[INFO_VALUE_MAX];   /* the server's run_id from the connection's first INFO, or empty */
	struct command auth, select, info, probe[3];
	struct batching batching;
};

/* What all layers of a store share. */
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
/* Marks the link as usable, after its server has passed the first checks. */
void idem_redis_link_mark_up(struct link *link);
/* Sets the address for the next attempt to connect. */
void idem_redis_link_set_address(struct link *link, const struct address *address);
void idem_redis_link_open(struct link *link, const struct address *address);

/* ---- wire ---- */

static inline struct idem_bytes
idem_redis_make_word(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/*
 * Returns the time limit for a step of connecting, or for a command.  It is usual_ms, but can be longer on a
 * link that is not up yet, while calls wait for the store's first connection.
 */
uint64_t idem_redis_get_step_ms(const struct link *link, uint64_t usual_ms);
/* Prepares a connected stream for commands.  False: out of memory. */
bool idem_redis_wire_open(struct link *link);
/* Frees the buffers, and calls replied() with NULL for each pending command. */
void idem_redis_wire_close(struct link *link);
void idem_redis_wire_handle_ready(struct link *link, unsigned readiness);
void idem_redis_wire_handle_timeout(struct link *link);
/* Fails the connection after STREAM_ENDED or STREAM_BROKEN. */
void idem_redis_wire_fail(struct link *link, ssize_t n, const char *why);
/*
 * Sends a command on a link that is connected and does not listen.  IDEM_OK: replied() will be called, never
 * from inside this call.  IDEM_E_NOMEM: nothing was sent.
 */
int idem_redis_send(struct link *link, struct command *command, size_t count,
                    const struct idem_bytes *words) IDEM_MUST_CHECK;

/*
 * Sends a command such as SUBSCRIBE.  From then on the link listens: all input goes to pushed().  The link
 * must be up, with no command pending.
 */
int idem_redis_listen(struct link *link, size_t count, const struct idem_bytes *words) IDEM_MUST_CHECK;

/* ---- login ---- */

/* Logs in on a connected stream and calls greet(), which brings the link up or fails it. */
void idem_redis_log_in(struct link *link);
/* Fails the connection because the server has refused the login with this error. */
void idem_redis_login_fail(struct link *link, const char *error);
/*
 * Checks that the password file can be read.  It blocks.  Returns IDEM_OK, or IDEM_E_INVALID with the reason
 * in why.
 */
int idem_redis_login_check(const struct login *login, char *why, size_t cap) IDEM_MUST_CHECK;

#endif
