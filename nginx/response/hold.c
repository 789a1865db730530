
/*
 * What a request holds of its response until that is stored.
 */


#include "response.h"


#define NGX_HTTP_IDEMPOTENCY_MIN_BUFFER  1024
#define NGX_HTTP_IDEMPOTENCY_MAX_BUFFER  65536


static ngx_buf_t *ngx_http_idempotency_hold_buffer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, size_t size);
static ngx_int_t ngx_http_idempotency_hold_link(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b);


/* Copies a buffer's bytes and gives it back at once, so that nothing stalls. */

ngx_int_t
ngx_http_idempotency_hold(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b)
{
    size_t      size, n;
    ngx_buf_t  *held;

    if (b->in_file && !ngx_buf_in_memory(b)) {
        ngx_log_error(NGX_LOG_ALERT, r->connection->log, 0,
                      "idempotency: a response came in a file");
        return NGX_ERROR;
    }

    size = ngx_buf_in_memory(b) ? (size_t) (b->last - b->pos) : 0;

    while (size) {

        held = ngx_http_idempotency_hold_buffer(r, ctx, size);
        if (held == NULL) {
            return NGX_ERROR;
        }

        n = ngx_min(size, (size_t) (held->end - held->last));

        held->last = ngx_cpymem(held->last, b->pos, n);
        b->pos += n;
        size -= n;
        ctx->held_len += n;
    }

    return NGX_OK;
}


/* The buffer that has room for the next bytes. */

static ngx_buf_t *
ngx_http_idempotency_hold_buffer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, size_t size)
{
    off_t       rest;
    ngx_buf_t  *b;

    b = ctx->tail;

    if (b && b->last < b->end) {
        return b;
    }

    rest = r->headers_out.content_length_n - (off_t) ctx->held_len;

    if (rest > 0 && (size_t) rest > size) {

        /* the length is known, and below the limit */

        size = (size_t) rest;

    } else if (ctx->held_len) {
        size = ngx_max(size, ngx_min(ctx->held_len,
                                     NGX_HTTP_IDEMPOTENCY_MAX_BUFFER));
        size = ngx_max(size, NGX_HTTP_IDEMPOTENCY_MIN_BUFFER);
    }

    b = ngx_create_temp_buf(r->pool, size);

    if (b == NULL || ngx_http_idempotency_hold_link(r, ctx, b) != NGX_OK) {
        return NULL;
    }

    ctx->tail = b;

    return b;
}


ngx_int_t
ngx_http_idempotency_hold_last(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_chain_t  *cl;

    if (ctx->tail) {
        ctx->tail->last_buf = 1;
        ctx->tail->last_in_chain = 1;
        return NGX_OK;
    }

    cl = ngx_http_idempotency_chain(r, NULL, 0);
    if (cl == NULL) {
        return NGX_ERROR;
    }

    *ctx->last_held = cl;
    ctx->last_held = &cl->next;

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_hold_links(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in)
{
    if (ctx->last_seen) {

        /* a buffer after the last one can come from other filters */

        return NGX_OK;
    }

    for ( /* void */ ; in; in = in->next) {

        if (ngx_http_idempotency_hold_link(r, ctx, in->buf) != NGX_OK) {
            return NGX_ERROR;
        }

        if (in->buf->last_buf) {
            ctx->last_seen = 1;
            break;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_hold_link(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b)
{
    ngx_chain_t  *cl;

    cl = ngx_alloc_chain_link(r->pool);
    if (cl == NULL) {
        return NGX_ERROR;
    }

    cl->buf = b;
    cl->next = NULL;

    *ctx->last_held = cl;
    ctx->last_held = &cl->next;

    return NGX_OK;
}
