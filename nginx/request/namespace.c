
/*
 * "idempotency_namespace": equal keys of one caller that are not the same key.
 */


#include "request.h"


/* Changes the key.  NGX_AGAIN: that needs the body, which is not read yet. */

ngx_int_t
ngx_http_idempotency_namespace(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key)
{
    ngx_str_t                         space;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    if (conf->key_space == NULL) {
        return NGX_OK;
    }

    if (conf->key_space_body) {

        if (ctx->body == NULL) {
            return NGX_AGAIN;
        }

        if (ngx_http_idempotency_body_unpack(ctx->request, ctx) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    if (ngx_http_idempotency_expand(ctx, conf->key_space, &space) != NGX_OK
        || idem_key_add_namespace(key, ngx_http_idempotency_bytes(&space),
                                  conf->key_space_body ? ctx->body : NULL)
           != IDEM_OK)
    {
        return NGX_ERROR;
    }

    return NGX_OK;
}
