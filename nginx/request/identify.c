
/*
 * From a request's key and scope to its record's id, and its label.
 */


#include "request.h"


static ngx_int_t ngx_http_idempotency_make_id(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t scope, struct idem_key *key, struct idem_id *id);


/* NGX_OK: ctx->id is set; NGX_DECLINED, and *found says why; or NGX_ERROR. */

ngx_int_t
ngx_http_idempotency_identify(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found)
{
    ngx_int_t                         rc;
    ngx_str_t                         former;
    struct idem_key                   key;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    rc = ngx_http_idempotency_find_key(r, ctx, &key, found);
    if (rc == NGX_OK) {
        rc = ngx_http_idempotency_namespace(ctx, &key);
    }

    if (rc != NGX_OK) {

        /* NGX_AGAIN: this runs again, with the body */

        return (rc == NGX_AGAIN) ? NGX_OK : rc;
    }

    rc = ngx_http_idempotency_find_scope(ctx, found);
    if (rc != NGX_OK) {
        return rc;
    }

    if (conf->key_space
        && ngx_http_idempotency_check_stale(ctx, conf->key_space, &ctx->scope)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_make_id(ctx, ctx->scope, &key, &ctx->id)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (conf->store->env.store) {
        idem_store_prefetch(conf->store->env.store, &ctx->id);
    }

    ctx->has_id = 1;

    rc = ngx_http_idempotency_former_scope(ctx, conf, &former);
    if (rc != NGX_OK) {
        return (rc == NGX_DECLINED) ? NGX_OK : NGX_ERROR;
    }

    ctx->former_id = ngx_palloc(r->pool, sizeof(struct idem_id));
    if (ctx->former_id == NULL) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_make_id(ctx, former, &key, ctx->former_id);
}


/*
 * Who was refused and led on by "error_page" has keys of its own: it neither
 * sees nor spoils those of who is let in.
 */

static ngx_int_t
ngx_http_idempotency_make_id(ngx_http_idempotency_ctx_t *ctx, ngx_str_t scope,
    struct idem_key *key, struct idem_id *id)
{
    if (ctx->refused
        && ngx_http_idempotency_set_apart(ctx, NGX_HTTP_IDEMPOTENCY_REJECTED,
                                          &scope)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    return (idem_id_make(ngx_http_idempotency_bytes(&scope), key, id)
            == IDEM_OK)
           ? NGX_OK : NGX_ERROR;
}


/* One that is too long is cut, at the end of a character of UTF-8. */

ngx_int_t
ngx_http_idempotency_label(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->conf->label == NULL) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_expand(ctx, ctx->conf->label, &ctx->label)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ctx->label.len <= IDEM_LABEL_MAX) {
        return NGX_OK;
    }

    ctx->label.len = IDEM_LABEL_MAX;

    while (ctx->label.len && (ctx->label.data[ctx->label.len] & 0xc0) == 0x80) {
        ctx->label.len--;
    }

    return NGX_OK;
}
