
/*
 * Warns before a store is full.
 *
 * Each worker that has the store open checks it once a second.  A store needs
 * its rate of growth times the ttl.  The rate is measured in windows, and the
 * lower of the last two counts, so that one large response predicts nothing.
 */


#include "stores.h"


/* Milliseconds. */
#define NGX_HTTP_IDEMPOTENCY_CHECK_EVERY  1000
#define NGX_HTTP_IDEMPOTENCY_WARN_EVERY   3600000
#define NGX_HTTP_IDEMPOTENCY_WINDOW       30000
#define NGX_HTTP_IDEMPOTENCY_WINDOW_MAX   3600000

/* Microseconds of expiry, and then milliseconds of other work. */
#define NGX_HTTP_IDEMPOTENCY_EXPIRE_SLICE  1000
#define NGX_HTTP_IDEMPOTENCY_EXPIRE_PAUSE  10

/* This part of a store is enough growth to tell a rate from noise. */
#define NGX_HTTP_IDEMPOTENCY_SAMPLE  512

#define NGX_HTTP_IDEMPOTENCY_MB  ((uint64_t) 1 << 20)


static void ngx_http_idempotency_capacity_handler(ngx_event_t *ev);
static ngx_uint_t ngx_http_idempotency_expire(
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_measure(ngx_http_idempotency_store_t *store,
    uint64_t used, uint64_t limit);
static ngx_uint_t ngx_http_idempotency_window_ends(ngx_msec_int_t length,
    ngx_msec_t previous, uint64_t grown, uint64_t limit);
static void ngx_http_idempotency_predict(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap);
static void ngx_http_idempotency_advise(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap);
static void ngx_http_idempotency_capacity_warn(
    ngx_http_idempotency_store_t *store, ngx_http_idempotency_capacity_t *cap);
static ngx_uint_t ngx_http_idempotency_is_due(ngx_atomic_t *last,
    ngx_msec_int_t every);


/* The worker has just opened the store. */

void
ngx_http_idempotency_capacity_watch(ngx_http_idempotency_store_t *store)
{
    ngx_http_idempotency_growth_t  *growth;

    if (store->kind->limit_name == NULL) {
        return;
    }

    growth = &store->row->shared->growth;

    if (growth->size != store->parsed.size) {
        growth->size = store->parsed.size;
        growth->warned_filling = 0;
        growth->warned_too_small = 0;
    }

    store->capacity.handler = ngx_http_idempotency_capacity_handler;
    store->capacity.data = store;
    store->capacity.log = ngx_cycle->log;
    store->capacity.cancelable = 1;

    ngx_post_event(&store->capacity, &ngx_posted_events);
}


/* NGX_OK, or NGX_DECLINED: it is not known.  limit 0: it has none. */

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

    ngx_http_idempotency_capacity_t  cap;

    if (ngx_exiting) {

        /* its configuration may be outdated */

        return;
    }

    if (!ev->timer_set) {
        store->expiring = ngx_http_idempotency_expire(store);

        ngx_add_timer(ev, store->expiring ? NGX_HTTP_IDEMPOTENCY_EXPIRE_PAUSE
                                          : NGX_HTTP_IDEMPOTENCY_CHECK_EVERY);
    }

    if (ngx_http_idempotency_store_usage(store, &cap.used, &cap.limit) != NGX_OK
        || cap.limit == 0)
    {
        store->unchecked = NGX_MAX_INT32_VALUE;
        return;
    }

    store->unchecked = cap.limit / NGX_HTTP_IDEMPOTENCY_SAMPLE;

    ngx_http_idempotency_measure(store, cap.used, cap.limit);
    ngx_http_idempotency_predict(store, &cap);
    ngx_http_idempotency_capacity_warn(store, &cap);
}


/*
 * Removes expired records from a store that does not do so by itself.  One
 * worker at a time runs a round.  Returns 1 if the round is not finished.
 */

static ngx_uint_t
ngx_http_idempotency_expire(ngx_http_idempotency_store_t *store)
{
    bool                      more;
    uint64_t                  until;
    ngx_atomic_t             *expired;
    struct idem_guard_meter  *meter;

    expired = &store->row->shared->growth.expired;

    if (store->kind->expire == NULL
        || !(store->expiring
             || ngx_http_idempotency_is_due(expired,
                                            NGX_HTTP_IDEMPOTENCY_CHECK_EVERY)))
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
            /* requests meet the same error, and report it */

            return 0;
        }

    } while (more && meter->now_us(meter) < until);

    return more;
}


/*
 * The growth of a local store is what was written to it.  That of a server is
 * read from its usage, which includes other gateways' records and its overhead.
 */

static void
ngx_http_idempotency_measure(ngx_http_idempotency_store_t *store, uint64_t used,
    uint64_t limit)
{
    double                          ttl;
    uint64_t                        grown;
    ngx_uint_t                      written, retained;
    ngx_msec_t                      began;
    ngx_msec_int_t                  length;
    ngx_http_idempotency_growth_t  *g;

    g = &store->row->shared->growth;

    began = g->began;
    length = ngx_current_msec - began;

    written = ngx_http_idempotency_sum(store->row,
                                       NGX_HTTP_IDEMPOTENCY_CELL_WRITTEN);
    retained = ngx_http_idempotency_sum(store->row,
                                        NGX_HTTP_IDEMPOTENCY_CELL_RETAINED);

    grown = store->kind->footprint ? written - g->written
                                   : used - ngx_min(used, g->used);

    if ((began && !ngx_http_idempotency_window_ends(length, g->last.length,
                                                    grown, limit))
        || !ngx_atomic_cmp_set(&g->began, began, ngx_current_msec))
    {
        return;
    }

    if (began) {
        ttl = (written == g->written)
              ? 0 : (double) (retained - g->retained) / (written - g->written);

        g->before = g->last;
        g->last.length = length;
        g->last.rate = 1000.0 * grown / length;
        g->last.needed = g->last.rate * ttl;
    }

    g->written = written;
    g->retained = retained;
    g->used = used;
}


/* A store that fills fast gets short windows, and a quiet one long ones. */

static ngx_uint_t
ngx_http_idempotency_window_ends(ngx_msec_int_t length, ngx_msec_t previous,
    uint64_t grown, uint64_t limit)
{
    if (length < NGX_HTTP_IDEMPOTENCY_WINDOW) {
        return length >= NGX_HTTP_IDEMPOTENCY_CHECK_EVERY && grown >= limit / 8;
    }

    return grown >= limit / NGX_HTTP_IDEMPOTENCY_SAMPLE
           || (ngx_msec_t) length >= ngx_min(2 * previous,
                                             NGX_HTTP_IDEMPOTENCY_WINDOW_MAX);
}


/* NGX_OK, or NGX_DECLINED: the store has no limit, or none that is known. */

ngx_int_t
ngx_http_idempotency_capacity(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap)
{
    if (ngx_http_idempotency_store_usage(store, &cap->used, &cap->limit)
        != NGX_OK
        || cap->limit == 0)
    {
        return NGX_DECLINED;
    }

    ngx_http_idempotency_predict(store, cap);

    return NGX_OK;
}


/* Fills in all but "used" and "limit". */

static void
ngx_http_idempotency_predict(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap)
{
    uint64_t                        usable;
    ngx_http_idempotency_growth_t  *g;
    ngx_http_idempotency_window_t   window;

    g = &store->row->shared->growth;

    window = (g->before.needed <= g->last.needed) ? g->before : g->last;

    /* a sixteenth is a reserve, or holds records that have just expired */

    usable = cap->limit - cap->limit / 16;

    cap->filling = cap->used * 5 >= cap->limit * 4;
    cap->measured = g->before.length != 0;
    cap->needed = ngx_min(window.needed, (double) ((uint64_t) 1 << 60));
    cap->too_small = cap->needed > usable && window.rate > 0;
    cap->full_in = 0;

    if (cap->too_small && cap->used < usable) {
        cap->full_in = (usable - cap->used) / window.rate;
    }

    if (cap->measured && store->kind->footprint == NULL) {

        /* a server stops growing once records expire as fast as they come */

        cap->needed = ngx_max(cap->needed, cap->used);
    }

    ngx_str_null(&cap->advice);

    if (cap->filling || cap->too_small) {
        ngx_http_idempotency_advise(store, cap);
    }
}


static void
ngx_http_idempotency_advise(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap)
{
    char      *fmt, unit;
    uint64_t   size;

    size = ngx_max(cap->needed / 10 * 13, cap->limit / 2 * 3);

    cap->advice.data = cap->text;

    if (size <= store->parsed.size && store->kind->in_directory) {

        /* its size is enough, and only its disk is not */

        size = ngx_max(size - cap->limit,
                       (uint64_t) store->kind->reserve_pages * ngx_pagesize);

        cap->advice.len = ngx_snprintf(cap->text, sizeof(cap->text),
                                       "free %uL MB or more on its disk",
                                       size / NGX_HTTP_IDEMPOTENCY_MB)
                          - cap->text;
        return;
    }

    size = (size + NGX_HTTP_IDEMPOTENCY_MB - 1) / NGX_HTTP_IDEMPOTENCY_MB;
    unit = 'm';

    if (size > 2048) {
        size = (size + 1023) / 1024;
        unit = 'g';
    }

    if (store->kind->on_server) {
        fmt = "set \"%s %uL%cb\" on the server";

    } else if (store->kind->in_region) {
        fmt = "set \"%s=%uL%c\" and restart nginx, which loses all keys";

    } else if (cap->limit < store->parsed.size) {
        fmt = "free space on its disk and set \"%s=%uL%c\"";

    } else {
        fmt = "set \"%s=%uL%c\"";
    }

    cap->advice.len = ngx_snprintf(cap->text, sizeof(cap->text), fmt,
                                   store->kind->limit_name, size, unit)
                      - cap->text;
}


/* As errors, because a stock "error_log" shows nothing less. */

static void
ngx_http_idempotency_capacity_warn(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap)
{
    ngx_http_idempotency_growth_t  *g;

    g = &store->row->shared->growth;

    if (cap->too_small
        && ngx_http_idempotency_is_due(&g->warned_too_small,
                                       NGX_HTTP_IDEMPOTENCY_WARN_EVERY))
    {
        ngx_log_error(NGX_LOG_ERR, ngx_cycle->log, 0,
                      "idempotency store \"%V\" is too small: at the current "
                      "rate and ttl it needs %uL MB, has %uL MB, and may be "
                      "full in %T min; lower \"idempotency_ttl\", or %V",
                      &store->name, cap->needed / NGX_HTTP_IDEMPOTENCY_MB,
                      (cap->limit + NGX_HTTP_IDEMPOTENCY_MB / 2)
                      / NGX_HTTP_IDEMPOTENCY_MB,
                      (cap->full_in + 59) / 60, &cap->advice);
    }

    if (cap->filling
        && ngx_http_idempotency_is_due(&g->warned_filling,
                                       NGX_HTTP_IDEMPOTENCY_WARN_EVERY))
    {
        ngx_log_error(NGX_LOG_ERR, ngx_cycle->log, 0,
                      "idempotency store \"%V\" is filling up: %uL percent "
                      "are used; lower \"idempotency_ttl\", or %V",
                      &store->name, cap->used * 100 / cap->limit,
                      &cap->advice);
    }
}


/* True for one of all workers, once in that time. */

static ngx_uint_t
ngx_http_idempotency_is_due(ngx_atomic_t *last, ngx_msec_int_t every)
{
    ngx_atomic_uint_t  then;

    then = *last;

    return (then == 0 || (ngx_msec_int_t) (ngx_current_msec - then) >= every)
           && ngx_atomic_cmp_set(last, then, ngx_current_msec);
}
