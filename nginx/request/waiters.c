
/*
 * The duplicates that wait in this worker.  Each one holds a connection, so a
 * storm of retries must not leave the worker without any.
 */


#include "request.h"


/* By the last byte of the id, which is a digest. */
static ngx_queue_t  ngx_http_idempotency_waiters[256];

static ngx_uint_t   ngx_http_idempotency_waiting;
static time_t       ngx_http_idempotency_crowd_logged;


/* NGX_BUSY: the request may not wait. */

ngx_int_t
ngx_http_idempotency_waiter_add(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                   n;
    ngx_queue_t                 *bucket, *q;
    ngx_http_idempotency_ctx_t  *other;

    if (ngx_http_idempotency_waiting >= ngx_cycle->connection_n / 4) {

        if (ngx_http_idempotency_log_due(&ngx_http_idempotency_crowd_logged)) {
            ngx_log_error(NGX_LOG_ERR, ctx->request->connection->log, 0,
                          "idempotency: %ui duplicates are waiting, which is "
                          "the limit (a quarter of \"worker_connections\"); "
                          "further duplicates get \"in-progress\" at once",
                          ngx_http_idempotency_waiting);
        }

        return NGX_BUSY;
    }

    bucket = &ngx_http_idempotency_waiters[ctx->id.b[IDEM_ID_LEN - 1]];

    if (bucket->next == NULL) {
        ngx_queue_init(bucket);
    }

    n = 0;

    for (q = ngx_queue_head(bucket);
         q != ngx_queue_sentinel(bucket);
         q = ngx_queue_next(q))
    {
        other = ngx_queue_data(q, ngx_http_idempotency_ctx_t, waiter);

        if (other->conf->store == ctx->conf->store
            && ngx_memcmp(other->id.b, ctx->id.b, IDEM_ID_LEN) == 0
            && ++n == ctx->conf->settings.waiters)
        {
            return NGX_BUSY;
        }
    }

    ngx_queue_insert_tail(bucket, &ctx->waiter);

    ngx_http_idempotency_waiting++;
    ctx->waiting = 1;

    return NGX_OK;
}


void
ngx_http_idempotency_waiter_remove(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->waiting) {
        ngx_queue_remove(&ctx->waiter);

        ngx_http_idempotency_waiting--;
        ctx->waiting = 0;
    }
}
