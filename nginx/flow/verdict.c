
/*
 * From the guard's verdict to an execution, a wait, a question or an answer.
 */

#include "flow.h"


/* A derived key is of use only while the outer execution runs. */
#define NGX_HTTP_IDEMPOTENCY_NESTED_TTL  (3600 * 1000)


static void ngx_http_idempotency_decided(struct idem_guard *guard, void *host);
static ngx_int_t ngx_http_idempotency_decide(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_execute(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_found_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_mismatch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_inquire(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_asking(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_ask_answered(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_ask_keep(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_resolved(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, int rc);
static void ngx_http_idempotency_parked(ngx_http_request_t *r);
static void ngx_http_idempotency_lost(struct idem_guard *guard, void *host);


static const struct idem_guard_events  ngx_http_idempotency_events = {
    ngx_http_idempotency_decided,
    ngx_http_idempotency_settled,
    ngx_http_idempotency_lost
};


int
ngx_http_idempotency_new_guard(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *fingerprint)
{
    struct idem_guard_request         request;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    request.id = ctx->id;
    request.fingerprint = *fingerprint;
    request.policy.lease_ms = conf->lease;
    request.policy.ttl_ms = ctx->outer ? NGX_HTTP_IDEMPOTENCY_NESTED_TTL
                                       : conf->ttl;
    request.policy.retry_in_doubt =
                              (conf->in_doubt == NGX_HTTP_IDEMPOTENCY_RETRY);
    request.wait_ms = 0;
    request.label = ngx_http_idempotency_bytes(&ctx->label);

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;

    return idem_guard_new(&conf->store->env, &request,
                          &ngx_http_idempotency_events, ctx, &ctx->guard);
}


static void
ngx_http_idempotency_decided(struct idem_guard *guard, void *host)
{
    ngx_http_idempotency_ctx_t  *ctx = host;

    ctx->rc = NGX_OK;

    ngx_http_idempotency_go_on(ctx->request, ctx);
}


/*
 * The claim is decided; or there is none, and ctx->rc says how it goes on: as
 * proceed() takes it.
 */

void
ngx_http_idempotency_go_on(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t          rc;
    ngx_connection_t  *c;

    c = r->connection;
    rc = ctx->rc;

    ngx_http_set_log_request(c->log, r);

    if (ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING) {
        c->log->action = NULL;
        rc = ngx_http_idempotency_decide(r, ctx);
    }

    ngx_http_idempotency_proceed(r, ctx, rc);

    ngx_http_run_posted_requests(c);
}


void
ngx_http_idempotency_proceed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc)
{
    if (rc == NGX_AGAIN
        && (ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING
            || ctx->state == NGX_HTTP_IDEMPOTENCY_ASKING))
    {
        return;
    }

    if (rc == NGX_DECLINED) {
        r->read_event_handler = ngx_http_block_reading;
        r->write_event_handler = ngx_http_core_run_phases;
        ngx_http_core_run_phases(r);
        return;
    }

    ngx_http_finalize_request(r, rc);
}


static ngx_int_t
ngx_http_idempotency_decide(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int         status;
    ngx_uint_t  waited;

    waited = ctx->waiting;
    ngx_http_idempotency_waiter_remove(ctx);

    ctx->wait_time = (ngx_msec_t) idem_guard_waited_ms(ctx->guard);
    ctx->store_time = (ngx_msec_t) idem_guard_store_ms(ctx->guard);

    status = idem_guard_status(ctx->guard);

    if (status == IDEM_E_FULL && ctx->ask && !ctx->ask->not_kept) {

        /* there may be room for the fact that there was a response */

        ctx->ask->not_kept = 1;

        return ngx_http_idempotency_ask_keep(r, ctx);
    }

    if (status != IDEM_OK) {
        return ngx_http_idempotency_store_failed(r, ctx, status);
    }

    switch (idem_guard_verdict(ctx->guard)) {

    case IDEM_EXECUTE:
        return ngx_http_idempotency_execute(r, ctx);

    case IDEM_REPLAY:
        return ngx_http_idempotency_found_record(r, ctx);

    case IDEM_IN_PROGRESS:

        if (!waited && ctx->conf->wait && !ctx->conf->observe
            && ngx_http_idempotency_waiter_add(ctx) == NGX_OK)
        {
            return ngx_http_idempotency_resolved(r, ctx,
                               idem_guard_await(ctx->guard, ctx->conf->wait));
        }

        return ngx_http_idempotency_refuse(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_IN_PROGRESS,
                                           IDEM_PROBLEM_IN_PROGRESS, NULL);

    case IDEM_MISMATCH:
        return ngx_http_idempotency_mismatch(r, ctx);

    case IDEM_IN_DOUBT:

        if (ngx_http_idempotency_may_ask(ctx)) {
            return ngx_http_idempotency_inquire(r, ctx);
        }

        return ngx_http_idempotency_refuse(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_IN_DOUBT,
                                           IDEM_PROBLEM_OUTCOME_UNKNOWN, NULL);

    default:
        ngx_log_error(NGX_LOG_ALERT, r->connection->log, 0,
                      "idempotency: a claim ended without a verdict");
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }
}


static ngx_int_t
ngx_http_idempotency_execute(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ctx->attempt = idem_guard_attempt(ctx->guard);
    ctx->evidence.earlier_doubt = (ctx->attempt > 1);
    ctx->result = NGX_HTTP_IDEMPOTENCY_EXECUTED;
    ctx->state = NGX_HTTP_IDEMPOTENCY_EXECUTING;

    if (ctx->outer) {
        ctx->attempt += ctx->outer->attempt - 1;
    }

    ngx_http_idempotency_add(ctx->conf->row,
                             ctx->attempt > 1 ? NGX_HTTP_IDEMPOTENCY_CELL_AGAIN
                                              : NGX_HTTP_IDEMPOTENCY_CELL_FIRST,
                             1);

    /* a failure from here on finds nothing sent, and releases the key */

    if (ngx_http_idempotency_prepare_execution(r, ctx) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return NGX_DECLINED;
}


static ngx_int_t
ngx_http_idempotency_found_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_response  response;

    if (ngx_http_idempotency_read_record(r, ctx, &response) != IDEM_OK) {
        return ngx_http_idempotency_refuse(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_STORE_ERROR,
                                           IDEM_PROBLEM_OUTCOME_UNKNOWN, NULL);
    }

    if (!response.body_kept
        && (response.host_flags & NGX_HTTP_IDEMPOTENCY_UNPROVEN)
        && ngx_http_idempotency_may_ask(ctx))
    {
        return ngx_http_idempotency_inquire(r, ctx);
    }

    return ngx_http_idempotency_replay(r, ctx, &response);
}


/* The record may be one of version 0.1, with another kind of fingerprint. */

static ngx_int_t
ngx_http_idempotency_mismatch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int    rc;
    char  *detail;

    ctx->key_used = 1;

    if (ctx->former.count) {

        rc = ngx_http_idempotency_new_guard(ctx,
                                       &ctx->former.each[--ctx->former.count]);
        if (rc != IDEM_OK) {
            return ngx_http_idempotency_store_failed(r, ctx, rc);
        }

        return ngx_http_idempotency_resolved(r, ctx,
                                             idem_guard_begin(ctx->guard));
    }

    detail = NULL;

    if (ctx->conf->body.mode == IDEM_BODY_JSON
        && ngx_http_idempotency_body_too_long(r))
    {
        detail = "This key was used before for a different request. A body "
                 "above 1 MB is not read as JSON: a retry must repeat it byte "
                 "for byte.";
    }

    return ngx_http_idempotency_refuse(r, ctx, NGX_HTTP_IDEMPOTENCY_MISMATCH,
                                       IDEM_PROBLEM_KEY_REUSED, detail);
}


static ngx_int_t
ngx_http_idempotency_inquire(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t  rc;

    rc = ngx_http_idempotency_ask(r, ctx);
    if (rc != NGX_OK) {
        return rc;
    }

    ctx->state = NGX_HTTP_IDEMPOTENCY_ASKING;

    r->read_event_handler = ngx_http_test_reading;
    r->write_event_handler = ngx_http_idempotency_asking;

    r->connection->log->action = "asking what became of a key";

    return NGX_AGAIN;
}


static void
ngx_http_idempotency_asking(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    if (!ctx->asked) {

        ngx_http_idempotency_parked(r);
        return;
    }

    ngx_http_idempotency_proceed(r, ctx,
                                 ngx_http_idempotency_ask_answered(r, ctx));
}


static ngx_int_t
ngx_http_idempotency_ask_answered(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int                         rc;
    char                        id[IDEM_ID_TEXT_LEN];
    ngx_uint_t                  status;
    ngx_http_idempotency_ask_e  answer;

    status = (ctx->ask->state == NGX_HTTP_IDEMPOTENCY_CAPTURING)
             ? ctx->ask->request->headers_out.status : 0;

    answer = ngx_http_idempotency_ask_understand(ctx->ask);

    ngx_http_idempotency_add(ctx->conf->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_ASKS + answer, 1);

    idem_id_text(&ctx->id, id);

    if (idem_guard_verdict(ctx->guard) == IDEM_REPLAY
        && (answer != NGX_HTTP_IDEMPOTENCY_ASK_DONE || ctx->ask->not_kept))
    {
        /* it was executed, whatever the backend says, and is not kept still */

        ngx_log_error(NGX_LOG_NOTICE, r->connection->log, 0,
                      "idempotency: the backend was asked for the response to "
                      "key %s, and did not bring it (status %ui)", id, status);

        return ngx_http_idempotency_found_record(r, ctx);
    }

    switch (answer) {

    case NGX_HTTP_IDEMPOTENCY_ASK_DONE:
        ngx_log_error(NGX_LOG_NOTICE, r->connection->log, 0,
                      "idempotency: the backend was asked about key %s, and "
                      "has executed it with status %ui", id,
                      ctx->ask->request->headers_out.status);

        return ngx_http_idempotency_ask_keep(r, ctx);

    case NGX_HTTP_IDEMPOTENCY_ASK_NEVER:
        ngx_log_error(NGX_LOG_NOTICE, r->connection->log, 0,
                      "idempotency: the backend was asked about key %s, and "
                      "has not executed it", id);

        rc = idem_guard_resolve_retry(ctx->guard);
        break;

    default: /* NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN */
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the backend was asked about key %s, and "
                      "the outcome is still unknown (status %ui)", id,
                      status);

        return ngx_http_idempotency_refuse(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_IN_DOUBT,
                                           IDEM_PROBLEM_OUTCOME_UNKNOWN, NULL);
    }

    return ngx_http_idempotency_resolved(r, ctx, rc);
}


/* Also a second time, without the body, when the store has no room for it. */

static ngx_int_t
ngx_http_idempotency_ask_keep(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    size_t   len;
    u_char  *record;

    record = ngx_http_idempotency_record(ctx->ask->request, ctx->ask, &len);

    if (record == NULL) {
        return ngx_http_idempotency_refuse(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_IN_DOUBT,
                                           IDEM_PROBLEM_OUTCOME_UNKNOWN, NULL);
    }

    return ngx_http_idempotency_resolved(r, ctx,
                           idem_guard_resolve_done(ctx->guard, record, len));
}


/* A guard decides once more: after a wait, a mismatch, or a resolved doubt. */

static ngx_int_t
ngx_http_idempotency_resolved(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, int rc)
{
    ctx->state = NGX_HTTP_IDEMPOTENCY_CLAIMING;

    if (rc == IDEM_PENDING) {
        return (ngx_http_idempotency_park(r) == NGX_AGAIN) ? NGX_AGAIN
                                                           : NGX_ERROR;
    }

    return ngx_http_idempotency_decide(r, ctx);
}


/*
 * Nothing has been executed yet: a client that leaves now takes its request
 * with it.
 */

ngx_int_t
ngx_http_idempotency_park(ngx_http_request_t *r)
{
    ngx_connection_t  *c;

    c = r->connection;

    if (ngx_handle_read_event(c->read, 0) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    r->read_event_handler = ngx_http_test_reading;
    r->write_event_handler = ngx_http_idempotency_parked;

    if (c->read->ready) {
        ngx_post_event(c->read, &ngx_posted_events);
    }

    c->log->action = "waiting for idempotency store";

    return NGX_AGAIN;
}


static void
ngx_http_idempotency_parked(ngx_http_request_t *r)
{
    ngx_log_debug0(NGX_LOG_DEBUG_HTTP, r->connection->log, 0,
                   "idempotency: still waiting");

    if (ngx_handle_write_event(r->connection->write, 0) != NGX_OK) {
        ngx_http_finalize_request(r, NGX_HTTP_INTERNAL_SERVER_ERROR);
    }
}


static void
ngx_http_idempotency_lost(struct idem_guard *guard, void *host)
{
    ngx_http_idempotency_ctx_t  *ctx = host;

    u_char  id[IDEM_ID_TEXT_LEN];

    idem_id_text(&ctx->id, (char *) id);

    ngx_log_error(NGX_LOG_ERR, ctx->request->connection->log, 0,
                  "idempotency: the lease of key %s was lost while its "
                  "request was executed", id);
}
