
/*
 * Counts the results of each route.  There can be any number of routes, so
 * their counters are not in the shared memory zone of zone.c, and a reload
 * resets them.
 */


#include "counters.h"


/*
 * The number of copies of the counters.  Workers are spread over the copies, so
 * that few share a cache line.
 */
#define NGX_HTTP_IDEMPOTENCY_STRIPES  16


static int ngx_libc_cdecl ngx_http_idempotency_compare_routes(const void *one,
    const void *two);
static ngx_int_t ngx_http_idempotency_describe_route(ngx_conf_t *cf,
    ngx_http_idempotency_watch_t *watch);


ngx_int_t
ngx_http_idempotency_prepare_routes(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    size_t                          stride;
    ngx_uint_t                      i, n;
    atomic_ulong                   *cells;
    ngx_http_idempotency_route_t   *route;
    ngx_http_idempotency_watch_t   *watch, **sorted;

    n = 0;

    for (watch = mcf->watches; watch; watch = watch->next) {
        n++;
    }

    if (n == 0) {
        return NGX_OK;
    }

    stride = ngx_align(n * NGX_HTTP_IDEMPOTENCY_ROUTE_CELLS,
                       ngx_cacheline_size / sizeof(*cells));

    cells = ngx_http_idempotency_alloc_shared(cf,
                        NGX_HTTP_IDEMPOTENCY_STRIPES * stride * sizeof(*cells));
    sorted = ngx_palloc(cf->temp_pool, n * sizeof(*sorted));

    if (cells == NULL || sorted == NULL) {
        return NGX_ERROR;
    }

    for (i = 0, watch = mcf->watches; watch; watch = watch->next) {
        if (ngx_http_idempotency_describe_route(cf, watch) != NGX_OK) {
            return NGX_ERROR;
        }

        sorted[i++] = watch;
    }

    ngx_qsort(sorted, n, sizeof(*sorted), ngx_http_idempotency_compare_routes);

    /* go backwards, because each route is added at the front of the list */

    for (i = n; i-- > 0; /* void */) {
        route = sorted[i]->route;

        if (i + 1 < n
            && ngx_http_idempotency_compare_routes(&sorted[i], &sorted[i + 1])
               == 0)
        {
            mcf->routes->passes_store_errors |= route->passes_store_errors;
            sorted[i]->route = mcf->routes;
            continue;
        }

        route->cells = cells + i * NGX_HTTP_IDEMPOTENCY_ROUTE_CELLS;
        route->stride = stride;
        route->next = mcf->routes;
        mcf->routes = route;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_describe_route(ngx_conf_t *cf,
    ngx_http_idempotency_watch_t *watch)
{
    ngx_http_idempotency_route_t  *route;

    route = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_route_t));
    if (route == NULL) {
        return NGX_ERROR;
    }

    route->row = watch->conf->row;
    route->mode = watch->conf->observe ? "observe" : "guard";
    route->passes_store_errors = watch->conf->settings.passes_store_errors;
    route->stops_double_submits =
                watch->conf->settings.stops_double_submits == IDEM_SUBMITS_ON;

    watch->route = route;

    return ngx_http_idempotency_name_zone(cf, &watch->warnings->location,
                                          &route->name);
}


static int ngx_libc_cdecl
ngx_http_idempotency_compare_routes(const void *one, const void *two)
{
    ngx_int_t                      rc;
    ngx_http_idempotency_route_t  *a, *b;

    a = (*(ngx_http_idempotency_watch_t *const *) one)->route;
    b = (*(ngx_http_idempotency_watch_t *const *) two)->route;

    rc = ngx_memn2cmp(a->row->zone.data, b->row->zone.data, a->row->zone.len,
                      b->row->zone.len);

    if (rc == 0) {
        rc = ngx_memn2cmp(a->name.data, b->name.data, a->name.len, b->name.len);
    }

    if (rc == 0) {
        rc = ngx_memn2cmp(a->row->store.data, b->row->store.data,
                          a->row->store.len, b->row->store.len);
    }

    return rc ? (int) rc : ngx_strcmp(a->mode, b->mode);
}


void
ngx_http_idempotency_count_route(ngx_http_idempotency_ctx_t *ctx)
{
    atomic_ulong                  *cells;
    ngx_http_idempotency_route_t  *route;

    route = ctx->conf->watch->route;
    cells = route->cells
            + ngx_worker % NGX_HTTP_IDEMPOTENCY_STRIPES * route->stride;

    atomic_fetch_add_explicit(&cells[ctx->result], 1, memory_order_relaxed);

    if (ctx->result == IDEM_RESULT_BYPASS && ctx->lacks_key) {
        atomic_fetch_add_explicit(&cells[NGX_HTTP_IDEMPOTENCY_CELL_KEYLESS], 1,
                                  memory_order_relaxed);
    }

    if (ctx->result == IDEM_RESULT_MISSING && ctx->whoami_failed) {
        atomic_fetch_add_explicit(&cells[NGX_HTTP_IDEMPOTENCY_CELL_NO_WHOAMI],
                                  1, memory_order_relaxed);
    }
}


/*
 * Fills in the route's counts, and returns whether to show the route.  The
 * route "_" is hidden while its counts are 0.  It stands for a guard on a whole
 * server, and gets only requests that match no location.
 */

ngx_uint_t
ngx_http_idempotency_sum_route(ngx_http_idempotency_route_t *route,
    ngx_uint_t *counts)
{
    ngx_uint_t  cell, stripe, total;

    total = 0;

    for (cell = 0; cell < NGX_HTTP_IDEMPOTENCY_ROUTE_CELLS; cell++) {
        counts[cell] = 0;

        for (stripe = 0; stripe < NGX_HTTP_IDEMPOTENCY_STRIPES; stripe++) {
            counts[cell] += route->cells[stripe * route->stride + cell];
        }

        total += counts[cell];
    }

    return total || !ngx_http_idempotency_key_is(route->name, "_");
}
