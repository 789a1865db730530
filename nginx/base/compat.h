
/*
 * Where the supported versions of nginx (1.22 to 1.31) and its forks differ.
 * Forks reuse nginx's version numbers, so features.sh looks for each feature.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_COMPAT_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_COMPAT_H_INCLUDED_


#include <ngx_config.h>
#include <ngx_core.h>
#include <ngx_http.h>
#include <ngx_http_idempotency_features.h>


/*
 * Fields that may come more than once, Cache-Control and Link, stand in an
 * array of pointers before 1.23.0, and in a list through h->next since.
 */

#if (NGX_HTTP_IDEMPOTENCY_HEADER_LISTS)

typedef ngx_table_elt_t  *ngx_http_idempotency_multi_t;

static ngx_inline ngx_int_t
ngx_http_idempotency_add_multi(ngx_http_request_t *r,
    ngx_http_idempotency_multi_t *multi, ngx_table_elt_t *h)
{
    while (*multi) {
        multi = &(*multi)->next;
    }

    *multi = h;

    return NGX_OK;
}

#else

typedef ngx_array_t  ngx_http_idempotency_multi_t;

static ngx_inline ngx_int_t
ngx_http_idempotency_add_multi(ngx_http_request_t *r,
    ngx_http_idempotency_multi_t *multi, ngx_table_elt_t *h)
{
    ngx_table_elt_t  **p;

    if (multi->elts == NULL
        && ngx_array_init(multi, r->pool, 1, sizeof(ngx_table_elt_t *))
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    p = ngx_array_push(multi);
    if (p == NULL) {
        return NGX_ERROR;
    }

    *p = h;

    return NGX_OK;
}

#endif


/* In Angie, several locations may share one configuration. */

#ifdef angie_version
typedef ngx_http_core_loc_t       ngx_http_idempotency_location_t;
#define ngx_http_idempotency_location_conf(location)  (location)->conf
#else
typedef ngx_http_core_loc_conf_t  ngx_http_idempotency_location_t;
#define ngx_http_idempotency_location_conf(location)  (location)
#endif


/* HTTP/3 is there since 1.25.0. */

static ngx_inline ngx_uint_t
ngx_http_idempotency_is_quic_stream(ngx_connection_t *c)
{
#if (NGX_HTTP_IDEMPOTENCY_QUIC && (NGX_QUIC || NGX_COMPAT))
    return c->quic != NULL;
#else
    (void) c;
    return 0;
#endif
}


/* nginx passes the status 103 on since 1.29.0; freenginx does not. */

static ngx_inline void
ngx_http_idempotency_filter_early_hints(
    ngx_http_output_header_filter_pt filter,
    ngx_http_output_header_filter_pt *next)
{
#if (NGX_HTTP_IDEMPOTENCY_EARLY_HINTS)
    *next = ngx_http_top_early_hints_filter;
    ngx_http_top_early_hints_filter = filter;
#else
    (void) filter;
    (void) next;
#endif
}


#endif /* _NGX_HTTP_IDEMPOTENCY_COMPAT_H_INCLUDED_ */
