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

#include <string.h>

#include <idem/redis.h>

#include "../../engine/hex.h"
#include "../server/store.h"
#include "uri.h"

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

/* ---- info ---- */

#define INFO_VALUE_MAX 128

/* The value of a line "name:value", up to the end of info.  NULL: there is none. */
const char *idem_redis_info_field(const char *info, const char *name);
/* Does it begin with value? */
bool idem_redis_info_is(const char *info, const char *name, const char *value);
/* False: there is none; *ret is left as it is, and value is empty. */
bool idem_redis_info_number(const char *info, const char *name, uint64_t *ret);
bool idem_redis_info_text(const char *info, const char *name, char value[INFO_VALUE_MAX]);
/* Is the error about a right, of a command or of what a script does? */
bool idem_redis_is_denied(const char *error);
/* Does the error say that the user may not run the command, or that the server does not have it? */
bool idem_redis_is_forbidden(const char *error);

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
	STEP_NO_CAPACITY = 4,
	STEP_CAPACITY_UNKNOWN = 5
};

/* IDEM_OK, or IDEM_E_NOMEM. */
int idem_redis_scripts_make(struct script scripts[SCRIPTS]) IDEM_MUST_CHECK;

/* Takes the name of a cell as its first argument, and answers what the user lacks, as in " +set +del"; or nil
 * if the server does not tell. */
extern const char idem_redis_rights_script[];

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

#endif
