/*
 * The Redis store from the inside: its protocol for the server store (../server/store.h).
 *
 *   uri      what the URI says
 *   stream   a socket, plain or with TLS
 *   wire     commands go out, and replies come back in order
 *   login    logs in
 *   greeting checks what the server says of itself
 *   probe    checks that it can record responses
 *   info     reads the answer to INFO
 *   link     makes a connection
 *   script   the one step, in Lua
 *   cell     a cell as text
 *   mark     a response that the replicas have
 *   node     a server, with its few links
 *   swap     sends a compare-and-swap
 *   share    lets simultaneous duplicates share one
 *   reply    what its reply means
 *   replicas holds its answer until the replicas have the cell
 *   route    which server: the one; the one that Sentinels name; the one that has the slot
 *   seed     follows the names in the URI of a cluster
 *   hints    watches, by channels
 *   survey   asks the servers now and then, for the next three
 *   room     how full they are, and whether they evict
 *   identity whether they are still the same
 *   witness  whether they still have their data
 *   recheck  whether a new connection reaches the same server
 *   scan     all cells, for those who look after a store
 *   store    all of it
 */
#ifndef IDEM_STORES_REDIS_INTERNAL_H
#define IDEM_STORES_REDIS_INTERNAL_H

#include <hiredis/hiredis.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <string.h>
#include <sys/socket.h>

#include <idem/redis.h>

#include "../../engine/hex.h"
#include "../offload.h"
#include "../server/store.h"
#include "uri.h"

/* A host that does not even accept or refuse a connection for so long is tried anew. */
#define CONNECT_MS 500

/* With evicting=refuse, new keys are refused from this share of maxmemory on.  The rest is for the responses
 * of running requests. */
#define REFUSE_PERCENT "90"

/* The commands that the store and "idem doctor" use, as an ACL.  docs/stores.md has the same. */
#define REDIS_RIGHTS                                                                                         \
	"+eval +evalsha +exists +getrange +set +del +pttl +pexpire +setrange +time +publish "                \
	"+subscribe +unsubscribe +ping +wait +info +select +asking +scan "                                   \
	"+cluster|slots +cluster|nodes +cluster|info"

/* ---- trouble ---- */

enum {
	TROUBLE_REFUSED = TROUBLE_OWN, /* it carries out no step */
	TROUBLE_POLICY,
	TROUBLE_REPLICAS,
	TROUBLE_SENTINEL,
	TROUBLE_RESTART, /* wait_replicas cannot keep what a master forgets */
	TROUBLE_SLOTS,   /* nor what moves to one that has no replica */
	TROUBLE_POLICY_HIDDEN,
	TROUBLE_EVICTED,
	TROUBLE_UNCHECKED,
	TROUBLE_SEED,
	TROUBLES
};

_Static_assert(TROUBLES <= TROUBLES_MAX, "the server store has room for all kinds");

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

#define INFO_VALUE_MAX 128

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
	uint64_t heard_ms;
	bool listens; /* what comes is no reply any more */
	bool clock_known;
	int64_t clock_ms;              /* the server's, less the loop's */
	struct idem_offload *reading;  /* of the password file, under way */
	unsigned refusals;             /* of its logins */
	bool is_replica, takes_claims; /* as the greeting and the probe found */
	bool skips_info;               /* it greets with PING instead */
	char process[INFO_VALUE_MAX];  /* the run_id in its greeting, or empty */
	struct command auth, select, info, probe[3];
};

/* What all parts of a store share. */
struct redis_shared {
	struct server_store core;
	struct redis_uri uri;
	struct tls tls;
};

void idem_redis_link_init(struct link *link, struct redis_shared *shared, enum link_kind kind,
                          const struct connection_user *user, void *user_data);
/* The greeting has ended well. */
void idem_redis_link_up(struct link *link);
/* Sets the address of the next attempt. */
void idem_redis_link_aim(struct link *link, const struct address *address);
void idem_redis_link_open(struct link *link, const struct address *address);

/* ---- wire ---- */

static inline struct idem_bytes
idem_redis_word(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* The stream is connected.  False: memory is short. */
bool idem_redis_wire_open(struct link *link);
/* Commands are replied to with NULL. */
void idem_redis_wire_close(struct link *link);
void idem_redis_wire_ready(struct link *link, unsigned readiness);
void idem_redis_wire_time_is_over(struct link *link);
/* Fails the connection after STREAM_ENDED or STREAM_BROKEN. */
void idem_redis_wire_ended(struct link *link, ssize_t n, const char *why);
/* IDEM_OK: replied() will be called, never from inside this; or IDEM_E_NOMEM, and nothing was sent.  Only
 * while it is up, and does not listen. */
int idem_redis_send(struct link *link, struct command *command, size_t count,
                    const struct idem_bytes *words) IDEM_MUST_CHECK;

/* Sends what makes the server talk of its own accord, as SUBSCRIBE does, and more of the kind; pushed() hears
 * it.  Only while it is up, and no command is pending. */
int idem_redis_listen(struct link *link, size_t count, const struct idem_bytes *words) IDEM_MUST_CHECK;

/* ---- login, greeting, probe ---- */

/* The stream is connected.  Logs in and greets, which brings the connection up or fails it. */
void idem_redis_log_in(struct link *link);
/* Fails the connection after that error of the server. */
void idem_redis_login_refused(struct link *link, const char *error);
/* Can its password file be read?  Blocks.  IDEM_OK, or IDEM_E_INVALID (why). */
int idem_redis_login_check(const struct login *login, char *why, size_t cap) IDEM_MUST_CHECK;
/* These send their commands: IDEM_OK, or IDEM_E_NOMEM.  The replies set link->clock_ms. */
int idem_redis_greet(struct link *link) IDEM_MUST_CHECK;
int idem_redis_probe(struct link *link) IDEM_MUST_CHECK;
/* Does the error say that the user may not run the command, or that the server does not have it? */
bool idem_redis_is_forbidden(const char *error);

/* ---- info ---- */

/* The value of a line "name:value", up to the end of info.  NULL: there is none. */
const char *idem_redis_info_field(const char *info, const char *name);
/* Does it begin with value? */
bool idem_redis_info_is(const char *info, const char *name, const char *value);
/* False: there is none; *ret is left as it is, and value is empty. */
bool idem_redis_info_number(const char *info, const char *name, uint64_t *ret);
bool idem_redis_info_text(const char *info, const char *name, char value[INFO_VALUE_MAX]);

/* ---- script ---- */

#define SHA_LEN 40

/* The step, in Lua: for new keys; for known ones, which may go over maxmemory; and for new keys with
 * evicting=refuse. */
struct script {
	const char *text;
	char sha[SHA_LEN + 1]; /* by which EVALSHA knows it */
};

enum { SCRIPT_NEW, SCRIPT_KNOWN, SCRIPT_CAREFUL, SCRIPTS };

/* What it answers, behind the serial. */
enum {
	STEP_REFUSED = 0,
	STEP_APPLIED = 1,
	STEP_TOO_LATE = 2,
	STEP_FOREIGN = 3,
	STEP_NO_ROOM = 4,
	STEP_ROOM_UNKNOWN = 5
};

/* IDEM_OK, or IDEM_E_NOMEM. */
int idem_redis_scripts_make(struct script scripts[SCRIPTS]) IDEM_MUST_CHECK;

/* Takes the name of a cell as its first argument, and answers what the user lacks, as in " +set +del"; or nil
 * if the server does not tell. */
extern const char idem_redis_rights_script[];

/* ---- mark ---- */

/* The replicas have this cell: marks it if it is a response.  Nobody waits for that. */
void idem_redis_mark(struct link *link, struct idem_bytes name, const struct idem_cell *cell);
/* Of a cell that was read: removes the mark, and tells whether it was there. */
bool idem_redis_take_mark(struct idem_cell *cell);

/* ---- cell ---- */

#define CELL_MAGIC "idem/1 "
/* A cell's first line, all of a length, with its end. */
#define HEAD_LEN 176
#define TAG_TEXT_LEN ((size_t)2 * IDEM_TAG_LEN)
#define NAME_MAX_LEN (PREFIX_MAX + 2 * IDEM_ID_LEN + 1)

/* printf() would take half of the time that a swap spends in its gateway. */
#define DECIMAL_MAX 20
void idem_redis_decimal(uint64_t number, char text[DECIMAL_MAX + 1]);
/* The key's name: its length.  name has NAME_MAX_LEN + 1 bytes. */
size_t idem_redis_cell_name(const char *prefix, const struct idem_id *id, char *name);
/* The cell of that name.  False: it is no cell's. */
bool idem_redis_cell_id(const char *prefix, const char *name, size_t len, struct idem_id *ret_id);
/* For how long a key is kept, as Redis takes it. */
uint64_t idem_redis_retain_ms(uint64_t retain_ms);
/* head has HEAD_LEN + 1 bytes. */
void idem_redis_cell_write(const struct idem_cell *cell, char *head);
/* ttl_ms: what PTTL says.  The payload is left out.  IDEM_OK, IDEM_E_CORRUPT, IDEM_E_VERSION. */
int idem_redis_cell_read(const char *head, size_t len, int64_t ttl_ms, struct idem_cell *ret) IDEM_MUST_CHECK;

/* ---- node ---- */

struct redis_store;

/* What INFO last said of a server's memory. */
struct room {
	bool surveyed; /* eviction is set */
	enum idem_eviction eviction;
	bool known;           /* used and limit are */
	uint64_t used, limit; /* in bytes; limit 0: it has none */
	bool has_evicted;     /* the next is set */
	uint64_t evicted;
};

/* What INFO last said of who a server is.  A text that it did not show is empty. */
struct identity {
	char process[INFO_VALUE_MAX];                                 /* run_id */
	char history[INFO_VALUE_MAX], former_history[INFO_VALUE_MAX]; /* the replication ids */
	uint64_t seen_ms;
	bool is_unreplicated;   /* it keeps no backlog for replicas */
	bool lacks_replicas;    /* this process was never seen with wait_replicas replicas */
	bool has_keys, emptied; /* its database; emptied: since the INFO before */
};

#define WITNESSES 4

/* A response that a server has recorded. */
struct witness {
	struct command command;
	struct node *node;
	struct idem_id id;
	struct idem_tag tag;
	uint64_t until_ms; /* it must be there until then; after that the place is free */
	const char *doubt; /* NULL, or the event since which it has not been seen: "after a flush" */
	bool gone;         /* and the cause is not known yet */
	bool asked, asked_in_doubt;
};

/* A server, and our connections to it. */
struct node {
	struct redis_store *store;
	struct node *next;
	struct link links[CONNECTIONS_MAX];
	struct room room;
	struct identity identity;
	struct witness witnesses[WITNESSES];
	struct {
		struct command info, stats;
		unsigned pending;      /* of these */
		unsigned without_info; /* surveys until INFO is tried again */
		bool has_flushes;
		uint64_t flushes;
	} survey;
	bool known;             /* it has an address */
	bool wanted;            /* in the cluster's newest map */
	bool lacks_replicas;    /* its last patient WAIT fell short */
	unsigned patient_waits; /* under way */
};

/* One that has no address yet: a closed one, or a new one in the store's list.  NULL: memory is short. */
struct node *idem_redis_node_get(struct redis_store *store);
/* All of them.  Until then a closed one stays, for its link may be the one whose reply is at hand. */
void idem_redis_nodes_free(struct redis_store *store);
/* NULL: none has that address. */
struct node *idem_redis_node_find(struct redis_store *store, const struct address *address);
/* Connects, if it is not connected to that address already. */
void idem_redis_node_open(struct node *node, const struct address *address);
void idem_redis_node_close(struct node *node);
/* The connection with the least to do.  NULL: there is none; *ret_hope: the first attempt is still under way.
 */
struct link *idem_redis_node_link(struct node *node, bool *ret_hope);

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
	bool heard;    /* changes of the cell would have been told when it was sent */
	bool attached; /* to a WAIT, or to those that will be */
	bool follows;  /* it was not sent, and gets its leader's reply */
	bool by_text;  /* the server does not know the script */
	uint64_t serial;
	char name[NAME_MAX_LEN + 1];
	size_t name_len;
};

/* start() and take_turn() of the protocol. */
int idem_redis_swap_start(struct call *call) IDEM_MUST_CHECK;
void idem_redis_take_turn(struct server_store *core);
/* The swap is in the link's buffer: duplicates may follow it from now on. */
void idem_redis_share_lead(struct swap *swap, struct link *link);
/* True: the swap waits for the reply to another one, and must not be sent. */
bool idem_redis_share_follow(struct swap *swap, struct link *link);
/* The link is about to write: nobody may follow what is in its buffer any more. */
void idem_redis_share_close(struct link *link);
/* The swap's reply has come, or will not. */
void idem_redis_share_end(struct swap *swap);
/* Is the error about a right, of a command or of what a script does? */
bool idem_redis_is_denied(const char *error);
void idem_redis_swap_replied(struct command *command, const redisReply *reply);
/* Answers now.  The swap is freed when its WAIT, if it has one, was replied to. */
void idem_redis_swap_finish(struct swap *swap, int status);
/* Its own reply has come: end is carried out now, or after its WAIT. */
void idem_redis_swap_settle(struct swap *swap, enum swap_end end);
/* Sends one WAIT for the link's unwaited swaps.  False: memory is short. */
bool idem_redis_replicas_await(struct link *link);
/* The link is down: its unwaited swaps end as not replicated. */
void idem_redis_replicas_lost(struct link *link);

/* ---- route ---- */

/* Where the cell is.  NULL: nobody knows; *ret_hope: that is being found out. */
struct node *idem_redis_route(struct redis_store *store, const char *name, size_t len, bool *ret_hope);
int idem_redis_route_open(struct redis_store *store) IDEM_MUST_CHECK;
void idem_redis_route_close(struct redis_store *store);
void idem_redis_route_node_up(struct redis_store *store);
/* A node cannot be reached, or refuses: another one may have taken over from it. */
void idem_redis_route_doubt(struct redis_store *store);
/* "MOVED slot address" or "ASK slot address". False: it is neither, or makes no sense. */
bool idem_redis_route_redirect(struct redis_store *store, struct swap *swap, const char *error);
/* Where hints can be heard.  NULL: not yet. */
const struct address *idem_redis_route_for_hints(struct redis_store *store);

/* Asks Sentinels for the master, and listens to them. */
struct sentinel {
	struct redis_store *store;
	struct link link;
	struct command command;
	size_t at;    /* of the addresses that are asked */
	size_t asked; /* since the last answer */
};

struct seed {
	struct link link;
	struct command command;
	size_t at; /* of the URI's addresses */
};

/* Does nothing the second time, or if the URI has no name. */
void idem_redis_seed_open(struct seed *seed, struct redis_store *store);

#define SLOTS 16384

struct cluster {
	struct redis_store *store;
	struct node *slots[SLOTS]; /* NULL: nobody has it */
	struct command command;
	bool asked; /* for the map, and the answer is to come */
	bool mapped;
	uint64_t asked_ms;
	struct address asked_address;
	struct idem_timer timer;
	struct seed seed;
};

void idem_redis_sentinel_open(struct redis_store *store);
/* The master may be another one. */
void idem_redis_sentinel_ask(struct redis_store *store);
/* Asks the same address again, over a new connection. */
void idem_redis_sentinel_renew(struct redis_store *store);

int idem_redis_cluster_open(struct redis_store *store) IDEM_MUST_CHECK;
void idem_redis_cluster_close(struct redis_store *store);
struct node *idem_redis_cluster_node(struct redis_store *store, const char *name, size_t len, bool *ret_hope);
/* The map may be another one. */
void idem_redis_cluster_ask(struct redis_store *store);
/* The seed's answer to CLUSTER SLOTS: it replaces the map if it is of another cluster. */
void idem_redis_cluster_offer(struct redis_store *store, const redisReply *reply, const struct link *seed);
bool idem_redis_cluster_redirect(struct redis_store *store, struct swap *swap, const char *error);
/* A node's connection is there. */
void idem_redis_cluster_node_up(struct redis_store *store);
unsigned idem_redis_slot(const char *name, size_t len);
/* The node whose first slot is that one, or the next one that is some node's first.  NULL: none follows. */
struct node *idem_redis_cluster_next(struct redis_store *store, unsigned slot, unsigned *ret_slot);

/* ---- hints ---- */

struct subscription {
	struct watchers watchers;
	uint64_t number; /* of its SUBSCRIBE; 0: not sent on this connection */
	bool owed;       /* a hint, when it is in effect */
};

struct hints {
	struct redis_store *store;
	struct link link;
	uint64_t subscribed,
		acknowledged; /* how many SUBSCRIBEs on this connection, and how many of them took effect */
	bool refused;         /* one of them */
};

void idem_redis_hints_init(struct hints *hints, struct redis_store *store);
void idem_redis_watched(struct server_store *core, struct watchers *watchers, bool is_first);
void idem_redis_unwatched(struct server_store *core, struct watchers *watchers);
/* Would a change of the cell be told, if it came now? */
bool idem_redis_hints_hears(struct hints *hints, const struct idem_id *id);
/* Somebody was told that the cell is locked: its end must be hinted.  heard: what idem_redis_hints_hears()
 * said before the question was sent. */
void idem_redis_hints_promise(struct hints *hints, const struct idem_id *id, bool heard);
/* Where to listen may have changed. */
void idem_redis_hints_move(struct hints *hints);
/* Stops listening until the next move. */
void idem_redis_hints_leave(struct hints *hints);

/* ---- survey, identity, witness, room ---- */

void idem_redis_survey_open(struct redis_store *store);
void idem_redis_survey_node_up(struct node *node, struct link *link);
/* info: the answer to an INFO that was sent at asked_ms; empty if it was refused. */
void idem_redis_survey_read(struct node *node, const char *info, uint64_t asked_ms);
void idem_redis_identity_read(struct node *node, const char *info, uint64_t asked_ms);
/* Does info show a server that has taken over the node's data, as a promoted replica has? */
bool idem_redis_is_successor(struct node *node, const char *info);

/* The swap has succeeded: its cell may become a witness. */
void idem_redis_witness_note(const struct swap *swap);
/* The swap was applied: the cell that it replaced is no witness any more. */
void idem_redis_witness_forget(const struct swap *swap);
bool idem_redis_has_witness(const struct node *node);
/* Something has happened that can lose data.  when: a constant text, as in "after a flush". */
void idem_redis_witnesses_doubt(struct node *node, const char *when);
/* Asks for all of them, or for those in doubt. */
void idem_redis_witnesses_ask(struct node *node, bool all);
/* Ends a survey.  sees_flushes: the server counts them, so those that are gone were removed on purpose.
 * Otherwise it is a loss if all but the latest are gone at once. */
void idem_redis_witnesses_conclude(struct node *node, bool sees_flushes);

void idem_redis_room_read(struct node *node, const char *info);
/* For evicting=refuse: was there room for new keys at the last survey?  room must be known. */
bool idem_redis_has_room(const struct room *room);
/* That of the server that will be full first.  NULL: none has told yet, or none is there. */
const struct room *idem_redis_fullest(struct redis_store *store);

/* ---- recheck ---- */

struct recheck {
	struct link link;
	struct command slots, set, del;
	size_t address;    /* of a cluster: which one of the URI is asked */
	struct node *node; /* at the link's address; NULL: there is none */
	size_t at;         /* the node's link that is being compared */
	bool is_successor; /* as the greeting found */
	bool is_reversed;  /* the new connection writes the key, and the open one deletes it */
	bool awaits_reply; /* on an open connection, it may outlast its check */
	char key[NAME_MAX_LEN + 1];
};

/* recheck() of the protocol. */
void idem_redis_recheck(struct server_store *core);
void idem_redis_recheck_greeted(struct link *link, const char *info);

/* ---- scan ---- */

struct look {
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
	struct look first;
	struct look *looks;
	size_t count, left;
	struct place { /* what a cursor says */
		uint64_t cursor;
		uint16_t slot;
	} at;
	bool end;
	int status;
};

int idem_redis_page_start(struct call *call) IDEM_MUST_CHECK;
void idem_redis_page_cancelled(struct call *call);

/* ---- store ---- */

struct redis_store {
	struct redis_shared shared;
	struct script scripts[SCRIPTS];
	uint64_t serial;
	struct idem_timer survey;
	struct node *nodes;
	struct sentinel sentinel;
	struct cluster *cluster;
	struct hints hints;
	struct recheck recheck;
};

#endif
