
/*
 * Finds the host that the client has asked for.
 */


#include "request.h"


ngx_int_t
ngx_http_idempotency_client_host(ngx_http_request_t *r,
    struct idem_http_host *host)
{
    char             *buf;
    ngx_table_elt_t  *h;

    *host = (struct idem_http_host) {
        .name = ngx_http_idempotency_bytes(&r->headers_in.server)
    };

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (!ngx_http_idempotency_key_is(h->key, "X-Forwarded-Host")) {
            continue;
        }

        buf = ngx_pnalloc(r->pool, h->value.len);
        if (buf == NULL) {
            return NGX_ERROR;
        }

        idem_http_forward_host(host, IDEM_HOST_MODULE,
                               ngx_http_idempotency_bytes(&h->value), buf);
    }

    return NGX_OK;
}
