
/*
 * One turn of nginx's event loop: what is due for several requests is done in
 * stages, each for all of them before the next one begins.
 *
 * A system call leaves much of what a processor needs cold: the addresses of
 * pages above all, where the kernel keeps its own apart.  Here the second of
 * several in a row finds warm what the first one has used.
 */


#include "../module.h"


typedef struct {
    ngx_queue_t                      requests;
    void                           (*handler)(ngx_http_request_t *r,
                                              ngx_http_idempotency_ctx_t *ctx);
} ngx_http_idempotency_stage_t;


static void ngx_http_idempotency_turn_join(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_stage_t *stage);
static void ngx_http_idempotency_turn_handler(ngx_event_t *ev);


/* First, so that a retry that came with the response need not wait for it. */

static ngx_http_idempotency_stage_t  ngx_http_idempotency_to_commit = {
    { &ngx_http_idempotency_to_commit.requests,
      &ngx_http_idempotency_to_commit.requests },
    ngx_http_idempotency_commit_ended
};


static ngx_http_idempotency_stage_t  ngx_http_idempotency_to_begin = {
    { &ngx_http_idempotency_to_begin.requests,
      &ngx_http_idempotency_to_begin.requests },
    ngx_http_idempotency_begin
};


static ngx_http_idempotency_stage_t  ngx_http_idempotency_to_send = {
    { &ngx_http_idempotency_to_send.requests,
      &ngx_http_idempotency_to_send.requests },
    ngx_http_idempotency_send_on
};


static ngx_http_idempotency_stage_t  ngx_http_idempotency_to_go_on = {
    { &ngx_http_idempotency_to_go_on.requests,
      &ngx_http_idempotency_to_go_on.requests },
    ngx_http_idempotency_go_on
};


static ngx_http_idempotency_stage_t  *ngx_http_idempotency_stages[] = {
    &ngx_http_idempotency_to_commit,
    &ngx_http_idempotency_to_begin,
    &ngx_http_idempotency_to_send,
    &ngx_http_idempotency_to_go_on,
    NULL
};


static ngx_event_t  ngx_http_idempotency_turn = {
    .handler = ngx_http_idempotency_turn_handler
};


void
ngx_http_idempotency_turn_begin(ngx_http_idempotency_ctx_t *ctx)
{
    /* a client that is ready to read must not set the phases going */

    ctx->request->write_event_handler = ngx_http_request_empty_handler;

    ngx_http_idempotency_turn_join(ctx, &ngx_http_idempotency_to_begin);
}


void
ngx_http_idempotency_turn_go_on(ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc)
{
    ctx->rc = rc;
    ctx->request->write_event_handler = ngx_http_request_empty_handler;

    ngx_http_idempotency_turn_join(ctx, &ngx_http_idempotency_to_go_on);
}


void
ngx_http_idempotency_turn_commit(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_turn_join(ctx, &ngx_http_idempotency_to_commit);
}


void
ngx_http_idempotency_turn_send(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_turn_join(ctx, &ngx_http_idempotency_to_send);
}


static void
ngx_http_idempotency_turn_join(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_stage_t *stage)
{
    ctx->queued = 1;

    ngx_queue_insert_tail(&stage->requests, &ctx->queue);

    ngx_http_idempotency_turn.log = ngx_cycle->log;

    ngx_post_event(&ngx_http_idempotency_turn, &ngx_posted_events);
}


void
ngx_http_idempotency_turn_leave(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->queued) {
        ngx_queue_remove(&ctx->queue);
        ctx->queued = 0;
    }
}


/* Whatever becomes of one request, the others are still in their queue. */

static void
ngx_http_idempotency_turn_handler(ngx_event_t *ev)
{
    ngx_uint_t                     i;
    ngx_http_idempotency_ctx_t    *ctx;
    ngx_http_idempotency_stage_t  *stage;

    for (i = 0; ngx_http_idempotency_stages[i]; i++) {
        stage = ngx_http_idempotency_stages[i];

        while (!ngx_queue_empty(&stage->requests)) {

            ctx = ngx_queue_data(ngx_queue_head(&stage->requests),
                                 ngx_http_idempotency_ctx_t, queue);

            ngx_http_idempotency_turn_leave(ctx);

            stage->handler(ctx->request, ctx);
        }
    }
}
