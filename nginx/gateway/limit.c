
/*
 * Limits a request's body once its route is chosen.
 *
 * nginx compares Content-Length only with the limit of the location that it has
 * chosen itself, before route.c runs.  "idem_serve_max_body SIZE" is a limit
 * for such a location that spares the requests which a route takes from it.
 * In a dry run, that limit refuses nothing, and only marks the access log.
 */


#include "gateway.h"


static ngx_int_t ngx_http_idem_serve_impose_limit(ngx_http_request_t *r,
    off_t limit);


char *
ngx_http_idem_serve_set_max_body(ngx_conf_t *cf, ngx_command_t *cmd, void *data)
{
    ngx_str_t                        *value;
    ngx_http_idempotency_loc_conf_t  *lcf;

    value = cf->args->elts;

    lcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_idempotency_module);
    lcf->max_body = ngx_parse_offset(&value[1]);

    return (lcf->max_body == NGX_ERROR) ? "invalid value" : NGX_CONF_OK;
}


/* Returns NGX_DECLINED to continue, or an HTTP error status. */

ngx_int_t
ngx_http_idem_serve_limit_body(ngx_http_request_t *r)
{
    off_t                             limit;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_loc_conf_t  *lcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);
    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    limit = clcf->client_max_body_size;

    if (lcf->max_body && !lcf->observe) {
        limit = lcf->max_body;

        if (r->headers_in.content_length == NULL
            && ngx_http_idem_serve_impose_limit(r, limit) != NGX_OK)
        {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }
    }

    if (limit == 0 || r->headers_in.content_length_n <= limit
        || r->discard_body)
    {
        return NGX_DECLINED;
    }

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "client intended to send too large body: %O bytes",
                  r->headers_in.content_length_n);

    return NGX_HTTP_REQUEST_ENTITY_TOO_LARGE;
}


/*
 * Gives the request a copy of its location with this "client_max_body_size".
 * nginx applies that limit while it reads a body of unknown length.
 */

static ngx_int_t
ngx_http_idem_serve_impose_limit(ngx_http_request_t *r, off_t limit)
{
    void                      **loc_conf;
    ngx_http_core_loc_conf_t   *clcf;

    loc_conf = ngx_palloc(r->pool, ngx_http_max_module * sizeof(void *));
    clcf = ngx_palloc(r->pool, sizeof(ngx_http_core_loc_conf_t));

    if (loc_conf == NULL || clcf == NULL) {
        return NGX_ERROR;
    }

    ngx_memcpy(loc_conf, r->loc_conf, ngx_http_max_module * sizeof(void *));
    ngx_memcpy(clcf, loc_conf[ngx_http_core_module.ctx_index], sizeof(*clcf));

    clcf->client_max_body_size = limit;

    loc_conf[ngx_http_core_module.ctx_index] = clcf;
    r->loc_conf = loc_conf;

    return NGX_OK;
}
