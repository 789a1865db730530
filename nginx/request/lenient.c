
/*
 * Handles "lenient" methods, for which a client may use one key for several
 * requests, such as all changes to a cart.
 *
 * The first request with a key is stored under the key's usual id, where every
 * version of Idem finds it.  A different request with that key gets a second
 * id, made of the key, the method and the path.  Thus it never overwrites a
 * POST's record.  The second id keeps only the latest request: if a client PUTs
 * A, B and then A again, the last PUT is not a retry.
 *
 * If a lenient PUT has used the key first, a POST replaces the PUT's record, so
 * a retry of the PUT is executed again.  But if the PUT still runs or was ever
 * in doubt, the POST gets key-reused.  Each request costs up to two more reads
 * of the store.
 */


#include "request.h"


/* Makes ctx->lenient, if the request's method needs it. */

ngx_int_t
ngx_http_idempotency_note_lenient(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_method_t  *method;

    ctx->lenient = NULL;

    if (ctx->conf->defaults->level != IDEM_LEVEL_OFF) {
        return NGX_OK;
    }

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
 * Reads the cell under ctx->lenient->id or, if there is none, the cell under
 * the key's usual id.  Returns IDEM_OK when finished, or an error.  After
 * IDEM_PENDING, the callback done() runs later, and must call this function
 * again.
 */

int
ngx_http_idempotency_peek_lenient(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_handler_pt done)
{
    ngx_uint_t                       of_second;
    ngx_http_idempotency_lenient_t  *lenient;

    lenient = ctx->lenient;

    if (ctx->peek == NULL) {
        return (ngx_http_idempotency_make_second_id(ctx) == NGX_OK)
               ? ngx_http_idempotency_peek(ctx, &lenient->id, done)
               : IDEM_E_NOMEM;
    }

    if (ctx->peek->status != IDEM_OK) {
        return ctx->peek->status;
    }

    of_second = (ngx_memcmp(&ctx->peek->io.id, &lenient->id, IDEM_ID_LEN) == 0);

    if (of_second && ctx->peek->cell.state == IDEM_ABSENT) {
        return ngx_http_idempotency_peek(ctx, &ctx->id, done);
    }

    /*
     * this request may replace the entry under ctx->lenient->id; read that
     * entry's data too, so that it can be restored if the request is not
     * executed
     */

    if (of_second
        && ngx_memcmp(&ctx->peek->io.write.fingerprint,
                      &ctx->peek->cell.fingerprint, IDEM_FINGERPRINT_LEN) != 0)
    {
        return ngx_http_idempotency_peek_payload(ctx, &lenient->id,
                                           &ctx->peek->cell.fingerprint, done);
    }

    if (of_second) {
        ctx->id = lenient->id;
        ctx->former_id = NULL;
    }

    lenient->cell = ctx->peek->cell;
    lenient->peeked = 1;

    ctx->peek = NULL;

    return IDEM_OK;
}


/*
 * Chooses the final ctx->id.  Returns the store's entry under that id if it
 * belongs to another request and must be overwritten.  Otherwise returns NULL.
 */

struct idem_cell *
ngx_http_idempotency_place_lenient(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *fingerprint,
    struct idem_former_fingerprints *former)
{
    size_t             i;
    ngx_uint_t         same;
    struct idem_cell  *cell;

    cell = &ctx->lenient->cell;
    same = !ngx_memcmp(&cell->fingerprint, fingerprint, IDEM_FINGERPRINT_LEN);

    for (i = 0; i < former->count; i++) {
        same |= !ngx_memcmp(&cell->fingerprint, &former->each[i],
                            IDEM_FINGERPRINT_LEN);
    }

    if (ctx->outer || cell->state == IDEM_ABSENT || same) {
        return NULL;
    }

    if (ngx_memcmp(&ctx->id, &ctx->lenient->id, IDEM_ID_LEN) != 0) {
        ctx->id = ctx->lenient->id;
        ctx->former_id = NULL;

        return NULL;
    }

    return (cell->state == IDEM_LOCKED && cell->age_ms < cell->lease_ms)
           ? NULL : cell;
}


/*
 * Tells whether a request with a lenient method passes unguarded, instead of
 * getting the error with this code.
 */

ngx_uint_t
ngx_http_idempotency_is_excused(ngx_http_idempotency_ctx_t *ctx,
    enum idem_problem_code code)
{
    return ctx->lenient && ctx->hops_taken == 0
           && (code == IDEM_PROBLEM_KEY_REUSED
               || code == IDEM_PROBLEM_SCOPE_MISSING
               || (code == IDEM_PROBLEM_KEY_INVALID && !ctx->repeated));
}
