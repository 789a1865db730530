/*
 * The map of the LMDB store.
 *
 *   DIR/data.mdb, DIR/lock.mdb   LMDB's
 *   DIR/idem.run                 what the processes of one boot share: struct run, and the index
 *
 * In data.mdb are three tables:
 *
 *   (main)     "idem" -> struct meta, written again by every transaction
 *              "coverage" -> struct coverage; a zero and a place -> nothing: see unfinished.h
 *   cells      place -> struct kept
 *   payloads   number -> bytes
 *
 * A place is the time at which its cell may be removed, a number that is never given twice, and the tag of
 * its id, all big-endian: cells that are written one after another stand side by side, and a commit
 * touches few pages of them.  Cells that are over stand in front.  The index, which leads from a tag to its
 * places, is no file's matter: see index.c.  A lock can outlive its place, and the writer then moves it.
 *
 * Threads.  Each environment has one writer thread, which alone begins write transactions.  Handles read in
 * their own threads.  Everybody who uses the MDB_env holds the gate for reading, whoever closes or maps it
 * anew holds it for writing.  Queues and lists of answers are under env->lock, which is held for moments.
 * The writers of several processes share their commits: see team.h.
 */
#ifndef IDEM_LMDB_LAYOUT_H
#define IDEM_LMDB_LAYOUT_H

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <sys/types.h>

#include <lmdb.h>

#include <idem/lmdb.h>

#include "../../engine/rider.h"
#include "../report.h"
#include "../wake.h"

#define IDEM_LMDB_MAGIC "idem-kv"
#define IDEM_LMDB_VERSION 3

#define BOOT_MAX 40

/* ---- on disk; numbers in the machine's own order, as LMDB's are ---- */

struct meta {
	char magic[8];
	uint32_t version;
	uint32_t pins; /* among the cells (engine/pin.h); may be inexact in an older store */
	uint8_t uuid[16];
	char boot[BOOT_MAX];   /* in which boot the offset holds: see clock.c */
	uint64_t clock_offset; /* added to CLOCK_BOOTTIME, modulo 2^64 */
	uint64_t clock_ms;     /* the latest time anybody wrote */
	uint64_t next_number;  /* of places and payloads; from 1 */
	uint64_t commit;       /* which transaction of ours this is; LMDB's own count begins anew in a copy */
	uint64_t session;      /* random, new whenever somebody comes alone: see index.c */
	uint64_t secret;       /* random; tags are made by it, so that nobody can choose keys that meet */
};

#define SUM_LEN 16

struct kept {
	struct idem_id id;
	struct idem_fingerprint fingerprint;
	struct idem_tag tag;
	uint64_t lease_ms, retain_ms, stamp_ms;
	uint64_t commit;  /* which wrote it */
	uint64_t payload; /* its number, 0: none, or an empty one */
	uint32_t payload_len;
	uint32_t attempt;
	uint32_t state;
	uint32_t unused; /* 0 */
	uint8_t payload_sum[SUM_LEN];
	uint8_t sum[SUM_LEN]; /* of all above */
};

_Static_assert(sizeof(struct meta) == 120, "meta has no holes");
_Static_assert(sizeof(struct kept) == 168, "a kept cell has no holes");

/* Six bytes of time in ms, six of the number, four of the tag. */
struct place {
	uint8_t b[16];
};

#define PLACE_DUE_MAX (((uint64_t)1 << 48) - 1)    /* some 9,000 years */
#define PLACE_NUMBER_MAX (((uint64_t)1 << 48) - 1) /* for 89 years of 100,000 a second */

/* ---- idem.run ---- */

#define RUN_MAGIC "idem-run"
#define RUN_VERSION 3

/* What decides the layout of a mutex.  An older idem.run has zeros here. */
struct platform {
	uint16_t machine; /* EM_X86_64, EM_AARCH64, or 0 for any other */
	uint8_t glibc;
	uint8_t mutex_bytes;
};

struct run {
	char magic[8];
	uint32_t version;
	struct platform platform;
	char boot[BOOT_MAX];
	uint32_t relaxed;         /* all here open with IDEM_LMDB_SYNC_PROCESS, or none does */
	uint32_t unsynced;        /* what is in data.mdb may not outlive this boot */
	uint64_t data_inode;      /* of data.mdb */
	uint64_t lock_inode;      /* of lock.mdb: whoever locks another one writes at the same time */
	_Atomic uint64_t floor;   /* how long data.mdb has been: it never becomes shorter */
	_Atomic uint64_t durable; /* this commit and all before it would survive a power cut */
	_Atomic uint32_t suspect; /* an fsync failed: the next commit must sync all it depends on */
	uint32_t index_commit;    /* the low half of the last commit that is known to have succeeded */
	struct wake_board board;
	/* version 1 ended here */
	pthread_mutex_t turn; /* to write: see txn.c */
	/* version 2 ended here */
	/* Written in one's turn.  The index belongs to data.mdb as one of two commits left it. */
	_Atomic uint64_t index_session; /* theirs; 0: it belongs to none */
	uint64_t unused;
	uint64_t index_next;      /* the last that was begun */
	uint64_t buckets_len;     /* bytes that the file has for them */
	_Atomic uint64_t buckets; /* in use */
};

/*
 * Places, in parts that are read and written at once.  A slot is free when its time is over, and 0 is long
 * ago. Nearly all looks are for a tag that is not here, and read the first 64 bytes of its home group alone.
 */
#define GROUPS 8
#define SLOTS 15

struct group {
	_Atomic uint32_t spilled; /* places whose home is here may be in other groups */
	_Atomic uint32_t tags[SLOTS];
	_Atomic uint64_t times[SLOTS]; /* and the beginning of the number */
	_Atomic uint32_t rests[SLOTS]; /* of the number */
	uint32_t unused[3];
};

struct bucket {
	struct group groups[GROUPS];
};

_Static_assert(sizeof(struct group) == 256, "a group has four lines of a cache");

/* ---- in memory ---- */

#define BATCH_OPS 512
#define BATCH_CELLS ((size_t)2 * BATCH_OPS) /* each operation can have a rider */
#define TEAM_SLOTS 256
#define TEAM_BELLS 256

/* What became of a transaction. */
enum fate {
	FATE_UNDONE,
	FATE_COMMITTED,
	FATE_UNKNOWN, /* it may have been committed */
};

enum trouble {
	TROUBLE_NONE,
	TROUBLE_FULL,  /* the map or the disk */
	TROUBLE_WRITE, /* a commit failed */
	TROUBLE_OPEN,  /* the files cannot be used */
	TROUBLE_KINDS,
};

struct lmdb_store;

/* A rider without pointers, so that another process can write it. */
struct op_rider {
	struct idem_id id;
	struct idem_cell cell; /* ABSENT: there is no rider; payload.data is NULL */
	uint8_t payload[IDEM_RIDER_PAYLOAD_MAX];
	bool is_written; /* counts only if the operation was applied */
};

/* One write on its way: from cas() to the writer, and from there back. */
struct op {
	struct op *next;
	struct idem_io *io;       /* set to NULL under env->lock when nobody wants the answer */
	struct lmdb_store *store; /* NULL: the leader took it from a slot */
	size_t slot;              /* where it was posted */
	bool returned;            /* by the leader, so this process must write it */

	struct idem_id id;
	struct idem_tag expect;
	struct idem_cell write; /* its payload is ours */
	bool want_payload;
	struct op_rider rider;
	uint64_t claim_retain_ms; /* in the write of a rider: the retention of its claim */

	int status;
	bool applied;
	uint64_t commit; /* the answer may be given only when this commit is durable; 0: at once */
	struct idem_cell seen;
	void *seen_payload;

	uint8_t payload[]; /* a copy of write.payload */
};

struct op_list {
	struct op *first, **last;
};

struct room {
	bool checked;
	uint64_t checked_ms;
	uint64_t bytes;      /* that can still be had */
	uint64_t for_new;    /* a new key is refused when fewer are there */
	uint64_t for_all;    /* any write is, but a removal */
	uint64_t for_others; /* more of bytes that new keys do not get: see IDEM_LMDB_AUTO_BYTES */
	bool disk;           /* it is the disk that is short, not the map */
	uint64_t disk_bytes;
};

struct lmdb_env {
	struct lmdb_env *next; /* in the registry, and all these under its lock */
	unsigned users;
	pid_t pid;
	dev_t device;
	ino_t inode;

	char *path;
	enum idem_lmdb_sync sync;
	size_t size; /* as asked for; 0: as it is */
	uint64_t (*clock_ms)(void *clock_data);
	void *clock_data;

	pthread_rwlock_t gate;
	MDB_env *mdb; /* NULL: cannot be used at the moment, status says why */
	MDB_dbi main, cells, payloads;
	unsigned page_bytes;
	uint64_t generation; /* one more each time mdb is another */
	uint64_t clock_offset;
	uint8_t uuid[16];
	int run_fd;
	struct run *run;
	struct bucket *buckets; /* in idem.run */
	uint64_t buckets_mapped;
	uint64_t secret;
	_Atomic int status;

	/* the writer's own */
	pthread_t writer;
	struct op_list held; /* their answers wait for an fsync */
	uint64_t last_commit;
	MDB_txn *begun; /* the next batch's, or NULL */
	bool strict;    /* the transaction that is open syncs its meta page too */
	struct meta begun_meta;
	/* In the transaction that is open; the write of a cell adds one at most, and removes one. */
	struct place places_added[BATCH_CELLS], places_removed[BATCH_CELLS];
	size_t added, removed;
	struct room room;
	uint64_t repair_tried_ms;
	uint64_t readers_checked_ms;
	uint64_t findings_saved_ms;
	bool due; /* cells that are over were left */
	int ring_fd;
	bool leading;
	uint64_t own_work_ms; /* when a batch last had operations from our queue */
	uint32_t rings_heard;
	bool bells_due[TEAM_BELLS]; /* of members that have new answers */
	int64_t pause_budget_us;    /* see gather.c */
	double flush_us, commit_us; /* see flush.c */

	/* They change only while nothing is posted and handles_post is false. */
	struct team *team; /* or NULL */
	uint32_t member;   /* our number in it */

	pthread_mutex_t lock;
	pthread_cond_t wanted;
	struct op_list queue;
	struct op *posted[TEAM_SLOTS]; /* ours, by slot */
	/* Handles raise it only while handles_post is set, so the writer may read it without the lock. */
	_Atomic unsigned posted_count;
	bool handles_post; /* set only while the writer waits for its team */
	bool stopping;
	struct lmdb_store *stores;
	pthread_cond_t page_read; /* a handle's scan_threads has fallen */
	STAILQ_HEAD(finding_queue, finding) findings;
	_Atomic unsigned finding_count; /* may be read without the lock */

	/* for reports; under lock */
	char report[WHY_MAX];
	enum trouble trouble; /* that has not ended */
	uint64_t reported_ms[TROUBLE_KINDS];
	_Atomic uint64_t report_count;
};

struct lmdb_store {
	struct idem_store base;
	struct lmdb_env *env;
	struct idem_loop *loop;
	void (*report)(void *report_data, const char *sentence);
	void *report_data;
	uint64_t reports_heard;

	/* under env->lock */
	struct lmdb_store *next, **link;
	struct op_list done;
	unsigned pending; /* ops that are neither in done nor in delivered */
	bool closed;      /* the last of these frees it */

	struct op_list delivered; /* taken from done, not yet told */
	struct idem_fd bell;      /* an eventfd: something is in done */
	MDB_txn *reader;          /* reset between reads; under the gate */
	uint8_t board_uuid[16];   /* of the board that wake has its slot on */
	struct wake wake;

	bool is_gateway; /* see gateway.h */
	LIST_HEAD(scan_job_list, scan_job) scan_jobs;
	_Atomic unsigned scan_threads; /* that use this handle, also for cancelled jobs */
};

/* why.c: what LMDB's and the system's errors mean */

int idem_lmdb_status(int rc) IDEM_MUST_CHECK;
bool idem_lmdb_no_space(int rc) IDEM_MUST_CHECK;
/* One sentence that names the file and the cure.  Returns idem_lmdb_status(rc). */
int idem_lmdb_why(char *why, size_t cap, const char *path, const char *file, int rc);

/* run.c */

/* The name of a file in the directory; false: it is too long. */
bool idem_lmdb_name(const struct lmdb_env *env, const char *file, char ret_name[PATH_MAX]) IDEM_MUST_CHECK;

/* Opens DIR/idem.run, makes it if need be.  Holds the opening lock.  *ret_alone: nobody else has it. */
int idem_lmdb_run_open(struct lmdb_env *env, bool *ret_alone, char *why, size_t cap) IDEM_MUST_CHECK;
/* The end of opening: others may open now. */
void idem_lmdb_run_opened(struct lmdb_env *env);
/* Marks the id of the calling thread as in use.  False: a thread of another PID namespace has that id. */
bool idem_lmdb_run_claim_thread(const struct lmdb_env *env);
/* Takes a shared lock on a byte, until the file is closed.  Returns 0 or an errno. */
int idem_lmdb_run_lock(const struct lmdb_env *env, off_t byte) IDEM_MUST_CHECK;
/* Finds another process's lock in a range.  Returns 0, ENOENT if there is none, or another errno. */
int idem_lmdb_run_find_lock(const struct lmdb_env *env, off_t from, off_t len,
                            off_t *ret_byte) IDEM_MUST_CHECK;
/* Before closing: true if nobody else is there; and nobody else comes until idem_lmdb_run_close(). */
bool idem_lmdb_run_last(struct lmdb_env *env);
/* Ends the locks; what is mapped stays until it is opened again, or unmapped. */
void idem_lmdb_run_close(struct lmdb_env *env);
void idem_lmdb_run_unmap(struct lmdb_env *env);
/* Makes a change to the header survive a power cut. */
int idem_lmdb_run_sync(struct lmdb_env *env) IDEM_MUST_CHECK;

/* platform.c */

/* Sets the platform and the version. */
void idem_lmdb_platform_record(struct run *run);
bool idem_lmdb_platform_is_own(const struct run *run);
/* Can this process share locks with those that use the directory?  IDEM_OK or IDEM_E_VERSION. */
int idem_lmdb_platform_check(const struct lmdb_env *env, char *why, size_t cap) IDEM_MUST_CHECK;

/* boot.c */

/* This boot's name.  IDEM_OK, IDEM_E_SYSTEM. */
int idem_lmdb_boot(char boot[BOOT_MAX]) IDEM_MUST_CHECK;
/* How long ago it was; the time of suspend counts. */
uint64_t idem_lmdb_uptime_ms(void);
uint64_t idem_lmdb_uptime_us(void);

/* trouble.c */

/* Reports a trouble, at most once a minute for each kind. */
void idem_lmdb_report(struct lmdb_env *env, enum trouble kind, const char *sentence);
/* Reports that the store works again, if the last trouble that was reported is of this kind. */
void idem_lmdb_report_recovery(struct lmdb_env *env, enum trouble kind);

/* clock.c */

uint64_t idem_lmdb_now(const struct lmdb_env *env);
/* Continues the clock in a new boot, or takes it over. */
int idem_lmdb_clock_start(struct lmdb_env *env, struct meta *meta) IDEM_MUST_CHECK;

/* env.c: the gate is held for writing, or nobody knows of the environment yet */

int idem_lmdb_env_open(struct lmdb_env *env, bool create, char *why, size_t cap) IDEM_MUST_CHECK;
void idem_lmdb_env_close(struct lmdb_env *env);
/*
 * Takes the gate for writing itself.  Maps it anew: as large as others made it, and at least size.  If it
 * cannot be, it has failed, and is opened again with the size it had.
 */
int idem_lmdb_env_remap(struct lmdb_env *env, size_t size) IDEM_MUST_CHECK;
/* The gate is held for reading.  Are the files what they were?  Before anything else is read of them. */
int idem_lmdb_env_health(struct lmdb_env *env) IDEM_MUST_CHECK;
/* As that, and are the other files still where others look for them? */
int idem_lmdb_env_health_of_all(struct lmdb_env *env) IDEM_MUST_CHECK;
/* It is healthy, and the gate is held for reading.  Has another process written beyond our maps? */
bool idem_lmdb_env_is_outgrown(const struct lmdb_env *env);
/* Nobody uses it until it was opened again. */
void idem_lmdb_env_fail(struct lmdb_env *env, int status);

/* length.c */

/* Nobody writes meanwhile.  False: pages are missing that LMDB would read.  LMDB's errors. */
int idem_lmdb_is_whole(const struct lmdb_env *env, bool *ret_whole) IDEM_MUST_CHECK;

/* registry.c */

int idem_lmdb_env_get(const struct idem_lmdb_options *options, struct lmdb_env **ret_env, char *why,
                      size_t cap) IDEM_MUST_CHECK;
void idem_lmdb_env_put(struct lmdb_env *env);
/* This process has the directory open. */
bool idem_lmdb_env_is_known(const char *path);
/* Opens and closes it, and starts no thread.  report: what there is to tell, or "". */
int idem_lmdb_env_try(const struct idem_lmdb_options *options, char report[WHY_MAX], char *why,
                      size_t cap) IDEM_MUST_CHECK;

/* apart.c */

/* That, in a child: whatever is in the files, this process goes on. */
int idem_lmdb_check_apart(const struct idem_lmdb_options *options, char *why, size_t cap) IDEM_MUST_CHECK;

/* cells.c: LMDB's errors, MDB_CORRUPTED for what none of ours wrote */

struct found {
	bool there; /* its bytes are */
	bool live;  /* and its time is not over */
	struct place place;
	struct kept kept;
};

int idem_lmdb_meta_get(const struct lmdb_env *env, MDB_txn *txn, struct meta *ret_meta) IDEM_MUST_CHECK;
/* Also confirms that this commit has maintained the list of unfinished cells. */
int idem_lmdb_meta_put(const struct lmdb_env *env, MDB_txn *txn, const struct meta *meta) IDEM_MUST_CHECK;
int idem_lmdb_find(const struct lmdb_env *env, MDB_txn *txn, const struct idem_id *id, uint64_t now_ms,
                   struct found *ret_found) IDEM_MUST_CHECK;
/* Writes op's cell; meta->commit is this transaction's. */
int idem_lmdb_put(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, const struct found *old,
                  const struct op *op, uint64_t now_ms) IDEM_MUST_CHECK;
int idem_lmdb_remove(struct lmdb_env *env, MDB_txn *txn, const struct found *old) IDEM_MUST_CHECK;
/* Its first bytes, in the map, unchecked; none if they are damaged. */
struct idem_bytes idem_lmdb_payload_begin(const struct lmdb_env *env, MDB_txn *txn, const struct kept *kept,
                                          size_t max);
/* Checks the payload, and points to it in the map. */
int idem_lmdb_payload(const struct lmdb_env *env, MDB_txn *txn, const struct kept *kept,
                      MDB_val *ret_bytes) IDEM_MUST_CHECK;
int idem_lmdb_kept_check(const struct kept *kept) IDEM_MUST_CHECK;
/* The cell of an entry in the table; MDB_CORRUPTED: *ret_found has its place alone. */
int idem_lmdb_read_cell(const MDB_val *key, const MDB_val *value, uint64_t now_ms,
                        struct found *ret_found) IDEM_MUST_CHECK;
/*
 * Takes up to max places that are due off the list of unfinished cells, and moves the locks among them that
 * still live (engine/keep.h).  *ret_more: some are left.  Until none is, neither idem_lmdb_find() nor
 * idem_lmdb_sweep() may decide on a key for this now_ms, because both take a place that is due for empty.
 */
int idem_lmdb_move_due_locks(struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms,
                             unsigned max, bool *ret_more) IDEM_MUST_CHECK;
/* Removes cells that are over, at most max.  *ret_more: some are left. */
int idem_lmdb_sweep(const struct lmdb_env *env, MDB_txn *txn, struct meta *meta, uint64_t now_ms,
                    unsigned max, bool *ret_more) IDEM_MUST_CHECK;
/* A conflict, as its caller may see it.  *ret_payload: from malloc(), or NULL. */
int idem_lmdb_show(const struct lmdb_env *env, MDB_txn *txn, const struct found *found, uint64_t now_ms,
                   const struct idem_fingerprint *brought, bool want_payload, struct idem_cell *ret_seen,
                   void **ret_payload) IDEM_MUST_CHECK;

/* index.c: the writer changes it in its turn; the gate is held for reading */

uint64_t idem_lmdb_due(const struct place *place);
uint32_t idem_lmdb_tag(const struct place *place);
uint32_t idem_lmdb_tag_of(const struct lmdb_env *env, const struct idem_id *id);

/* Where a tag is looked for: in its home group first, and in others only if there may be something. */
struct search {
	struct bucket *bucket; /* NULL: this process has not mapped it yet */
	uint32_t tag;
	unsigned group, slot; /* from home on; the next to look at */
};

struct search idem_lmdb_index_search(const struct lmdb_env *env, uint32_t tag);
/* The next place where a cell with the tag may be; false: there is none. */
bool idem_lmdb_index_next(struct search *search, uint64_t now_ms, struct place *ret_place);
bool idem_lmdb_index_has(const struct lmdb_env *env, const struct place *place);
/* Together with the transaction that is open; LMDB's errors for what is full. */
int idem_lmdb_index_add(struct lmdb_env *env, const struct place *place, uint64_t now_ms) IDEM_MUST_CHECK;
int idem_lmdb_index_remove(struct lmdb_env *env, const struct place *place) IDEM_MUST_CHECK;
/* The transaction has ended. */
void idem_lmdb_index_settle(struct lmdb_env *env, enum fate fate);
/* Makes room for so many cells, as far as there is some. */
void idem_lmdb_index_grow(const struct lmdb_env *env, uint64_t cells);
/* Others made it larger than what this process has mapped: idem_lmdb_env_remap(). */
bool idem_lmdb_index_is_short(const struct lmdb_env *env);
/* The gate is held for writing, or nobody knows of the environment yet: map, unmap, rebuild. */
int idem_lmdb_index_map(struct lmdb_env *env) IDEM_MUST_CHECK;
void idem_lmdb_index_unmap(struct lmdb_env *env);
/* In one's turn.  False: it has to be made anew, by whoever comes when all have closed it. */
bool idem_lmdb_index_is_sound(const struct lmdb_env *env);
/* Nobody else has the directory open from here on. */
void idem_lmdb_index_forget(struct run *run);
/* Does it say where the cells of this data.mdb are? */
bool idem_lmdb_index_is_of(const struct lmdb_env *env, const struct meta *meta);
int idem_lmdb_index_rebuild(struct lmdb_env *env, MDB_txn *txn, uint64_t now_ms) IDEM_MUST_CHECK;
/* Notes that a commit has succeeded. */
void idem_lmdb_index_committed(struct run *run, uint64_t commit);

/* room.c */

/* Looks how much can still be had, now and then.  LMDB's errors. */
int idem_lmdb_room_check(struct lmdb_env *env, MDB_txn *txn) IDEM_MUST_CHECK;
/* With less than this free, new keys are refused: it is for the responses of running requests. */
uint64_t idem_lmdb_room_kept(uint64_t map_bytes, unsigned page_bytes);
/* IDEM_E_INVALID if that leaves next to no room for keys, which happens only with large pages. */
int idem_lmdb_room_check_size(const struct lmdb_env *env, char *why, size_t cap) IDEM_MUST_CHECK;
/* How far data.mdb may grow.  LMDB's errors. */
int idem_lmdb_room_limit(const struct lmdb_env *env, uint64_t *ret_bytes) IDEM_MUST_CHECK;
bool idem_lmdb_room_has_disk(const struct lmdb_env *env);
/* New keys are refused, or will be soon. */
bool idem_lmdb_room_is_short(const struct lmdb_env *env);
/* Counts the pages of the file that are not free.  LMDB's errors. */
int idem_lmdb_used_pages(const struct lmdb_env *env, MDB_txn *txn, uint64_t *ret_pages) IDEM_MUST_CHECK;
/* Takes what the op needs from what is known to be free; false: there is not enough. */
bool idem_lmdb_room_take(struct lmdb_env *env, const struct op *op, bool is_new);

/* txn.c: the writer's thread, the gate held for reading; LMDB's errors */

/* Waits for other processes' transactions.  ENOTRECOVERABLE: idem.run was overwritten. */
int idem_lmdb_txn_begin(struct lmdb_env *env, MDB_txn **ret_txn) IDEM_MUST_CHECK;
/* commit: the number in its meta. */
int idem_lmdb_txn_commit(struct lmdb_env *env, MDB_txn *txn, uint64_t commit,
                         enum fate *ret_fate) IDEM_MUST_CHECK;
void idem_lmdb_txn_abort(struct lmdb_env *env, MDB_txn *txn);

/* batch.c: the writer's thread, the gate held for reading */

/* Begins the transaction of the next batch: waits for other processes'. */
void idem_lmdb_batch_begin(struct lmdb_env *env);
/* Runs the ops, each to its answer. */
void idem_lmdb_batch(struct lmdb_env *env, struct op **ops, size_t count);
/* Reports the trouble, or its end, that these answers show. */
void idem_lmdb_report_ops(struct lmdb_env *env, struct op **ops, size_t count);
/* Removes some cells that are over, and keeps the clock on disk. */
void idem_lmdb_tick(struct lmdb_env *env);
/* Now and then commits what scans have found: see unfinished.h. */
void idem_lmdb_save_findings(struct lmdb_env *env);

/* True: there were some. */
bool idem_lmdb_forget_dead_readers(struct lmdb_env *env);
/* Makes all that was committed durable, or fails what is held for it. */
void idem_lmdb_sync(struct lmdb_env *env);
/* An fsync failed: what waits for one is in doubt. */
void idem_lmdb_fail_held(struct lmdb_env *env);
/* Must an answer that tells of this cell wait until it is durable? */
bool idem_lmdb_is_undurable(const struct lmdb_env *env, const struct found *found);

/* flush.c: the writer's thread */

void idem_lmdb_flush_note(struct lmdb_env *env, uint64_t flush_us);
/* Call it once for each commit whose answers are held.  Returns true if it should be flushed at once. */
bool idem_lmdb_flush_choose(struct lmdb_env *env, uint64_t commit_us);

/* gather.c: the writer's thread */

/* The operations that wait for this writer, up to BATCH_OPS. */
size_t idem_lmdb_count_waiting(struct lmdb_env *env);
/* May pause until the expected operations are waiting.  commit_us: how long the last batch took in all. */
void idem_lmdb_gather(struct lmdb_env *env, size_t expected, uint64_t commit_us);

/* writer.c */

int idem_lmdb_writer_start(struct lmdb_env *env) IDEM_MUST_CHECK;
/* Writes what is queued, and ends the thread. */
void idem_lmdb_writer_stop(struct lmdb_env *env);

/* list.c */

void idem_lmdb_list_init(struct op_list *list);
void idem_lmdb_list_add(struct op_list *list, struct op *op);
struct op *idem_lmdb_list_take(struct op_list *list);
/* False: it is not there. */
bool idem_lmdb_list_remove(struct op_list *list, struct op *op);
void idem_lmdb_op_free(struct op *op);

/* read.c */

/* Begins the handle's read transaction.  The caller holds the gate for reading until it ends. */
int idem_lmdb_read_begin(struct lmdb_store *store, MDB_txn **ret_txn) IDEM_MUST_CHECK;
void idem_lmdb_read_end(struct lmdb_store *store);
/* A result of a read: the committed data cannot answer, so the writer must. */
#define IDEM_LMDB_ASK_WRITER 1
/* Calls view() in a new read transaction, on any thread.  Returns its result, or an error. */
int idem_lmdb_read(struct lmdb_store *store, int (*view)(struct lmdb_store *store, MDB_txn *txn, void *data),
                   void *data) IDEM_MUST_CHECK;
/*
 * Answers io from a committed cell, without waiting.  Returns IDEM_LMDB_ASK_WRITER if there is no live and
 * durable cell, or if reading it would block.
 */
int idem_lmdb_try_read(struct lmdb_store *store, struct idem_io *io) IDEM_MUST_CHECK;

/* window.c */

/* A part of LMDB's map, valid during one read transaction.  A window of zeros does nothing. */
struct window {
	char *map;
	size_t map_bytes;
	uintptr_t start;
};

/* LMDB's errors. */
int idem_lmdb_window_open(const struct lmdb_env *env, MDB_txn *txn,
                          struct window *ret_window) IDEM_MUST_CHECK;
/* If the address is outside the window, releases the window and moves it there. */
void idem_lmdb_window_move(struct window *window, const void *address);
void idem_lmdb_window_release(const struct window *window);

/* scan.c */

struct scan_page;

/* The first entry behind last, which may be gone; NULL: the first of all.  LMDB's errors. */
int idem_lmdb_behind(MDB_cursor *at, const struct place *last, MDB_val *ret_key,
                     MDB_val *ret_value) IDEM_MUST_CHECK;
/* Returns the scan's next page, unread, for free(); or NULL. */
struct scan_page *idem_lmdb_page_new(const struct idem_scan *scan);
/* Any thread. */
void idem_lmdb_page_read(struct lmdb_store *store, struct scan_page *page);
/* Calls found() for the cells of a page that was read, and sets the scan's results. */
void idem_lmdb_page_show(const struct scan_page *page, struct idem_scan *scan);

/* background.c */

/* Reads the page at once, unless the handle is a gateway's. */
int idem_lmdb_scan(struct idem_store *base, struct idem_scan *scan) IDEM_MUST_CHECK;
void idem_lmdb_scan_cancel(struct idem_store *base, struct idem_scan *scan);
/* Cancels the handle's scans, and waits for their threads. */
void idem_lmdb_background_stop(struct lmdb_store *store);

/* store.c */

/* Returns NULL for a store of another kind. */
struct lmdb_store *idem_lmdb_downcast(struct idem_store *base);

#endif
