
/*
 * Notices requests that have a key but no route, as after the API has renamed
 * a path.
 */


#include "gateway.h"
#include "../counters/counters.h"
#include "../../src/warnings/unrouted.h"


static ngx_int_t ngx_http_idem_serve_note_unrouted(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idem_serve_lacks_route(ngx_http_request_t *r);


ngx_int_t
ngx_http_idem_serve_watch_unrouted(ngx_conf_t *cf,
    ngx_http_idem_serve_conf_t *conf)
{
    ngx_http_handler_pt        *h;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);

    conf->unrouted = ngx_http_idempotency_alloc_shared(cf,
                                                       sizeof(*conf->unrouted));
    h = ngx_array_push(&cmcf->phases[NGX_HTTP_LOG_PHASE].handlers);

    if (conf->unrouted == NULL || h == NULL) {
        return NGX_ERROR;
    }

    *h = ngx_http_idem_serve_note_unrouted;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idem_serve_note_unrouted(ngx_http_request_t *r)
{
    char                              *path, route[IDEM_SUBJECT_SIZE];
    ngx_http_idem_serve_conf_t        *conf;
    ngx_http_idempotency_main_conf_t  *mcf;

    /*
     * use the cycle's log, because the connection's log appends the request
     * line, which may hold secrets
     */

    ngx_http_idempotency_warning_t  warning = {
        .kind = IDEM_WARN_ROUTE_MISSING,
        .log = ngx_cycle->log
    };

    if (!ngx_http_idem_serve_lacks_route(r)) {
        return NGX_OK;
    }

    path = (char *) ngx_pstrdup(r->pool, &r->uri);
    if (path == NULL) {
        return NGX_ERROR;
    }

    idem_unrouted_suggest_route(ngx_http_idempotency_bytes(&r->method_name),
                                path, r->uri.len, route);

    warning.detail.data = (u_char *) route;
    warning.detail.len = ngx_strlen(route);

    conf = ngx_http_get_module_main_conf(r, ngx_http_idem_serve_module);
    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    if (idem_unrouted_reserve_line(conf->unrouted,
                                   ngx_http_idempotency_bytes(&warning.detail),
                                   ngx_time()))
    {
        ngx_http_idempotency_raise(mcf->registry->gateway, &warning);
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idem_serve_lacks_route(ngx_http_request_t *r)
{
    ngx_table_elt_t                  *h;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_loc_conf_t  *lcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);
    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    /*
     * skip configured routes: they have a named location, or an "idempotency"
     * directive, which sets lcf->file even with "off"
     */

    if (clcf->named || lcf->file || r->internal || r->upstream == NULL
        || !(r->method
             & (NGX_HTTP_POST|NGX_HTTP_PATCH|NGX_HTTP_PUT|NGX_HTTP_DELETE))
        || lcf->silenced->has[IDEM_WARN_ROUTE_MISSING])
    {
        return 0;
    }

    /* ignore a request that the API refused with a 4xx, such as a scanner's */

    if (r->upstream->headers_in.status_n / 100 == 4) {
        return 0;
    }

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        if (ngx_http_idempotency_key_is(h->key, "Idempotency-Key")
            || ngx_http_idempotency_key_is(h->key, "X-Idempotency-Key"))
        {
            return h->value.len != 0;
        }
    }

    return 0;
}
