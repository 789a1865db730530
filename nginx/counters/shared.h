
/*
 * What all workers know of one store, apart from its counters.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_


#include "../base/base.h"
#include "../../src/engine/doubt.h"
#include "../../src/warnings/capacity.h"


/* What a look at a store's cells has found. */

#define NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN  50

/* The last one is "other", and counts all further causes. */
#define NGX_HTTP_IDEMPOTENCY_CAUSES      32

typedef struct {
    struct idem_id      id;
    uint32_t            attempt;
    uint64_t            age;         /* since it was written or renewed */
    uint64_t            lease_left;  /* 0: in doubt */
    int64_t             expiry;
    ngx_msec_t          seen;
    size_t              label_len;
    u_char              label[IDEM_LABEL_MAX];
    size_t              client_key_at;   /* in the label */
    size_t              client_key_len;  /* 0: not known */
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
    int64_t                          oldest_running;   /* it was written then */
    int64_t                          oldest_in_doubt;
    int64_t                          first_expiry;     /* of a key in doubt */
    ngx_http_idempotency_cause_t     causes[NGX_HTTP_IDEMPOTENCY_CAUSES];
    ngx_msec_t                       began;
    ngx_uint_t                       whole;     /* it came to its end */
    ngx_uint_t                       doubts;    /* how many it has looked up */
    ngx_uint_t                       shown;
    ngx_http_idempotency_seen_key_t  keys[NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];
    ngx_uint_t                       unreadable; /* it left out a key */
} ngx_http_idempotency_round_t;


/* How far the scan of a store has come: status/progress.c. */

typedef struct {
    uint32_t                         address;   /* a hash of the store's */
    uint8_t                          cursor[IDEM_CURSOR_LEN];
    ngx_msec_t                       ended;     /* the last whole round */
    ngx_msec_t                       paid;      /* the budget, up to then */
    ngx_http_idempotency_round_t     current;
    ngx_http_idempotency_round_t     last;      /* or a part of the first */
} ngx_http_idempotency_progress_t;


/* A count of the keys in doubt: status/census.c. */

typedef struct {
    uint32_t                         address;   /* a hash of the store's */
    ngx_msec_t                       next;      /* the next count begins then */
    ngx_msec_t                       overdue;   /* and should end before */
    ngx_uint_t                       denied;    /* the store has no index */
    u_char                           advice[256];  /* empty: it is exact */
    ngx_http_idempotency_round_t     round;
} ngx_http_idempotency_census_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_EVICTED = 0,
    NGX_HTTP_IDEMPOTENCY_DATA_LOST,
    NGX_HTTP_IDEMPOTENCY_SERVER_CHANGED,
    NGX_HTTP_IDEMPOTENCY_LOSSES
} ngx_http_idempotency_loss_e;


struct ngx_http_idempotency_shared_s {
    ngx_atomic_t                     eviction;  /* 1 + idem_eviction; or 0 */
    ngx_atomic_t                     losses[NGX_HTTP_IDEMPOTENCY_LOSSES];
                                                /* Unix time of the latest */

    /* see stores/capacity.c */
    struct idem_growth               growth;
    size_t                           size;      /* that its warnings are for */
    atomic_ulong                     expired;   /* when that was last done */

    /* workers read census[censuses % 2], while the other one is written */
    ngx_atomic_t                     censuses;
    ngx_http_idempotency_census_t    census[2];
    ngx_atomic_t                     open_pages;  /* begun and not ended */

    /* for a server without an index: a ring of the doubts that requests met */
    ngx_atomic_t                     doubts;    /* how many there have been */
    struct idem_id                   doubted[NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];

    ngx_atomic_t                     scanner;   /* when a worker began; or 0 */
    ngx_atomic_t                     version;   /* odd while it writes: */
    ngx_http_idempotency_progress_t  progress;
};


#endif /* _NGX_HTTP_IDEMPOTENCY_SHARED_H_INCLUDED_ */
