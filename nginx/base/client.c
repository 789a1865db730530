
/*
 * The client of a request that is executed.  nginx ends a request in many
 * places if its client has gone: while an upstream works, while a file is read
 * for it, when one of its subrequests ends.  What is guarded is finished
 * instead, for the retry: nobody hears of the client until something is to be
 * sent to it.
 */


#include "base.h"


static void ngx_http_idempotency_client_writes(ngx_event_t *rev);
static void ngx_http_idempotency_client_reads(ngx_event_t *wev);
static ngx_http_idempotency_ctx_t *ngx_http_idempotency_client_event(
    ngx_connection_t *c);
static void ngx_http_idempotency_await_shutdown(
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_look_for_shutdown(ngx_event_t *ev);
static ngx_int_t ngx_http_idempotency_early_hints_filter(
    ngx_http_request_t *r);


static ngx_http_output_header_filter_pt  ngx_http_next_early_hints_filter;


void
ngx_http_idempotency_client_init(void)
{
    ngx_http_idempotency_filter_early_hints(
                                    ngx_http_idempotency_early_hints_filter,
                                    &ngx_http_next_early_hints_filter);
}


/* Once more on the way to an error page, where nginx sets its handlers anew. */

void
ngx_http_idempotency_ignore_client(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_connection_t  *c;

    c = ctx->request->connection;

    if (c->read->handler == ngx_http_idempotency_client_writes) {
        return;
    }

    ctx->read_handler = c->read->handler;
    ctx->write_handler = c->write->handler;

    c->read->handler = ngx_http_idempotency_client_writes;
    c->write->handler = ngx_http_idempotency_client_reads;
}


void
ngx_http_idempotency_heed_client(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_connection_t  *c;

    if (ctx->read_handler == NULL) {
        return;
    }

    c = ctx->request->connection;

    c->read->handler = ctx->read_handler;
    c->write->handler = ctx->write_handler;

    ctx->read_handler = NULL;

    if (ctx->shutdown && ctx->shutdown->timer_set) {
        ngx_del_timer(ctx->shutdown);
    }

    c->error |= ctx->client_gone;
}


/* It sends its next request, or closes its side, or is gone. */

static void
ngx_http_idempotency_client_writes(ngx_event_t *rev)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_client_event(rev->data);

    if (ctx->read_handler == NULL) {
        rev->handler(rev);
        return;
    }

    ngx_http_block_reading(ctx->request);
}


/* Others use this event, too: the timer of limit_req, say. */

static void
ngx_http_idempotency_client_reads(ngx_event_t *wev)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_client_event(wev->data);

    if (ctx->read_handler == NULL) {
        wev->handler(wev);
        return;
    }

    ctx->write_handler(wev);
}


static ngx_http_idempotency_ctx_t *
ngx_http_idempotency_client_event(ngx_connection_t *c)
{
    ngx_uint_t                   quic;
    ngx_http_request_t          *r;
    ngx_http_idempotency_ctx_t  *ctx;

    /* that of a subrequest, if one is at work */

    r = c->data;
    ctx = ngx_http_idempotency_get_ctx(r->main);
    quic = ngx_http_idempotency_is_quic_stream(c);

    if (c->close && (c->error || !quic)) {

        /* a worker that has to end waits for nobody */

        ngx_http_idempotency_heed_client(ctx);

    } else if (c->error || (quic && (c->close || c->write->error))) {

        /*
         * nothing can be sent: a stream of HTTP/2 or HTTP/3 was reset, or the
         * connection of one of HTTP/3 is closed
         */

        ctx->client_gone = 1;
        c->error = 0;

        if (quic) {
            c->close = 0;
            c->write->error = 0;
        }

        ngx_http_idempotency_await_shutdown(ctx);
    }

    return ctx;
}


/*
 * To a stream, "worker_shutdown_timeout" looks like a client that has left, and
 * after that it hears nothing.  Only the upstream's connection is marked.
 */

static void
ngx_http_idempotency_await_shutdown(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->shutdown) {
        return;
    }

    ctx->shutdown = ngx_pcalloc(ctx->request->pool, sizeof(ngx_event_t));
    if (ctx->shutdown == NULL) {
        return;
    }

    ctx->shutdown->handler = ngx_http_idempotency_look_for_shutdown;
    ctx->shutdown->data = ctx;
    ctx->shutdown->log = ctx->request->connection->log;
    ctx->shutdown->cancelable = 1;

    ngx_add_timer(ctx->shutdown, 1);
}


static void
ngx_http_idempotency_look_for_shutdown(ngx_event_t *ev)
{
    ngx_http_idempotency_ctx_t  *ctx = ev->data;

    ngx_connection_t     *c;
    ngx_http_upstream_t  *u;

    c = ctx->request->connection;
    u = ctx->request->upstream;

    if (u == NULL || u->peer.connection == NULL || !u->peer.connection->close) {
        ngx_add_timer(ev, 500);
        return;
    }

    c->close = 1;
    c->error = 1;
    c->read->handler(c->read);
}


/* They go by no other filter, and whoever has gone would end the execution. */

static ngx_int_t
ngx_http_idempotency_early_hints_filter(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    return (ctx && ctx->read_handler) ? NGX_OK
                                      : ngx_http_next_early_hints_filter(r);
}
