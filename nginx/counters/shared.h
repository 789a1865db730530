
/*
 * What all workers know of one store, apart from its counters.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_


#include "../base/base.h"
#include "../../src/engine/doubt.h"
#include "../../src/warnings/capacity.h"


/*
 * A scan of a store lists at most this many keys that are running or in doubt.
 */

#define NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN  50

/*
 * The number of counters for the causes of doubts.  The last counter is named
 * "other", and counts all further causes.
 */
#define NGX_HTTP_IDEMPOTENCY_CAUSES      32

typedef struct {
    struct idem_id      id;
    uint32_t            attempt;
    /* ms since the key was written or its lease renewed */
    uint64_t            age;
    uint64_t            lease_left;  /* 0: the key is in doubt */
    int64_t             expiry;
    ngx_msec_t          seen;
    size_t              label_len;
    u_char              label[IDEM_LABEL_MAX];
    size_t              client_key_at;   /* in the label */
    size_t              client_key_len;  /* 0: not known */
    char                request_id[IDEM_REQUEST_ID_MAX + 1];
    struct idem_doubt   note;        /* if it is in doubt */
} ngx_http_idempotency_seen_key_t;


typedef struct {
    u_char                           name[IDEM_CAUSE_SIZE];
    uint64_t                         count;
} ngx_http_idempotency_cause_t;


typedef struct {
    uint64_t                         running;
    uint64_t                         in_doubt;
    uint64_t                         done;
    /* when the oldest running key was written */
    int64_t                          oldest_running;
    int64_t                          oldest_in_doubt;
    /* the earliest expiry of a key in doubt */
    int64_t                          first_expiry;
    ngx_http_idempotency_cause_t     causes[NGX_HTTP_IDEMPOTENCY_CAUSES];
    ngx_msec_t                       began;
    /* the scan has reached the end of the store */
    ngx_uint_t                       whole;
    /* how many entries of shared->doubted this round has read or skipped */
    ngx_uint_t                       doubts;
    ngx_uint_t                       shown;
    ngx_http_idempotency_seen_key_t  keys[NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];
    /* a key could not be read, and was left out */
    ngx_uint_t                       unreadable;
} ngx_http_idempotency_round_t;


/* How far the scan of a store has come: status/progress.c. */

typedef struct {
    /* a hash of the store's address */
    uint32_t                         address;
    uint8_t                          cursor[IDEM_CURSOR_LEN];
    /* when the last complete scan of the store ended */
    ngx_msec_t                       ended;
    /*
     * the scan of the store must pause until this time, to stay within its time
     * budget
     */
    ngx_msec_t                       paid;
    ngx_http_idempotency_round_t     current;
    /*
     * the result of the last complete scan; during the first scan, its partial
     * result
     */
    ngx_http_idempotency_round_t     last;
} ngx_http_idempotency_progress_t;


/* A count of the keys in doubt: status/census.c. */

typedef struct {
    /* a hash of the store's address */
    uint32_t                         address;
    /* when to count the keys in doubt again */
    ngx_msec_t                       next;
    /* when this count of the keys in doubt becomes out of date */
    ngx_msec_t                       overdue;
    /* the store has no index of its keys in doubt */
    ngx_uint_t                       denied;
    /*
     * why the count of keys in doubt is not exact, and what to do; empty if it
     * is exact
     */
    u_char                           advice[256];
    ngx_http_idempotency_round_t     round;
} ngx_http_idempotency_census_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_EVICTED = 0,
    NGX_HTTP_IDEMPOTENCY_DATA_LOST,
    NGX_HTTP_IDEMPOTENCY_SERVER_CHANGED,
    NGX_HTTP_IDEMPOTENCY_LOSSES
} ngx_http_idempotency_loss_e;


struct ngx_http_idempotency_shared_s {
    /* 1 + enum idem_eviction, or 0 if not known yet */
    ngx_atomic_t                     eviction;
    ngx_atomic_t                     losses[NGX_HTTP_IDEMPOTENCY_LOSSES];
                                                /* latest loss, in Unix time */

    /* see idem_store_share_timeline() */
    _Atomic uint64_t                 timeline;

    /* see stores/capacity.c */
    struct idem_growth               growth;
    /* the store's configured size, to which the capacity warnings refer */
    size_t                           size;
    /* when expired records were last removed */
    atomic_ulong                     expired;

    /* workers read census[censuses % 2], while the other one is written */
    ngx_atomic_t                     censuses;
    ngx_http_idempotency_census_t    census[2];
    /*
     * the number of pages of keys that status/census.c has begun to read but
     * not finished
     */
    ngx_atomic_t                     open_pages;

    /*
     * a ring buffer of the keys that requests have left in doubt or found in
     * doubt; needed for a store server that has no index of such keys
     */
    ngx_atomic_t                     doubts;    /* number of ids ever added */
    struct idem_id                   doubted[NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];

    /* when a worker took the scan's lease, or 0 if the lease is free */
    ngx_atomic_t                     scanner;
    /* odd while a worker writes "progress" */
    ngx_atomic_t                     version;
    ngx_http_idempotency_progress_t  progress;
};


#endif /* _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_ */
