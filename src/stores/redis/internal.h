/*
 * The base of the Redis store, which implements the protocol of the server store (../server/store.h).
 *
 * Each part uses only those before it, and each folder's header describes its files.
 *
 *   uri.c      parses the URI
 *   info.c     reads INFO and errors
 *   script.c   the compare-and-swap, in Lua; batch_script.c does many at once
 *   cell.c     writes and reads a cell as text
 *   net/       one connection
 *   topology/  the servers, and which one has a cell
 *   health/    checks the servers and their data
 *   ops/       compare-and-swap and scan
 *   store.c    joins the layers, and fills in the callbacks by which the lower ones reach the upper ones
 */
#ifndef IDEM_STORES_REDIS_INTERNAL_H
#define IDEM_STORES_REDIS_INTERNAL_H

#include <string.h>

#include <idem/redis.h>

#include "../../base/hex.h"
#include "../server/store.h"
#include "uri.h"

/*
 * A server that can evict gets no new keys from this share of maxmemory on, or earlier if its responses are
 * large (health/capacity.c).  The rest is for the responses of running requests and of retries.
 */
#define REFUSE_PERCENT "90"

/* The commands that the store and "idem doctor" use, as an ACL.  docs/operate/redis.md has the same. */
#define REDIS_RIGHTS                                                                                         \
	"+eval +evalsha +exists +getrange +set +del +pttl +pexpire +setrange +time +publish "                \
	"+subscribe +unsubscribe +ping +wait +info +select +asking +scan "                                   \
	"+cluster|slots +cluster|nodes +cluster|info +zadd +zrem +zscore +zrangebyscore +zremrangebyscore"

/* What the scripts leave in an append-only file, which some servers load with the rights of the user
 * "default". */
#define REDIS_LOADING_RIGHTS "+set +del +unlink +pexpireat +select +zadd +zrem +zremrangebyscore"

/* The index of doubts: its key after the prefix, its rights, and the same for redis.acl_check_cmd(). */
#define INDEX_KEY "doubts"
#define REDIS_INDEX_RIGHTS "+zadd +zrem +zscore +zrangebyscore +zremrangebyscore +pexpire +scan"
#define REDIS_INDEX_COMMANDS                                                                                 \
	"{'zadd', key, '0', ''}, {'zrem', key, ''}, {'zscore', key, ''}, {'zrangebyscore', key, '0', '0'}, " \
	"{'zremrangebyscore', key, '0', '0'}, {'pexpire', key, '0'}"

/* ---- trouble ---- */

enum {
	TROUBLE_REFUSED = TROUBLE_OWN, /* the server rejects the script */
	TROUBLE_POLICY,
	TROUBLE_REPLICAS,
	TROUBLE_SENTINEL,
	TROUBLE_RESTART, /* a restart of the master would defeat wait_replicas */
	TROUBLE_SLOTS,   /* so would a slot that moves to a master without a replica */
	TROUBLE_POLICY_HIDDEN,
	TROUBLE_EVICTED,
	TROUBLE_UNCHECKED,
	TROUBLE_SEED,
	TROUBLE_BATCHES,
	TROUBLES
};

_Static_assert(TROUBLES <= TROUBLES_MAX, "the server store has room for all kinds");

/* ---- info ---- */

#define INFO_VALUE_MAX 128

/* Returns the value of the line "name:value", with the rest of info after it, or NULL. */
const char *idem_redis_info_field(const char *info, const char *name);
/* Tells whether the field begins with value. */
bool idem_redis_info_is(const char *info, const char *name, const char *value);
/* These copy a field.  If it is missing they return false: *ret is unchanged, and value is empty. */
bool idem_redis_info_number(const char *info, const char *name, uint64_t *ret);
bool idem_redis_info_text(const char *info, const char *name, char value[INFO_VALUE_MAX]);
/* Tells whether an ACL has denied a command, directly or inside a script. */
bool idem_redis_is_denied(const char *error);
/* Tells whether the user may not run the command, or the server does not have it. */
bool idem_redis_is_forbidden(const char *error);

/* ---- script ---- */

#define SHA_LEN 40

/*
 * The compare-and-swap has three variants: for new keys; for known ones, which may exceed maxmemory; and for
 * new keys on a server that may soon evict.
 */
struct script {
	const char *text;
	char sha[SHA_LEN + 1]; /* for EVALSHA */
};

enum { SCRIPT_NEW, SCRIPT_KNOWN, SCRIPT_CAREFUL, SCRIPTS };

/* The script's result, which follows the serial in its reply. */
enum {
	STEP_REFUSED = 0,
	STEP_APPLIED = 1,
	STEP_TOO_LATE = 2,
	STEP_FOREIGN = 3,
	STEP_NO_CAPACITY = 4,
	STEP_CAPACITY_UNKNOWN = 5,
	STEP_DECLINED = 6 /* only in a batch: the swap must be sent alone */
};

/* Fills in the texts and their digests.  IDEM_OK, or IDEM_E_NOMEM. */
int idem_redis_scripts_make(struct script scripts[SCRIPTS]) IDEM_MUST_CHECK;

/* Computes the digest by which EVALSHA names a script.  IDEM_OK, or IDEM_E_NOMEM. */
int idem_redis_script_hash(const char *text, char sha[SHA_LEN + 1]) IDEM_MUST_CHECK;

/*
 * Lua code that reads the argument in the variable has_room, which idem_redis_describe_room() has written,
 * and sets that variable to 1 or 0.  If a script may not run INFO, or if INFO hides the memory, the variable
 * gets the result of the last health check, or nil.
 */
#define CHECK_ROOM                                                                                           \
	"  local surveyed, reserve = string.match(has_room, '(%d?) (%d+)')\n"                                \
	"  has_room = tonumber(surveyed)\n"                                                                  \
	"  local info = redis.pcall('INFO', 'memory')\n"                                                     \
	"  if type(info) == 'string' then\n"                                                                 \
	"    local used = string.match(info, '\\nused_memory:(%d+)')\n"                                      \
	"    local limit = string.match(info, '\\nmaxmemory:(%d+)')\n"                                       \
	"    if used and limit then\n"                                                                       \
	"      local usual = limit * " REFUSE_PERCENT " / 100\n"                                             \
	"      local threshold = math.min(usual, limit - math.min(reserve, limit / 2))\n"                    \
	"      has_room = (limit == '0' or used + 0 < threshold) and 1 or 0\n"                               \
	"    end\n"                                                                                          \
	"  end\n"

/* Answers the run_id of the server that runs it. */
#define SAMPLE_SCRIPT "return string.match(redis.call('INFO', 'server'), 'run_id:(%C+)')"

enum batch_kind { BATCH_CLAIMS, BATCH_RECORDS, BATCH_KINDS };

#define BATCH_SCRIPT_MAX 2816

/* Writes a batch's script.  Each run_id gives it another digest. */
void idem_redis_batch_script_write(enum batch_kind kind, const char *run_id, char text[BATCH_SCRIPT_MAX]);

/* Takes the name of a cell as its first argument, and answers what the user lacks, as in " +set +del"; or nil
 * if the server does not tell. */
extern const char idem_redis_rights_script[];

/* ---- cell ---- */

#define CELL_MAGIC "idem/1 "
/* The fixed length of a cell's first line, with its newline. */
#define HEAD_LEN 176
#define TAG_TEXT_LEN ((size_t)2 * IDEM_TAG_LEN)
#define NAME_MAX_LEN (PREFIX_MAX + 2 * IDEM_ID_LEN + 1)

/* The most digits of a uint64_t. */
#define DECIMAL_MAX 20
/* Writes a number.  printf() would take half of the time that a swap spends in its gateway. */
void idem_redis_decimal(uint64_t number, char text[DECIMAL_MAX + 1]);
/* Writes the name of the cell's key, and returns its length.  name has NAME_MAX_LEN + 1 bytes. */
size_t idem_redis_cell_name(const char *prefix, const struct idem_id *id, char *name);
/* Reads the id from a key's name.  Returns false if that is not the name of a cell. */
bool idem_redis_cell_id(const char *prefix, const char *name, size_t len, struct idem_id *ret_id);
/* Limits a key's lifetime to what Redis accepts. */
uint64_t idem_redis_retain_ms(uint64_t retain_ms);
/* Writes the cell's first line.  head has HEAD_LEN + 1 bytes. */
void idem_redis_cell_write(const struct idem_cell *cell, char *head);
/* Writes how a cell with this tag begins, and returns that length. */
size_t idem_redis_cell_write_start(const struct idem_tag *tag, char text[sizeof CELL_MAGIC + TAG_TEXT_LEN]);
/* Reads a cell without its payload.  ttl_ms is PTTL's reply.  IDEM_OK, IDEM_E_CORRUPT, IDEM_E_VERSION. */
int idem_redis_cell_read(const char *head, size_t len, int64_t ttl_ms, struct idem_cell *ret) IDEM_MUST_CHECK;

#endif
