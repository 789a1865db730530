
/*
 * From a request's key and scope to its record's id, and its label.
 */


#include "request.h"


static ngx_int_t ngx_http_idempotency_set_apart(ngx_http_request_t *r,
    ngx_str_t *scope);


/* NGX_OK: ctx->id is set; NGX_DECLINED, and *found says why; or NGX_ERROR. */

ngx_int_t
ngx_http_idempotency_identify(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found)
{
    ngx_int_t                         rc;
    ngx_str_t                         scope;
    struct idem_key                   key;
    struct idem_bytes                 bytes;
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

    if (ngx_http_idempotency_evaluate(ctx, conf->scope, &scope) != NGX_OK) {
        return NGX_ERROR;
    }

    if (scope.len == 0 && conf->scope_required) {
        return ngx_http_idempotency_decline(found, NGX_HTTP_IDEMPOTENCY_MISSING,
                                            IDEM_PROBLEM_SCOPE_MISSING, NULL);
    }

    /* a "map" or "set" hides from check_token() which claim is needed */

    if (scope.len == 0 && conf->verifier) {
        return ngx_http_idempotency_decline(found, NGX_HTTP_IDEMPOTENCY_INVALID,
                   IDEM_PROBLEM_TOKEN_INVALID,
                   "The token names no caller: its scope is empty.");
    }

    if (ctx->refused && ngx_http_idempotency_set_apart(r, &scope) != NGX_OK) {
        return NGX_ERROR;
    }

    bytes = ngx_http_idempotency_bytes(&scope);

    if (idem_id_make(bytes, &key, &ctx->id) != IDEM_OK) {
        return NGX_ERROR;
    }

    if (conf->store->env.store) {
        idem_store_prefetch(conf->store->env.store, &ctx->id);
    }

    ctx->scope = scope;
    ctx->has_id = 1;

    return NGX_OK;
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


/* A variable alone is not copied, as it would be for an expression. */

ngx_int_t
ngx_http_idempotency_evaluate(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *value)
{
    ngx_http_variable_value_t  *vv;

    if (!expression->early) {
        return ngx_http_idempotency_expand(ctx, expression->value, value);
    }

    vv = ngx_http_get_flushed_variable(ctx->request, expression->index);
    if (vv == NULL) {
        return NGX_ERROR;
    }

    value->data = vv->data;
    value->len = vv->not_found ? 0 : vv->len;

    return NGX_OK;
}


/*
 * Who was refused and led on by "error_page" has keys of its own: it neither
 * sees nor spoils those of who is let in.  No field of a request has a NUL.
 */

static ngx_int_t
ngx_http_idempotency_set_apart(ngx_http_request_t *r, ngx_str_t *scope)
{
    ngx_str_t  own;

    own = *scope;

    return ngx_http_idempotency_format(r->pool, scope,
                                       sizeof("refused") + own.len,
                                       own.len ? "refused%Z%V" : "refused%Z",
                                       &own);
}
