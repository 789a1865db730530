
/*
 * "idempotency_namespace": adds a namespace to the key, so that one caller's
 * equal keys in different namespaces are unrelated.
 */


#include "request.h"
#include "../../src/engine/body.h"


/*
 * Adds the namespace to *key.  Returns NGX_AGAIN if the namespace needs the
 * body, which has not been read yet.
 *
 * If the namespace covers only some fields of a form, *whole gets a second key,
 * whose namespace covers the whole form.  Otherwise *whole is unchanged.
 */

ngx_int_t
ngx_http_idempotency_namespace(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key, struct idem_key *whole)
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

    if (ngx_http_idempotency_expand(ctx, conf->key_space, &space) != NGX_OK) {
        return NGX_ERROR;
    }

    if (conf->key_space_body && idem_body_fields_digest(ctx->body)) {
        *whole = *key;

        if (idem_key_add_whole_namespace(whole,
                                 ngx_http_idempotency_bytes(&space), ctx->body)
            != IDEM_OK)
        {
            return NGX_ERROR;
        }
    }

    if (idem_key_add_namespace(key, ngx_http_idempotency_bytes(&space),
                               conf->key_space_body ? ctx->body : NULL)
        != IDEM_OK)
    {
        return NGX_ERROR;
    }

    return NGX_OK;
}
