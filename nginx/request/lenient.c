
/*
 * Finds the records of "lenient" methods under their second id, which is made
 * of the key, the method and the path.  Idem 0.13 and older could store a
 * request there if another request had used its key.  No new key gets such an
 * id.  Each request with a lenient method costs one more read of the store.
 */


#include "request.h"


/* Makes ctx->lenient, if the request's method needs it. */

ngx_int_t
ngx_http_idempotency_note_lenient(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_method_t  *method;

    ctx->lenient = NULL;

    method = ngx_http_idempotency_find_method(ctx->conf, &ctx->method,
                                              ctx->request);
    if (method == NULL || !method->lenient) {
        return NGX_OK;
    }

    ctx->lenient = ngx_pcalloc(ctx->request->pool, sizeof(*ctx->lenient));

    return ctx->lenient ? NGX_OK : NGX_ERROR;
}


/*
 * Makes ctx->lenient->id from the usual id, the method and the path.  Do not
 * change the hashed text, because stored ids depend on it.
 */

static ngx_int_t
ngx_http_idempotency_make_second_id(ngx_http_idempotency_ctx_t *ctx)
{
    char                     id[IDEM_ID_TEXT_LEN];
    u_char                  *query;
    ngx_str_t                path, text;
    struct idem_fingerprint  digest;

    path = ctx->request->unparsed_uri;
    query = ngx_strlchr(path.data, path.data + path.len, '?');

    if (query) {
        path.len = query - path.data;
    }

    idem_id_text(&ctx->id, id);

    if (ngx_http_idempotency_format(ctx->request->pool, &text,
                            sizeof(id) + ctx->method.len + path.len + 4,
                            "%s %d %V %V", id, ctx->trust == IDEM_TRUST_VERIFIED,
                            &ctx->method, &path)
        != NGX_OK
        || idem_fingerprint_make(ngx_http_idempotency_bytes(&text), NULL,
                                 &digest)
           != IDEM_OK)
    {
        return NGX_ERROR;
    }

    /* keep the first half of the id, which stands for the scope */

    ctx->lenient->id = ctx->id;
    ngx_memcpy(ctx->lenient->id.b + IDEM_ID_LEN / 2, digest.b, IDEM_ID_LEN / 2);

    return NGX_OK;
}


/*
 * Reads the cell under the second id.  Returns IDEM_OK when finished, or an
 * error.  After IDEM_PENDING, the callback done() runs later, and must call
 * this function again.
 */

int
ngx_http_idempotency_peek_lenient(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_handler_pt done)
{
    if (ctx->peek == NULL) {
        return (ngx_http_idempotency_make_second_id(ctx) == NGX_OK)
               ? ngx_http_idempotency_peek(ctx, &ctx->lenient->id, done)
               : IDEM_E_NOMEM;
    }

    if (ctx->peek->status != IDEM_OK) {
        return ctx->peek->status;
    }

    ctx->lenient->cell = ctx->peek->cell;
    ctx->lenient->peeked = 1;

    ctx->peek = NULL;

    return IDEM_OK;
}


/*
 * Makes the second id the request's id if its cell has one of the request's
 * fingerprints, and tells whether it did.
 */

ngx_uint_t
ngx_http_idempotency_take_second_id(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *fingerprint,
    struct idem_former_fingerprints *former)
{
    size_t             i;
    ngx_uint_t         same;
    struct idem_cell  *cell;

    if (ctx->lenient == NULL || ctx->lenient->cell.state == IDEM_ABSENT
        || ctx->outer)
    {
        return 0;
    }

    cell = &ctx->lenient->cell;
    same = !ngx_memcmp(&cell->fingerprint, fingerprint, IDEM_FINGERPRINT_LEN);

    for (i = 0; i < former->count; i++) {
        same |= !ngx_memcmp(&cell->fingerprint, &former->each[i],
                            IDEM_FINGERPRINT_LEN);
    }

    if (same) {
        ctx->id = ctx->lenient->id;
        ctx->former_id = NULL;
    }

    return same;
}
