
/*
 * One turn of nginx's event loop: what is due for several requests is done in
 * stages, each for all of them before the next one begins.
 *
 * A system call leaves much of what a processor needs cold: the addresses of
 * pages above all, where the kernel keeps its own apart.  Here the second of
 * several in a row finds warm what the first one has used.
 *
 * That halves the cost of memory store calls after the first.  HTTP/2 bodies
 * are read at once, because nginx would otherwise copy them, and treat them as
 * empty after a client error.
 */


#include "base.h"


static void ngx_http_idempotency_turn_handler(ngx_event_t *ev);


static ngx_queue_t  ngx_http_idempotency_stages[NGX_HTTP_IDEMPOTENCY_STAGES];
static ngx_event_t  ngx_http_idempotency_turn;


/* The handler is called later in this turn, unless the request leaves. */

void
ngx_http_idempotency_turn_join(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_stage_e stage, ngx_http_idempotency_handler_pt handler)
{
    ngx_uint_t  i;

    if (ngx_http_idempotency_turn.handler == NULL) {
        ngx_http_idempotency_turn.handler = ngx_http_idempotency_turn_handler;

        for (i = 0; i < NGX_HTTP_IDEMPOTENCY_STAGES; i++) {
            ngx_queue_init(&ngx_http_idempotency_stages[i]);
        }
    }

    ctx->due = handler;
    ngx_queue_insert_tail(&ngx_http_idempotency_stages[stage], &ctx->queue);

    ngx_http_idempotency_turn.log = ngx_cycle->log;
    ngx_post_event(&ngx_http_idempotency_turn, &ngx_posted_events);
}


void
ngx_http_idempotency_turn_leave(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->due) {
        ngx_queue_remove(&ctx->queue);
        ctx->due = NULL;
    }
}


/* Whatever becomes of one request, the others are still in their queue. */

static void
ngx_http_idempotency_turn_handler(ngx_event_t *ev)
{
    ngx_uint_t                        i;
    ngx_queue_t                      *q;
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_handler_pt   handler;

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_STAGES; i++) {

        while (!ngx_queue_empty(&ngx_http_idempotency_stages[i])) {
            q = ngx_queue_head(&ngx_http_idempotency_stages[i]);
            ctx = ngx_queue_data(q, ngx_http_idempotency_ctx_t, queue);
            handler = ctx->due;

            ngx_http_idempotency_turn_leave(ctx);

            ngx_http_idempotency_run(ctx, handler);
        }
    }
}
