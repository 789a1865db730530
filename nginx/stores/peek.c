
/* Reads a key's entry (its "cell") from the store, without claiming the key. */


#include "stores.h"


static void ngx_http_idempotency_peek_answered(struct idem_io *io);
static void ngx_http_idempotency_peek_handler(ngx_event_t *ev);


/*
 * Returns IDEM_PENDING or IDEM_E_NOMEM.  After IDEM_PENDING, done() is called
 * with the status and the cell in ctx->peek.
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

    /* read with a compare-and-swap that always fails: no cell has this tag */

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
    ngx_str_t                     payload;
    struct idem_store            *store;
    ngx_http_idempotency_ctx_t   *ctx;
    ngx_http_idempotency_peek_t  *peek;

    peek = (ngx_http_idempotency_peek_t *) io;
    ctx = peek->event.data;

    peek->status = io->status;
    peek->cell = io->seen;

    if (io->status == IDEM_OK && io->want_payload && io->seen.payload.len) {
        payload.data = (u_char *) io->seen.payload.data;
        payload.len = io->seen.payload.len;

        peek->cell.payload.data = ngx_pstrdup(ctx->request->pool, &payload);
        peek->status = peek->cell.payload.data ? IDEM_OK : IDEM_E_NOMEM;
    }

    store = ctx->conf->store->env.store;
    store->ops->release(store, io);

    ngx_post_event(&peek->event, &ngx_posted_events);
}


static void
ngx_http_idempotency_peek_handler(ngx_event_t *ev)
{
    ngx_http_idempotency_ctx_t  *ctx = ev->data;

    ngx_msec_t  extra;

    extra = idem_store_get_extra_ms(ctx->conf->store->env.store,
                                    ctx->conf->store->timeout);

    if (ctx->peek->status == IDEM_PENDING && extra > 0) {
        ngx_add_timer(ev, extra);
        return;
    }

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
