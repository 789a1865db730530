
/*
 * Where nginx's phases hand a request to the flow, and where it ends.
 */


#include "flow.h"


static void ngx_http_idempotency_begin(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_cleanup_request(void *data);
static ngx_int_t ngx_http_idempotency_reenter(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_count_request(ngx_http_idempotency_ctx_t *ctx);


/*
 * Runs before "try_files", which may lead to another location: the last one on
 * the way that says something of a guard decides, also if it says "off".
 */

ngx_int_t
ngx_http_idempotency_arrive(ngx_http_request_t *r)
{
    ngx_uint_t                        admitted;
    ngx_http_cleanup_t               *cln;
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_loc_conf_t  *conf;

    if (r != r->main) {
        return NGX_DECLINED;
    }

    admitted = ngx_http_idempotency_admitted(r);

    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    if (conf->store_name.len == 0) {
        return NGX_DECLINED;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL) {

        if (conf->store == NULL) {
            return NGX_DECLINED;
        }

        cln = ngx_http_cleanup_add(r, 0);
        if (cln == NULL) {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }

        ctx = ngx_http_idempotency_create_ctx(r, conf);
        if (ctx == NULL) {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }

        cln->handler = ngx_http_idempotency_cleanup_request;
        cln->data = ctx;
    }

    if (ctx->state != NGX_HTTP_IDEMPOTENCY_ARRIVED) {
        return NGX_DECLINED;
    }

    if (conf->store == NULL) {
        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_BYPASS);
    }

    ctx->conf = conf;
    ctx->refused = !admitted;
    ctx->met_token |= (conf->verifier != NULL);

    return NGX_DECLINED;
}


/*
 * Runs after "try_files": a replay comes from where the first response came
 * from, and only to those who may ask there.
 */

ngx_int_t
ngx_http_idempotency_handler(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    if (r != r->main) {
        return NGX_DECLINED;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL) {
        return NGX_DECLINED;
    }

    if (ctx->state != NGX_HTTP_IDEMPOTENCY_ARRIVED) {
        return ngx_http_idempotency_reenter(r, ctx);
    }

    if (!ngx_http_idempotency_is_among(&r->method_name, ctx->conf->methods)
        || ngx_http_idempotency_keyless(r, ctx->conf))
    {
        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_BYPASS);
    }

    if (ctx->met_token && !ctx->conf->verifier && !ctx->conf->token_off) {
        ngx_http_idempotency_warn(r, ctx->conf->watch,
                                  NGX_HTTP_IDEMPOTENCY_TOKEN_DROPPED);
    }

    if (r->stream) {

        /*
         * What HTTP/2 brings of a body before it is read is copied once more,
         * and counts as no body after an error of the client's.
         */

        ngx_http_idempotency_read(r, ctx);
        return NGX_DONE;
    }

    /* a client that is ready to read must not set the phases going */

    r->write_event_handler = ngx_http_request_empty_handler;

    ngx_http_idempotency_turn_join(ctx, NGX_HTTP_IDEMPOTENCY_TURN_BEGIN,
                                   ngx_http_idempotency_begin);

    return NGX_AGAIN;
}


static void
ngx_http_idempotency_begin(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_connection_t  *c;

    c = r->connection;

    ngx_http_set_log_request(c->log, r);

    ngx_http_idempotency_read(r, ctx);

    ngx_http_run_posted_requests(c);
}


/*
 * Runs when the request ends in whatever way, after the cleanup of an upstream
 * and before the pool is gone.
 */

static void
ngx_http_idempotency_cleanup_request(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_http_idempotency_turn_leave(ctx);
    ngx_http_idempotency_nested_end(ctx);
    ngx_http_idempotency_waiter_remove(ctx);
    ngx_http_idempotency_heed_client(ctx);

    if (ctx->guard
        && (ctx->state == NGX_HTTP_IDEMPOTENCY_EXECUTING
            || ctx->state == NGX_HTTP_IDEMPOTENCY_CAPTURING
            || (ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING
                && idem_guard_verdict(ctx->guard) == IDEM_EXECUTE)))
    {
        ngx_http_idempotency_abandon(ctx);

    } else if (ctx->state == NGX_HTTP_IDEMPOTENCY_COMMITTING && !ctx->told) {

        /* the request ends before its turn came */

        (void) ngx_http_idempotency_settle(ctx->request, ctx);
    }

    ngx_http_idempotency_ask_restore(ctx);

    ngx_http_idempotency_count_request(ctx);

    /* nobody is there to get it */

    ctx->request->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;

    if (ctx->guard
        && (ctx->evidence.recorded
            || idem_guard_verdict(ctx->guard) == IDEM_REPLAY))
    {
        /* the response is made of its record, and may still be looked at */

        return;
    }

    /* what has been started is finished without us */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;
}


/* The phases run again: after a body, or after an internal redirect. */

static ngx_int_t
ngx_http_idempotency_reenter(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    switch (ctx->state) {

    case NGX_HTTP_IDEMPOTENCY_READING:

        /* the body could not be read, and an error_page leads here */

        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_BYPASS);

    case NGX_HTTP_IDEMPOTENCY_EXECUTING:

        ngx_http_idempotency_note_upstream(r, ctx);

        if (r->upstream_states
            && !ngx_http_idempotency_is_among(&r->method_name,
                                              ctx->conf->methods))
        {
            /* "X-Accel-Redirect" and "error_page" ask with GET */

            ctx->page = 1;
        }

        ngx_http_idempotency_wrap(r, ctx);
        return NGX_DECLINED;

    default:
        return NGX_DECLINED;
    }
}


/* Once, when it ends: with the result that is logged. */

static void
ngx_http_idempotency_count_request(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t  cell;

    cell = ctx->conf->observe ? NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED
                              : NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS;

    ngx_http_idempotency_add(ctx->conf->row, cell + ctx->result, 1);

    if (ctx->counted) {
        ctx->counted = 0;

        ngx_http_idempotency_add(ctx->conf->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RUNNING, -1);
    }
}
