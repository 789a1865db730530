
/*
 * A guard behind a guard: a request that is being executed comes to another
 * guarded location, of this nginx or of another gateway with the same store,
 * and would be taken for its own duplicate.  It is known by a token, made of
 * the owner of its claim.  The inner guard then uses a key of its own, derived
 * from that owner: a service that calls another one through the gateway, with
 * the fields that it was sent, is guarded, too.
 *
 * A token counts only while that very execution runs, by what the store says.
 * Nobody can guess one; and before a client could see any of a response, it is
 * worth nothing.
 *
 * A shared secret would need distribution, and an address or a plain flag could
 * be forged.
 */


#include "request.h"
#include "../../src/engine/guard_redirect.h"


/* Tokens in one field, each but the last with a comma behind it. */
#define NGX_HTTP_IDEMPOTENCY_TOKENS_MAX  8
#define NGX_HTTP_IDEMPOTENCY_TOKEN_LEN   32
#define NGX_HTTP_IDEMPOTENCY_TOKEN_STEP  (NGX_HTTP_IDEMPOTENCY_TOKEN_LEN + 1)


static ngx_int_t ngx_http_idempotency_token(const uint8_t *owner,
    u_char *token);
static ngx_str_t ngx_http_idempotency_find_tokens(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_nested_found(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_peek_t *peek);


/* The field for an execution: the tokens of the guards before, and its own. */

ngx_int_t
ngx_http_idempotency_tokens(ngx_http_request_t *r, const uint8_t *owner,
    ngx_str_t *value)
{
    u_char     *p;
    ngx_str_t   before;

    before = ngx_http_idempotency_find_tokens(r);

    p = ngx_pnalloc(r->pool, before.len + NGX_HTTP_IDEMPOTENCY_TOKEN_STEP);
    if (p == NULL) {
        return NGX_ERROR;
    }

    value->data = p;

    if (before.len) {
        p = ngx_sprintf(p, "%V,", &before);
    }

    value->len = p - value->data + NGX_HTTP_IDEMPOTENCY_TOKEN_LEN;

    return ngx_http_idempotency_token(owner, p);
}


/* 16 bytes in hexadecimal of a digest: nobody gets the owner back from it. */

static ngx_int_t
ngx_http_idempotency_token(const uint8_t *owner, u_char *token)
{
    struct idem_bytes        bytes;
    struct idem_fingerprint  digest;

    bytes.data = owner;
    bytes.len = IDEM_TAG_OWNER_LEN;

    if (idem_fingerprint_make(bytes, NULL, &digest) != IDEM_OK) {
        return NGX_ERROR;
    }

    ngx_hex_dump(token, digest.b, NGX_HTTP_IDEMPOTENCY_TOKEN_LEN / 2);

    return NGX_OK;
}


/*
 * Is the request part of an execution that has claimed its key?  IDEM_OK:
 * ctx->outer is that claim and ctx->id the derived key, or ctx->outer is NULL.
 * IDEM_PENDING: done() will be called, and must call this again.
 * Else the store has failed.
 */

int
ngx_http_idempotency_nested(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_handler_pt done)
{
    ngx_int_t                     rc;
    struct idem_id               *id, next;
    ngx_http_idempotency_peek_t  *peek;

    peek = ctx->peek;
    id = &ctx->id;
    next = peek ? peek->io.id : *id;

    if (peek == NULL) {
        ctx->tokens = ngx_http_idempotency_find_tokens(r);

    } else if (peek->status != IDEM_OK) {
        return peek->status;

    } else if ((ctx->former_id == NULL
                || ngx_http_idempotency_may_peek_former(ctx))
               && idem_redirect_advance(&peek->cell, &next))
    {
        id = &next;

    } else {
        rc = (peek->cell.state == IDEM_LOCKED)
             ? ngx_http_idempotency_nested_found(ctx, peek) : NGX_DECLINED;

        if (rc == NGX_ERROR) {
            return IDEM_E_NOMEM;
        }

        if (rc == NGX_DECLINED) {

            if (ctx->outer || !ngx_http_idempotency_may_peek_former(ctx)) {
                return IDEM_OK;
            }

            /* the outer guard may still have the former scope */

            ctx->tokens = ngx_http_idempotency_find_tokens(r);
            id = ctx->former_id;
        }
    }

    /* a derived key may be claimed already, by the second guard of three */

    return ctx->tokens.len ? ngx_http_idempotency_peek(ctx, id, done)
                           : IDEM_OK;
}


/* The last ones, if there are too many. */

static ngx_str_t
ngx_http_idempotency_find_tokens(ngx_http_request_t *r)
{
    ngx_str_t         tokens;
    ngx_table_elt_t  *h;

    static ngx_str_t  name = ngx_string("idempotency_execution");

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if ((h->value.len + 1) % NGX_HTTP_IDEMPOTENCY_TOKEN_STEP == 0
            && ngx_http_idempotency_is_field(h, &name))
        {
            tokens.len = ngx_min(h->value.len,
                                 NGX_HTTP_IDEMPOTENCY_TOKENS_MAX
                                 * NGX_HTTP_IDEMPOTENCY_TOKEN_STEP - 1);
            tokens.data = h->value.data + h->value.len - tokens.len;

            return tokens;
        }
    }

    ngx_str_null(&tokens);

    return tokens;
}


/* A claim under which a request is executed: this one?  NGX_DECLINED: no. */

static ngx_int_t
ngx_http_idempotency_nested_found(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_peek_t *peek)
{
    u_char                       token[NGX_HTTP_IDEMPOTENCY_TOKEN_LEN];
    u_char                      *p;
    size_t                       step;
    ngx_uint_t                   i, differ;
    struct idem_cell            *seen;
    struct idem_bytes            bytes;
    struct idem_fingerprint      digest;

    seen = &peek->cell;

    if (ngx_http_idempotency_token(seen->tag.b, token) != NGX_OK) {
        return NGX_ERROR;
    }

    do {
        if (ctx->tokens.len == 0) {
            return NGX_DECLINED;
        }

        p = ctx->tokens.data;
        differ = 0;

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_TOKEN_LEN; i++) {
            differ |= token[i] ^ p[i];
        }

        step = ngx_min(ctx->tokens.len, NGX_HTTP_IDEMPOTENCY_TOKEN_STEP);

        ctx->tokens.data += step;
        ctx->tokens.len -= step;

    } while (differ);

    if (ctx->outer == NULL) {

        ctx->outer = ngx_palloc(ctx->request->pool, sizeof(struct idem_claim));
        if (ctx->outer == NULL) {
            return NGX_ERROR;
        }

        ctx->outer->id = peek->io.id;
        ctx->outer->attempt = seen->attempt;
        ctx->outer->ttl_ms = seen->retain_ms - seen->lease_ms;
        ngx_memcpy(ctx->outer->owner, seen->tag.b, IDEM_TAG_OWNER_LEN);

        ctx->relayed = 1;
    }

    bytes.data = token;
    bytes.len = sizeof(token);

    if (idem_fingerprint_make(bytes, NULL, &digest) != IDEM_OK) {
        return NGX_ERROR;
    }

    /* the first half of an id is its scope */

    ngx_memcpy(ctx->id.b + IDEM_ID_LEN / 2, digest.b, IDEM_ID_LEN / 2);

    return NGX_OK;
}
