
/*
 * A response on its way to the client: what was held of it, or what has to take
 * its place.
 */


#include "response.h"


static void ngx_http_idempotency_send_now(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_doubt_is_final(
    ngx_http_idempotency_ctx_t *ctx);
static enum idem_judgement ngx_http_idempotency_own_word(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_write_later(ngx_http_request_t *r);
static void ngx_http_idempotency_write(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_send_recorded(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_send_instead(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_problem_code code);
static ngx_int_t ngx_http_idempotency_send_other(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *out);
static void ngx_http_idempotency_drop_held(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);


/* The store has answered. */

void
ngx_http_idempotency_send_on(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_connection_t  *c;

    c = r->connection;

    ngx_http_set_log_request(c->log, r);

    c->write->delayed = 0;

    if (!ctx->last_seen && !ctx->cut) {

        /* the rest is still to come, from a handler that has not ended */

        ngx_http_idempotency_send_now(r, ctx);
    }

    r->main->count++;

    r->write_event_handler(r);

    if (!ctx->sent) {

        /* its handler has more to do after the response */

        ngx_http_idempotency_send_now(r, ctx);
    }

    if (r->main->count == 1 && c->buffered) {

        /* it could not wait to write the rest, and nothing may follow */

        r->keepalive = 0;
    }

    ngx_http_finalize_request(r, NGX_DONE);

    ngx_http_run_posted_requests(c);
}


/* For a handler that will not hear of it: the request fails when that ends. */

static void
ngx_http_idempotency_send_now(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t  rc;

    rc = ngx_http_idempotency_send(r, ctx);

    if (rc == NGX_ERROR || rc > NGX_OK) {
        r->connection->error = 1;
    }
}


/* Lets go of what is held. */

ngx_int_t
ngx_http_idempotency_send(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t     rc;
    ngx_chain_t  *out;

    r->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;
    ctx->sent = 1;

    ngx_http_idempotency_heed_client(ctx);

    if (ctx->evidence.recorded) {
        return ngx_http_idempotency_send_recorded(r, ctx);
    }

    if (ngx_http_idempotency_doubt_is_final(ctx)
        && !(ctx->evidence.answered && ctx->evidence.whole) && !ctx->error_page)
    {
        /* nginx's 502 or 504 would invite a retry that is only refused */

        return ngx_http_idempotency_send_instead(r, ctx,
                                              IDEM_PROBLEM_OUTCOME_UNKNOWN);
    }

    if (ctx->cut) {
        return ngx_http_filter_finalize_request(r,
                                                &ngx_http_idempotency_module,
                                                NGX_HTTP_BAD_GATEWAY);
    }

    if (ctx->lost && ngx_http_idempotency_is_kept(ctx->outcome)) {
        /*
         * Another execution has taken the key over, and its response is the
         * one that retries will see: this one must not be seen.
         */

        return ngx_http_idempotency_send_instead(r, ctx,
                                                 IDEM_PROBLEM_IN_PROGRESS);
    }

    if (ctx->evidence.whole
        && ngx_http_idempotency_tell_outcome(r, ctx,
                                        ngx_http_idempotency_own_word(r, ctx))
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ctx->last_seen && !ctx->not_kept && !r->header_only
        && r->headers_out.content_length_n == -1
        && r->headers_out.status != NGX_HTTP_NO_CONTENT
        && r->headers_out.status != NGX_HTTP_NOT_MODIFIED
        && r->headers_out.trailers.part.nelts == 0)
    {
        /* as its replays will have it; without a length it had no ranges */

        r->headers_out.content_length_n = ctx->held_len;
        r->allow_ranges = 0;
    }

    rc = ngx_http_idempotency_output_header(r, ctx);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only
        || r->filter_finalize)
    {
        return rc;
    }

    out = ctx->held;
    ctx->held = NULL;
    ctx->last_held = &ctx->held;

    if (out == NULL) {
        return NGX_OK;
    }

    rc = ngx_http_idempotency_output(r, ctx, out);

    if (rc == NGX_AGAIN && !ctx->upstreamed) {
        return ngx_http_idempotency_write_later(r);
    }

    return rc;
}


/* Neither a retry nor an outer guard will end it. */

static ngx_uint_t
ngx_http_idempotency_doubt_is_final(ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->outcome == IDEM_JUDGED_UNKNOWN && !ctx->lost && !ctx->outer
           && ctx->conf->in_doubt == NGX_HTTP_IDEMPOTENCY_REJECT;
}


/* What only our default lists say, an outer Idem judges by its own. */

static enum idem_judgement
ngx_http_idempotency_own_word(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_evidence  *e;

    e = &ctx->evidence;

    if (e->answered && e->status == r->headers_out.status && !ctx->page
        && e->said == IDEM_JUDGED_NONE && e->configured == IDEM_JUDGED_NONE
        && !e->earlier_doubt
        && !(e->claim_sent && ctx->outcome == IDEM_JUDGED_UNKNOWN)
        && idem_judge(&idem_judge_rules_default, e) == ctx->outcome)
    {
        return IDEM_JUDGED_NONE;
    }

    return ctx->outcome;
}


/*
 * A handler that goes on after its response has seen it flushed while all of it
 * was held.  So the rest is for us, until the handler ends.
 */

static ngx_int_t
ngx_http_idempotency_write_later(ngx_http_request_t *r)
{
    ngx_event_t               *wev;
    ngx_http_core_loc_conf_t  *clcf;

    wev = r->connection->write;
    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    if (r->write_event_handler == ngx_http_request_empty_handler) {
        r->write_event_handler = ngx_http_idempotency_write;
    }

    if (!wev->delayed) {
        ngx_add_timer(wev, clcf->send_timeout);
    }

    return (ngx_handle_write_event(wev, clcf->send_lowat) == NGX_OK)
           ? NGX_AGAIN : NGX_ERROR;
}


static void
ngx_http_idempotency_write(ngx_http_request_t *r)
{
    ngx_connection_t  *c;

    c = r->connection;

    if (c->write->timedout) {
        ngx_log_error(NGX_LOG_INFO, c->log, NGX_ETIMEDOUT, "client timed out");
        c->timedout = 1;
        c->error = 1;

    } else if (!c->write->delayed
               && ngx_http_output_filter(r, NULL) == NGX_ERROR)
    {
        c->error = 1;
    }

    if (c->buffered && !c->error
        && ngx_http_idempotency_write_later(r) == NGX_AGAIN)
    {
        return;
    }

    r->write_event_handler = ngx_http_request_empty_handler;

    if (c->write->timer_set) {
        ngx_del_timer(c->write);
    }
}


/*
 * The backend has recorded a response: that is what retries will see, and so
 * what is sent, whatever the backend has answered, or not.
 */

static ngx_int_t
ngx_http_idempotency_send_recorded(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_chain_t           *out;
    struct idem_response   response;

    /* no backend can record a response without its body */

    if (ngx_http_idempotency_read_record(r, ctx, &response) != IDEM_OK
        || !response.body_kept)
    {
        return ngx_http_idempotency_send_instead(r, ctx,
                                              IDEM_PROBLEM_OUTCOME_UNKNOWN);
    }

    ngx_http_idempotency_drop_held(r, ctx);

    out = ngx_http_idempotency_restore(r, ctx, &response);
    if (out == NULL) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_send_other(r, ctx, out);
}


static ngx_int_t
ngx_http_idempotency_send_instead(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_problem_code code)
{
    ngx_chain_t          *out;
    struct idem_problem   problem;

    ngx_http_idempotency_drop_held(r, ctx);

    ngx_memzero(&problem, sizeof(struct idem_problem));
    problem.code = code;

    if (ngx_http_idempotency_problem(r, ctx, &problem, &out) != NGX_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_send_other(r, ctx, out);
}


/* A whole response in the place of the one that was held. */

static ngx_int_t
ngx_http_idempotency_send_other(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *out)
{
    ngx_int_t  rc;

    rc = ngx_http_idempotency_output_header(r, ctx);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only
        || r->filter_finalize)
    {
        return rc;
    }

    return ngx_http_idempotency_output(r, ctx, out);
}


/* What the backend has answered, and what it may still answer. */

static void
ngx_http_idempotency_drop_held(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_consume(ctx->held);

    ctx->held = NULL;
    ctx->last_held = &ctx->held;
    ctx->discard = 1;

    /* the access log would prefer it to the status that is sent */

    r->err_status = 0;

    ngx_http_clean_header(r);
}
