
/*
 * The response of a guarded execution: held until the store has it, then sent
 * on to the filters that come after this one.
 */


#include "response.h"


static ngx_int_t ngx_http_idempotency_header_filter(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_capture_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_unkeepable(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_body_filter(ngx_http_request_t *r,
    ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_capture_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_end_by_reset(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_observe_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);
static ngx_uint_t ngx_http_idempotency_was_cut(ngx_http_request_t *r,
    ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_commit(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_ended(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_commit_ended(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);


void
ngx_http_idempotency_capture_init(void)
{
    ngx_http_idempotency_next_header_filter = ngx_http_top_header_filter;
    ngx_http_top_header_filter = ngx_http_idempotency_header_filter;

    ngx_http_idempotency_next_body_filter = ngx_http_top_body_filter;
    ngx_http_top_body_filter = ngx_http_idempotency_body_filter;
}


static ngx_int_t
ngx_http_idempotency_header_filter(ngx_http_request_t *r)
{
    ngx_int_t                    rc;
    ngx_http_idempotency_ctx_t  *ctx;

    if (r != r->main) {
        rc = ngx_http_idempotency_ask_header(r);

        return (rc == NGX_DECLINED)
               ? ngx_http_idempotency_next_header_filter(r) : rc;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL || ctx->state == NGX_HTTP_IDEMPOTENCY_ANSWERED) {
        return ngx_http_idempotency_next_header_filter(r);
    }

    if (ctx->state == NGX_HTTP_IDEMPOTENCY_EXECUTING && r->upstream == NULL) {
        ngx_http_idempotency_note_answer(r, ctx, r->headers_out.status);
    }

    ngx_http_idempotency_discard_own(&r->headers_out.headers, ctx);

    if (ctx->state != NGX_HTTP_IDEMPOTENCY_EXECUTING) {
        return ngx_http_idempotency_next_header_filter(r);
    }

    ngx_http_idempotency_watch(r, ctx);

    /* an error page or an X-Accel-Redirect comes after the upstream has ended */

    ctx->upstreamed = (r->upstream && r->upstream->cleanup);

    if (ctx->conf->observe) {
        ctx->state = NGX_HTTP_IDEMPOTENCY_CAPTURING;
        ctx->not_kept = ngx_http_idempotency_unkeepable(r, ctx);

        if (!ctx->not_kept) {
            r->main_filter_need_in_memory = 1;
        }

        return ngx_http_idempotency_next_header_filter(r);
    }

    if (r->filter_finalize) {

        /*
         * Another filter replaces the response; to hold the replacement too
         * would let the first one's handler go on with a freed request.
         */

        ngx_http_idempotency_abandon(ctx);
        ngx_http_idempotency_heed_client(ctx);

        return ngx_http_idempotency_next_header_filter(r);
    }

    return ngx_http_idempotency_capture_header(r, ctx);
}


static ngx_int_t
ngx_http_idempotency_capture_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ctx->state = NGX_HTTP_IDEMPOTENCY_CAPTURING;
    ctx->not_kept = ngx_http_idempotency_unkeepable(r, ctx);

    if (r->headers_out.status < NGX_HTTP_OK) {

        /*
         * What an upgraded connection brings next passes no filter, and would
         * overtake a header that waits for the store.
         */

        ngx_http_idempotency_judge(r, ctx);
        (void) ngx_http_idempotency_settle(r, ctx);

        ctx->state = NGX_HTTP_IDEMPOTENCY_PASSING;

        ngx_http_idempotency_heed_client(ctx);

        return ngx_http_idempotency_next_header_filter(r);
    }

    if (r->headers_in.range == NULL) {

        /* a replay is never a part: "Accept-Ranges" would promise it */

        r->allow_ranges = 0;
    }

    if (ctx->not_kept || r->header_only) {

        ctx->last_seen = r->header_only;

        if (ngx_http_idempotency_commit(r, ctx) == NGX_AGAIN) {
            ngx_http_idempotency_output_wait(r, ctx);
            return NGX_OK;
        }

        return ngx_http_idempotency_send(r, ctx);
    }

    if (ctx->upstreamed) {
        ngx_http_idempotency_watch_input(r->upstream, ctx);
    }

    ngx_http_idempotency_output_wait(r, ctx);

    r->main_filter_need_in_memory = 1;

    return NGX_OK;
}


/*
 * A response without an end, or one that is known to be too large, is not held:
 * its key is told that it was executed, and then it goes by.
 */

static ngx_uint_t
ngx_http_idempotency_unkeepable(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_str_t  *type;

    if (r->headers_out.status < NGX_HTTP_OK) {
        return 1;
    }

    if (r->headers_out.content_length_n > (off_t) ctx->conf->max_response) {
        return 1;
    }

    type = &r->headers_out.content_type;

    return type->len >= sizeof("text/event-stream") - 1
           && ngx_strncasecmp(type->data, (u_char *) "text/event-stream",
                              sizeof("text/event-stream") - 1)
              == 0;
}


static ngx_int_t
ngx_http_idempotency_body_filter(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_int_t                    rc;
    ngx_http_idempotency_ctx_t  *ctx;

    if (r != r->main) {
        rc = ngx_http_idempotency_ask_body(r, in);

        return (rc == NGX_DECLINED)
               ? ngx_http_idempotency_next_body_filter(r, in) : rc;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL) {
        return ngx_http_idempotency_next_body_filter(r, in);
    }

    ngx_http_idempotency_discard_own(&r->headers_out.trailers, ctx);

    switch (ctx->state) {

    case NGX_HTTP_IDEMPOTENCY_CAPTURING:

        if (ctx->conf->observe) {
            return ngx_http_idempotency_observe_body(r, ctx, in);
        }

        return ngx_http_idempotency_capture_body(r, ctx, in);

    case NGX_HTTP_IDEMPOTENCY_COMMITTING:

        /* what comes meanwhile stays in its buffers, and so upstream waits */

        if (!ctx->conf->observe) {

            if (ngx_http_idempotency_hold_links(r, ctx, in) != NGX_OK) {
                return NGX_ERROR;
            }

            r->buffered |= NGX_HTTP_IDEMPOTENCY_BUFFERED;

            return NGX_AGAIN;
        }

        break;

    default:
        break;
    }

    if (!ctx->sent && (r->buffered & NGX_HTTP_IDEMPOTENCY_BUFFERED)) {

        /* the store has answered, and nginx's writer calls */

        return ngx_http_idempotency_send(r, ctx);
    }

    if (ctx->discard) {

        ngx_http_idempotency_consume(in);
        return NGX_OK;
    }

    if (ctx->not_kept && r->connection->error) {

        /* the filters below would say that there is nothing left to send */

        return NGX_ERROR;
    }

    return ngx_http_idempotency_output(r, ctx, in);
}


static ngx_int_t
ngx_http_idempotency_capture_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl;

    ctx->cut = ctx->upstreamed && ngx_http_idempotency_was_cut(r, in);

    if (ctx->cut && ngx_http_idempotency_bare_refusal(r)
        && ngx_http_idempotency_end_by_reset(r, ctx) != NGX_OK)
    {
        return NGX_ERROR;
    }

    for (cl = in; cl && !ctx->last_seen; cl = cl->next) {
        b = cl->buf;

        if (ctx->held_len + ngx_buf_size(b) > ctx->conf->max_response
            && !ctx->cut)
        {
            /* too large after all */

            ctx->not_kept = 1;
            ctx->held_len = 0;
            break;
        }

        if (ngx_http_idempotency_hold(r, ctx, b) != NGX_OK) {
            return NGX_ERROR;
        }

        ctx->last_seen = b->last_buf;
    }

    if (ctx->last_seen) {

        if (ngx_http_idempotency_hold_last(r, ctx) != NGX_OK) {
            return NGX_ERROR;
        }

    } else if (ctx->not_kept) {

        if (ngx_http_idempotency_hold_links(r, ctx, cl) != NGX_OK) {
            return NGX_ERROR;
        }

    } else if (!ctx->cut) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_commit(r, ctx) == NGX_AGAIN) {
        return NGX_AGAIN;
    }

    return ngx_http_idempotency_send(r, ctx);
}


/* After an error, ngx_event_pipe() may keep the last bytes that it has read. */

static ngx_int_t
ngx_http_idempotency_end_by_reset(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_chain_t  *cl;

    cl = r->upstream->buffering ? r->upstream->pipe->in : NULL;

    for ( /* void */ ; cl; cl = cl->next) {
        if (ngx_http_idempotency_hold(r, ctx, cl->buf) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    ctx->cut = 0;
    ctx->reset = 1;
    ctx->last_seen = 1;

    return NGX_OK;
}


/* The response is copied while it goes by; nobody waits for the store. */

static ngx_int_t
ngx_http_idempotency_observe_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in)
{
    u_char       *pos;
    ngx_chain_t  *cl;

    for (cl = in; cl && !ctx->last_seen; cl = cl->next) {

        if (ctx->held_len + ngx_buf_size(cl->buf) > ctx->conf->max_response) {
            ctx->not_kept = 1;
            ctx->held_len = 0;
        }

        if (!ctx->not_kept) {

            pos = cl->buf->pos;

            if (ngx_http_idempotency_hold(r, ctx, cl->buf) != NGX_OK) {
                return NGX_ERROR;
            }

            cl->buf->pos = pos;
        }

        ctx->last_seen = cl->buf->last_buf;
    }

    ctx->cut = ctx->upstreamed && ngx_http_idempotency_was_cut(r, in);

    if (ctx->last_seen || ctx->cut) {
        ngx_http_idempotency_judge(r, ctx);
        (void) ngx_http_idempotency_settle(r, ctx);
    }

    return ngx_http_idempotency_next_body_filter(r, in);
}


/*
 * ngx_http_upstream_finalize_request() ends a response that was cut short in a
 * flush without a last buffer, after it has let go of the upstream.
 */

static ngx_uint_t
ngx_http_idempotency_was_cut(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_chain_t  *cl;

    if (in == NULL || r->upstream->cleanup) {
        return 0;
    }

    for (cl = in; cl; cl = cl->next) {
        if (cl->buf->last_buf) {
            return 0;
        }
    }

    return in->buf->flush && ngx_buf_special(in->buf);
}


/* NGX_OK: the store has answered; NGX_AGAIN: the request waits for it. */

static ngx_int_t
ngx_http_idempotency_commit(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_event_t  *wev;

    ngx_http_idempotency_judge(r, ctx);

    if (ngx_http_idempotency_ended(r, ctx)) {
        ngx_http_idempotency_turn_join(ctx, NGX_HTTP_IDEMPOTENCY_TURN_COMMIT,
                                       ngx_http_idempotency_commit_ended);

    } else if (ngx_http_idempotency_settle(r, ctx) == NGX_OK) {
        return NGX_OK;

    } else {
        r->connection->log->action = "waiting for idempotency store";
    }

    r->buffered |= NGX_HTTP_IDEMPOTENCY_BUFFERED;

    /* nothing is being written: send_timeout must not run */

    wev = r->connection->write;

    if (wev->timer_set) {
        ngx_del_timer(wev);
    }

    wev->delayed = 1;

    return NGX_AGAIN;
}


/*
 * Its upstream has let go of the request, and nothing else is going to happen
 * to it but that its response is sent.
 */

static ngx_uint_t
ngx_http_idempotency_ended(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->upstreamed && r->upstream->cleanup == NULL
           && ctx->last_seen && !ctx->not_kept && !ctx->cut;
}


/* Later in the turn in which the request has ended. */

static void
ngx_http_idempotency_commit_ended(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_set_log_request(r->connection->log, r);

    if (ngx_http_idempotency_settle(r, ctx) == NGX_OK) {
        ngx_http_idempotency_turn_join(ctx, NGX_HTTP_IDEMPOTENCY_TURN_SEND,
                                       ngx_http_idempotency_send_on);
        return;
    }

    r->connection->log->action = "waiting for idempotency store";
}


void
ngx_http_idempotency_settled(struct idem_guard *guard, void *host)
{
    ngx_log_t                   *log;
    ngx_http_idempotency_ctx_t  *ctx = host;

    log = ctx->request->connection->log;

    ngx_http_set_log_request(log, ctx->request);

    /* what is told from here on is no matter of the store's */

    log->action = NULL;

    if (ngx_http_idempotency_settled_late(ctx) == NGX_AGAIN) {
        return;
    }

    if (ctx->request->buffered & NGX_HTTP_IDEMPOTENCY_BUFFERED) {
        ngx_http_idempotency_send_on(ctx->request, ctx);
    }
}
