
/*
 * The progress of a store's scan, which all workers share.
 *
 * One worker at a time holds a lease, changes a copy of the progress, and
 * writes that copy back.  Other workers read the progress without a lock, and
 * detect a concurrent write by the version number.
 */


#include "status.h"


/*
 * A worker that holds the right to scan a store for longer than this many
 * milliseconds counts as dead.
 */
#define NGX_HTTP_IDEMPOTENCY_SCAN_LEASE    5000

/*
 * The minimum pause in ms between two rounds of the scan, however often the
 * status is requested.
 */
#define NGX_HTTP_IDEMPOTENCY_SCAN_PAUSE    500

/*
 * Scanning a store is rate-limited: its budget grows by one unit per
 * millisecond, and reading keys uses it up.  At most this many units can be
 * saved up.
 */
#define NGX_HTTP_IDEMPOTENCY_SCAN_SAVINGS  200000


static void ngx_http_idempotency_progress_load(
    ngx_http_idempotency_store_t *store, ngx_http_idempotency_progress_t *p);


/*
 * Returns the milliseconds since "then".  The result can be negative, because
 * another worker's time may be a little ahead of ours.
 */

static ngx_inline ngx_msec_int_t
ngx_http_idempotency_since(ngx_msec_t then)
{
    return (ngx_msec_int_t) (ngx_current_msec - then);
}


/*
 * Hashes the store's URI or path, because after a reload the same name may
 * belong to another store.  Never returns 0.
 */

uint32_t
ngx_http_idempotency_hash_address(ngx_http_idempotency_store_t *store)
{
    ngx_str_t  *text;

    text = store->uri.len ? &store->uri : &store->path;

    return ngx_crc32_long(text->data, text->len) | 1;
}


/*
 * Copies the shared progress of the store's scan to *p, and tries to lock it
 * for writing.  Returns the lock's token ("lease"), or 0 on failure.
 */

ngx_msec_t
ngx_http_idempotency_progress_take(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_progress_t *p)
{
    ngx_uint_t          ours;
    ngx_atomic_t       *scanner;
    ngx_atomic_uint_t   lease;

    scanner = &store->row->shared->scanner;
    lease = *scanner;

    ours = (lease == 0 || ngx_http_idempotency_since(lease)
                          > NGX_HTTP_IDEMPOTENCY_SCAN_LEASE)
           && ngx_atomic_cmp_set(scanner, lease, ngx_current_msec);

    lease = ours ? ngx_current_msec : 0;

    ngx_http_idempotency_progress_load(store, p);

    /* refresh the cached time, so that no timestamp in *p is in the future */

    ngx_time_update();

    return lease;
}


/* Prepares to continue the scan.  Returns 0 if the scan has to wait. */

ngx_uint_t
ngx_http_idempotency_progress_resume(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_progress_t *p)
{
    if (ngx_http_idempotency_progress_is_spent(p)
        || (p->last.whole && ngx_http_idempotency_since(p->ended)
                             < NGX_HTTP_IDEMPOTENCY_SCAN_PAUSE))
    {
        return 0;
    }

    if (p->current.began == 0) {
        p->current.began = ngx_current_msec;

        /*
         * skip the ids that have been reported in shared->doubted so far,
         * because the new scan will find those keys itself
         */

        p->current.doubts = store->row->shared->doubts;
    }

    if (p->last.began == 0) {
        p->last.began = ngx_current_msec;
    }

    return 1;
}


/*
 * Copies the shared progress.  Returns empty progress if a write was under way,
 * or if the progress belongs to another store that had this name.
 */

static void
ngx_http_idempotency_progress_load(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_progress_t *p)
{
    uint32_t                        address;
    ngx_atomic_uint_t               version;
    ngx_http_idempotency_shared_t  *shared;

    shared = store->row->shared;
    address = ngx_http_idempotency_hash_address(store);

    version = shared->version;
    ngx_memory_barrier();

    *p = shared->progress;

    ngx_memory_barrier();

    if (version % 2 || version != shared->version || p->address != address) {
        ngx_memzero(p, sizeof(ngx_http_idempotency_progress_t));

        p->address = address;
        p->paid = ngx_current_msec - NGX_HTTP_IDEMPOTENCY_SCAN_SAVINGS;
    }
}


/*
 * Writes *p to the shared progress, unless p is NULL, and releases the lock
 * whose token is "lease".  Does nothing if another worker has taken over the
 * lock.
 */

void
ngx_http_idempotency_progress_save(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_progress_t *p, ngx_msec_t lease)
{
    ngx_http_idempotency_shared_t  *shared;

    shared = store->row->shared;

    if (shared->scanner != lease) {
        return;
    }

    if (p) {
        shared->version |= 1;
        ngx_memory_barrier();

        shared->progress = *p;

        ngx_memory_barrier();
        shared->version++;
    }

    (void) ngx_atomic_cmp_set(&shared->scanner, lease, 0);
}


/*
 * Deducts a read's cost from the scan's rate-limit budget.  Only a store that
 * is scanned with one operation per key has this limit.
 */

void
ngx_http_idempotency_progress_spend(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_progress_t *p, ngx_msec_t cost)
{
    if (!store->kind->scans_key_by_key) {
        return;
    }

    if (ngx_http_idempotency_since(p->paid) > NGX_HTTP_IDEMPOTENCY_SCAN_SAVINGS)
    {
        p->paid = ngx_current_msec - NGX_HTTP_IDEMPOTENCY_SCAN_SAVINGS;
    }

    p->paid += cost;
}


ngx_uint_t
ngx_http_idempotency_progress_is_spent(ngx_http_idempotency_progress_t *p)
{
    return ngx_http_idempotency_since(p->paid) < 0;
}
