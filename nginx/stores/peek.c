
/*
 * Reads a cell for a request, without its payload and without a claim.
 */


#include "stores.h"


static void ngx_http_idempotency_peek_answered(struct idem_io *io);
static void ngx_http_idempotency_peek_handler(ngx_event_t *ev);


/*
 * IDEM_PENDING: done() will be called, and finds the status and the cell in
 * ctx->peek.  Or IDEM_E_NOMEM.
 */

int
ngx_http_idempotency_peek(ngx_http_idempotency_ctx_t *ctx, struct idem_id *id,
    ngx_http_idempotency_handler_pt done)
{
    struct idem_store            *store;
    ngx_http_idempotency_peek_t  *peek;

    peek = ngx_pcalloc(ctx->request->pool, sizeof(ngx_http_idempotency_peek_t));
    if (peek == NULL) {
        return IDEM_E_NOMEM;
    }

    ctx->peek = peek;

    peek->done = done;
    peek->status = IDEM_PENDING;

    peek->event.handler = ngx_http_idempotency_peek_handler;
    peek->event.data = ctx;
    peek->event.log = ngx_cycle->log;

    /* a swap that never happens: no cell has this tag */

    peek->io.id = *id;
    peek->io.write.state = IDEM_DOUBT;
    peek->io.done = ngx_http_idempotency_peek_answered;
    ngx_memset(&peek->io.expect, 0xff, sizeof(struct idem_tag));

    store = ctx->conf->store->env.store;

    if (store->ops->cas(store, &peek->io) == IDEM_PENDING) {
        ngx_add_timer(&peek->event, ctx->conf->store->timeout);

    } else {
        ngx_http_idempotency_peek_answered(&peek->io);
    }

    return IDEM_PENDING;
}


static void
ngx_http_idempotency_peek_answered(struct idem_io *io)
{
    struct idem_store            *store;
    ngx_http_idempotency_ctx_t   *ctx;
    ngx_http_idempotency_peek_t  *peek;

    peek = (ngx_http_idempotency_peek_t *) io;
    ctx = peek->event.data;

    peek->status = io->status;
    peek->cell = io->seen;

    store = ctx->conf->store->env.store;
    store->ops->release(store, io);

    ngx_post_event(&peek->event, &ngx_posted_events);
}


static void
ngx_http_idempotency_peek_handler(ngx_event_t *ev)
{
    ngx_http_idempotency_ctx_t  *ctx = ev->data;

    ngx_http_idempotency_peek_cancel(ctx);
    ngx_http_idempotency_run(ctx, ctx->peek->done);
}


void
ngx_http_idempotency_peek_cancel(ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_store            *store;
    ngx_http_idempotency_peek_t  *peek;

    peek = ctx->peek;

    if (peek == NULL) {
        return;
    }

    if (peek->event.timer_set) {
        ngx_del_timer(&peek->event);
    }

    if (peek->event.posted) {
        ngx_delete_posted_event(&peek->event);
    }

    if (peek->status == IDEM_PENDING) {
        peek->status = IDEM_E_UNAVAILABLE;

        store = ctx->conf->store->env.store;
        store->ops->cancel(store, &peek->io);
    }
}
