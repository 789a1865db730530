
/*
 * Finds the host that the client has asked for.
 */


#include "request.h"


/*
 * Sets *host from "Host".  Uses "X-Forwarded-Host" instead only if "Host" is
 * not the name of a site, as when it is the IP address of a replica.
 */

ngx_int_t
ngx_http_idempotency_client_host(ngx_http_request_t *r, ngx_str_t *host)
{
    u_char           *name;
    ngx_table_elt_t  *h;

    *host = r->headers_in.server;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (!ngx_http_idempotency_key_is(h->key, "X-Forwarded-Host")
            || idem_http_name_tenant(ngx_http_idempotency_bytes(host)).len)
        {
            continue;
        }

        name = ngx_pnalloc(r->pool, h->value.len);
        if (name == NULL) {
            return NGX_ERROR;
        }

        host->data = name;
        host->len = idem_http_read_host(ngx_http_idempotency_bytes(&h->value),
                                        (char *) name).len;
    }

    return NGX_OK;
}
