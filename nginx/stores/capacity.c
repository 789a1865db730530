
/*
 * Warns before a store is full.  Also withdraws a store's warning once the
 * problem has been fixed without a reload.
 *
 * Each worker that has the store open checks it once a second.
 */


#include "stores.h"


/*
 * Expired records are removed for SLICE microseconds at a time, with pauses of
 * PAUSE milliseconds for other work.
 */
#define NGX_HTTP_IDEMPOTENCY_EXPIRE_SLICE  1000
#define NGX_HTTP_IDEMPOTENCY_EXPIRE_PAUSE  10


static void ngx_http_idempotency_capacity_handler(ngx_event_t *ev);
static ngx_uint_t ngx_http_idempotency_expire(
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_capacity_warn(
    ngx_http_idempotency_store_t *store, struct idem_capacity *cap);
static void ngx_http_idempotency_check_safety(
    ngx_http_idempotency_store_t *store);


/*
 * Starts the periodic check of the store's capacity, if this kind of store can
 * have a limit.  Call it when the worker has opened the store.
 */

void
ngx_http_idempotency_capacity_watch(ngx_http_idempotency_store_t *store)
{
    ngx_http_idempotency_shared_t  *shared;

    if (store->kind->limit_name == NULL) {
        return;
    }

    shared = store->row->shared;

    if (shared->size != store->parsed.size) {
        shared->size = store->parsed.size;
        shared->growth.filling_warned_ms = 0;
        shared->growth.too_small_warned_ms = 0;
    }

    store->capacity.handler = ngx_http_idempotency_capacity_handler;
    store->capacity.data = store;
    store->capacity.log = ngx_cycle->log;
    store->capacity.cancelable = 1;

    ngx_post_event(&store->capacity, &ngx_posted_events);
}


/*
 * Returns NGX_OK, or NGX_DECLINED if the usage is unknown.  *limit is 0 if the
 * store has no limit.
 */

ngx_int_t
ngx_http_idempotency_store_usage(ngx_http_idempotency_store_t *store,
    uint64_t *used, uint64_t *limit)
{
    struct store_usage  usage;

    if (store->env.store == NULL
        || store->kind->usage(&store->parsed,
                              idem_store_unwrap(store->env.store), &usage)
           != IDEM_OK)
    {
        return NGX_DECLINED;
    }

    *used = usage.used_bytes;
    *limit = usage.limit_bytes;

    return NGX_OK;
}


static void
ngx_http_idempotency_capacity_handler(ngx_event_t *ev)
{
    ngx_http_idempotency_store_t  *store = ev->data;

    struct idem_writes    writes;
    struct idem_capacity  cap;

    if (ngx_exiting) {

        /*
         * stop checking, because an exiting worker's configuration may be
         * outdated
         */

        return;
    }

    if (!ev->timer_set) {
        store->expiring = ngx_http_idempotency_expire(store);

        ngx_add_timer(ev, store->expiring ? NGX_HTTP_IDEMPOTENCY_EXPIRE_PAUSE
                                          : IDEM_CAPACITY_CHECK_MS);
    }

    ngx_http_idempotency_check_safety(store);

    if (ngx_http_idempotency_capacity(store, &cap) != NGX_OK) {
        store->unchecked = NGX_MAX_INT32_VALUE;
        return;
    }

    store->unchecked = cap.usage.limit_bytes / IDEM_CAPACITY_SAMPLE;

    writes.bytes = ngx_http_idempotency_sum(store->row,
                                            NGX_HTTP_IDEMPOTENCY_CELL_WRITTEN);
    writes.byte_seconds = ngx_http_idempotency_sum(store->row,
                                            NGX_HTTP_IDEMPOTENCY_CELL_RETAINED);

    idem_capacity_measure(&store->row->shared->growth, &cap, writes,
                          ngx_current_msec);
    idem_capacity_predict(&store->row->shared->growth, &cap);

    ngx_http_idempotency_capacity_warn(store, &cap);
}


/*
 * Removes expired records from a store that does not remove them itself.  Only
 * one worker at a time does so.  Returns 1 if more remains to be done.
 */

static ngx_uint_t
ngx_http_idempotency_expire(ngx_http_idempotency_store_t *store)
{
    bool                      more;
    uint64_t                  until;
    atomic_ulong             *expired;
    struct idem_guard_meter  *meter;

    expired = &store->row->shared->expired;

    if (store->kind->expire == NULL
        || !(store->expiring
             || idem_is_due(expired, ngx_current_msec, IDEM_CAPACITY_CHECK_MS)))
    {
        return 0;
    }

    *expired = ngx_current_msec;

    meter = &store->meter;
    until = meter->now_us(meter) + NGX_HTTP_IDEMPOTENCY_EXPIRE_SLICE;

    do {
        if (store->kind->expire(idem_store_unwrap(store->env.store), &more)
            != IDEM_OK)
        {
            /*
             * do not log the store's error here: requests get the same error,
             * and report it
             */

            return 0;
        }

    } while (more && meter->now_us(meter) < until);

    return more;
}


/* NGX_OK, or NGX_DECLINED: the store has no limit, or none that is known. */

ngx_int_t
ngx_http_idempotency_capacity(ngx_http_idempotency_store_t *store,
    struct idem_capacity *cap)
{
    if (ngx_http_idempotency_store_usage(store, &cap->usage.used_bytes,
                                         &cap->usage.limit_bytes)
        != NGX_OK
        || cap->usage.limit_bytes == 0)
    {
        return NGX_DECLINED;
    }

    cap->host = IDEM_HOST_MODULE;
    cap->kind = store->kind;
    cap->size = store->parsed.size;

    idem_capacity_predict(&store->row->shared->growth, cap);

    return NGX_OK;
}


static void
ngx_http_idempotency_capacity_warn(ngx_http_idempotency_store_t *store,
    struct idem_capacity *cap)
{
    char                            subject[IDEM_SUBJECT_SIZE];
    ngx_http_idempotency_warning_t  warning = { .log = ngx_cycle->log };

    if (!cap->is_filling) {
        ngx_http_idempotency_withdraw(store->warnings, IDEM_WARN_STORE_FILLING);
    }

    /*
     * withdraw the "too small" warning only when the store can hold
     * store->needed bytes; a drop in traffic is not enough
     */

    if (cap->is_too_small) {
        store->needed = cap->needed_bytes;

    } else if (store->needed && idem_capacity_holds(cap, store->needed)) {
        store->needed = 0;
        ngx_http_idempotency_withdraw(store->warnings,
                                      IDEM_WARN_STORE_TOO_SMALL);
    }

    while (idem_capacity_take_warning(&store->row->shared->growth, cap,
                                      ngx_current_msec, &warning.kind, subject))
    {
        warning.subject.data = (u_char *) subject;
        warning.subject.len = ngx_strlen(subject);
        warning.detail.data = (u_char *) cap->advice;
        warning.detail.len = ngx_strlen(cap->advice);

        ngx_http_idempotency_raise(store->warnings, &warning);
    }
}


/* Withdraws the warning "store-volatile" once Redis has an append-only file. */

static void
ngx_http_idempotency_check_safety(ngx_http_idempotency_store_t *store)
{
    ngx_uint_t                         was_unsafe;
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    if (!store->kind->on_server || store->kind->is_unsafe == NULL
        || store->env.store == NULL)
    {
        return;
    }

    was_unsafe = store->was_unsafe;
    store->was_unsafe = store->kind->is_unsafe(&store->parsed,
                                          idem_store_unwrap(store->env.store));

    if (!was_unsafe || store->was_unsafe) {
        return;
    }

    mcf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                              ngx_http_idempotency_module);

    for (watch = mcf->watches; watch; watch = watch->next) {

        if (watch->conf->store == store) {
            ngx_http_idempotency_withdraw(watch->warnings,
                                          IDEM_WARN_STORE_VOLATILE);
            watch->detector.recent->has_warned_of_store = false;
        }
    }
}
