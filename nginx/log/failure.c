
/*
 * $idempotency_log_failure: why nginx itself has failed a request, guarded or
 * not.  The status alone does not show this, because a backend can send the
 * same status.
 */


#include "log.h"
#include "../../src/base/ascii.h"


static off_t ngx_http_idempotency_refused_size(ngx_http_request_t *r);
static const char *ngx_http_idempotency_client_failure(ngx_http_request_t *r);
static const char *ngx_http_idempotency_backend_failure(ngx_http_request_t *r);


ngx_int_t
ngx_http_idempotency_logged_failure(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    off_t  size;

    size = ngx_http_idempotency_refused_size(r);

    if (size != -1) {
        return ngx_http_idempotency_format(r->pool, value,
                                    sizeof("body-too-large=") + NGX_OFF_T_LEN,
                                    "body-too-large=%O", size);
    }

    if (r->upstream) {
        ngx_http_idempotency_set_text(value,
                                      ngx_http_idempotency_backend_failure(r));

    } else if (ctx == NULL) {
        ngx_http_idempotency_set_text(value,
                                      ngx_http_idempotency_client_failure(r));
    }

    return NGX_OK;
}


/*
 * Returns the size of a body that nginx has refused, or that only a dry run has
 * spared.  Returns 0 if that size is unknown, and -1 for any other request.
 */

static off_t
ngx_http_idempotency_refused_size(ngx_http_request_t *r)
{
    off_t                             size;
    ngx_table_elt_t                  *length;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    if (ngx_http_idempotency_spares_body(r, conf)) {
        return r->headers_in.content_length_n;
    }

    if (r->err_status != NGX_HTTP_REQUEST_ENTITY_TOO_LARGE
        || (r->upstream && r->upstream->headers_in.status_n))
    {
        return -1;
    }

    length = r->headers_in.content_length;
    size = length ? ngx_atoof(length->value.data, length->value.len) : 0;

    return ngx_max(size, 0);
}


static const char *
ngx_http_idempotency_client_failure(ngx_http_request_t *r)
{
    if (r->uri.len == 0 && r->request_start
        && r->method_end == r->request_start + 2
        && ngx_strncmp(r->request_start, "PRI", 3) == 0)
    {
        return "http2";
    }

    /*
     * nginx reports an oversized header (494) as a plain 400, so recognize that
     * case by the full header buffer
     */

    if (r->err_status == NGX_HTTP_REQUEST_URI_TOO_LARGE
        || (r->err_status == NGX_HTTP_BAD_REQUEST && r->header_in
            && r->http_state == NGX_HTTP_READING_REQUEST_STATE
            && r->header_in->pos == r->header_in->end))
    {
        return "header-too-large";
    }

    return (r->err_status == NGX_HTTP_BAD_REQUEST && r->uri.len) ? "malformed"
                                                                 : "";
}


static const char *
ngx_http_idempotency_backend_failure(ngx_http_request_t *r)
{
    ngx_table_elt_t      *type;
    ngx_http_upstream_t  *u;

    u = r->upstream;
    type = r->headers_in.content_type;

    if (type && u->schema.len >= 4
        && ngx_strncmp(u->schema.data, "http", 4) == 0
        && idem_ascii_contains(ngx_http_idempotency_bytes(&type->value),
                               "application/grpc")
        && !idem_ascii_contains(ngx_http_idempotency_bytes(&type->value),
                                "grpc-web"))
    {
        return "http2";
    }

    /*
     * after a late response, headers_out has the backend's status, and
     * err_status the 504 that the client got
     */

    if (ngx_max(r->headers_out.status, r->err_status)
        == NGX_HTTP_GATEWAY_TIME_OUT
        && u->headers_in.status_n != NGX_HTTP_GATEWAY_TIME_OUT
        && u->request_sent)
    {
        return "timeout";
    }

    return (u->state && u->state->status >= NGX_HTTP_BAD_GATEWAY
            && u->state->header_time == (ngx_msec_t) -1)
           ? "no-response" : "";
}
