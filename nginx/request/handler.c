
/*
 * The request flow, up to the verdict: who asks, with which key, for what, and
 * whether it may be executed.
 */


#include "../module.h"


static ngx_http_idempotency_ctx_t *ngx_http_idempotency_create_ctx(
    ngx_http_request_t *r, ngx_http_idempotency_loc_conf_t *conf);
static void ngx_http_idempotency_cleanup_ctx(void *data);
static void ngx_http_idempotency_cleanup_request(void *data);
static ngx_int_t ngx_http_idempotency_reenter(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_method_guarded(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
static void ngx_http_idempotency_read(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_body_handler(ngx_http_request_t *r);
static void ngx_http_idempotency_started(ngx_http_idempotency_ctx_t *ctx,
    ngx_int_t rc);
static ngx_int_t ngx_http_idempotency_start(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_claim(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static int ngx_http_idempotency_new_guard(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *fingerprint);
static ngx_int_t ngx_http_idempotency_mismatch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_park(ngx_http_request_t *r);
static void ngx_http_idempotency_parked(ngx_http_request_t *r);
static void ngx_http_idempotency_decided(struct idem_guard *guard, void *host);
static ngx_int_t ngx_http_idempotency_decide(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_store_failed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, int status);
static void ngx_http_idempotency_lost(struct idem_guard *guard, void *host);


static const struct idem_guard_events  ngx_http_idempotency_events = {
    ngx_http_idempotency_decided,
    ngx_http_idempotency_settled,
    ngx_http_idempotency_lost
};


/*
 * Runs before "try_files", which may lead to another location: the last one on
 * the way that says something of a guard decides, also if it says "off".
 */

ngx_int_t
ngx_http_idempotency_arrive(ngx_http_request_t *r)
{
    ngx_uint_t                        admitted;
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

        ctx = ngx_http_idempotency_create_ctx(r, conf);
        if (ctx == NULL) {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }
    }

    if (ctx->state != NGX_HTTP_IDEMPOTENCY_ARRIVED) {
        return NGX_DECLINED;
    }

    if (conf->store == NULL) {
        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_BYPASS);
    }

    ctx->conf = conf;
    ctx->refused = !admitted;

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

    if (!ngx_http_idempotency_method_guarded(r, ctx->conf)
        || ngx_http_idempotency_keyless(r, ctx->conf))
    {
        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_BYPASS);
    }

    if (r->stream) {

        /*
         * What HTTP/2 brings of a body before it is read is copied once more,
         * and counts as no body after an error of the client's.
         */

        ngx_http_idempotency_read(r, ctx);
        return NGX_DONE;
    }

    ngx_http_idempotency_turn_begin(ctx);

    return NGX_AGAIN;
}


void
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
 * Reads the body and makes the claim; go_on() is called after it, unless the
 * request is none of ours.
 */

static void
ngx_http_idempotency_read(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t                             rc;
    ngx_http_idempotency_token_refusal_t  refusal;

    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    rc = ngx_http_idempotency_check_token(r, ctx->conf, &refusal);

    if (rc != NGX_OK) {
        rc = (rc == NGX_ERROR)
             ? NGX_HTTP_INTERNAL_SERVER_ERROR
             : ngx_http_idempotency_refuse(r, ctx, refusal.result,
                                           refusal.code, refusal.detail);

        ngx_http_idempotency_turn_go_on(ctx, rc);
        return;
    }

    if (ctx->conf->key && ctx->conf->key->early) {

        /* a request that will be refused need not send its body first */

        rc = ngx_http_idempotency_identify(r, ctx);

        if (!ctx->has_id) {
            ngx_http_idempotency_turn_go_on(ctx, rc);
            return;
        }
    }

    if (ngx_http_idempotency_body_start(r, ctx) != NGX_OK) {
        ngx_http_idempotency_turn_go_on(ctx, NGX_HTTP_INTERNAL_SERVER_ERROR);
        return;
    }

    rc = ngx_http_read_client_request_body(r,
                                           ngx_http_idempotency_body_handler);

    if (rc >= NGX_HTTP_SPECIAL_RESPONSE) {
        ngx_http_idempotency_turn_go_on(ctx, rc);
        return;
    }

    ngx_http_finalize_request(r, NGX_DONE);
}


ngx_http_idempotency_ctx_t *
ngx_http_idempotency_get_ctx(ngx_http_request_t *r)
{
    ngx_pool_cleanup_t          *cln;
    ngx_http_idempotency_ctx_t  *ctx;

    r = r->main;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    if (ctx || !(r->internal || r->filter_finalize || r->error_page)) {
        return ctx;
    }

    /* an internal redirect has cleared the contexts of all modules */

    for (cln = r->pool->cleanup; cln; cln = cln->next) {

        if (cln->handler == ngx_http_idempotency_cleanup_ctx) {
            ctx = cln->data;
            ngx_http_set_ctx(r, ctx, ngx_http_idempotency_module);
            break;
        }
    }

    return ctx;
}


ngx_int_t
ngx_http_idempotency_pass(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_result_e result)
{
    ctx->state = NGX_HTTP_IDEMPOTENCY_PASSING;
    ctx->result = result;

    return NGX_DECLINED;
}


static ngx_http_idempotency_ctx_t *
ngx_http_idempotency_create_ctx(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_pool_cleanup_t          *pcln;
    ngx_http_cleanup_t          *cln;
    ngx_http_idempotency_ctx_t  *ctx;

    static ngx_str_t  attempt = ngx_string("idempotency_attempt");

    pcln = ngx_pool_cleanup_add(r->pool, sizeof(ngx_http_idempotency_ctx_t));
    if (pcln == NULL) {
        return NULL;
    }

    ctx = pcln->data;
    ngx_memzero(ctx, sizeof(ngx_http_idempotency_ctx_t));

    /*
     * set by ngx_memzero():
     *
     *     ctx->state = NGX_HTTP_IDEMPOTENCY_ARRIVED;
     *     ctx->result = NGX_HTTP_IDEMPOTENCY_NONE;
     *     ctx->body = NULL;
     *     ctx->guard = NULL;
     *     ctx->held = NULL;
     */

    ctx->request = r;
    ctx->conf = conf;
    ctx->last_held = &ctx->held;
    ctx->relayed = (ngx_http_idempotency_count_fields(r, &attempt) > 0);

    pcln->handler = ngx_http_idempotency_cleanup_ctx;

    cln = ngx_http_cleanup_add(r, 0);
    if (cln == NULL) {
        return NULL;
    }

    cln->handler = ngx_http_idempotency_cleanup_request;
    cln->data = ctx;

    ngx_http_set_ctx(r, ctx, ngx_http_idempotency_module);

    return ctx;
}


/*
 * Runs when the pool is destroyed: after the request was logged, and after the
 * last frame of it was sent that waited in the queue of HTTP/2.  Until then
 * ngx_http_idempotency_get_ctx() finds the context by it.
 */

static void
ngx_http_idempotency_cleanup_ctx(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_http_idempotency_body_end(ctx);

    idem_guard_free(ctx->guard);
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
            && !ngx_http_idempotency_method_guarded(r, ctx->conf))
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


static ngx_uint_t
ngx_http_idempotency_method_guarded(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t   *method;
    ngx_uint_t   i;

    method = conf->methods->elts;

    for (i = 0; i < conf->methods->nelts; i++) {

        if (method[i].len == r->method_name.len
            && ngx_strncmp(method[i].data, r->method_name.data, method[i].len)
               == 0)
        {
            return 1;
        }
    }

    return 0;
}


static void
ngx_http_idempotency_body_handler(ngx_http_request_t *r)
{
    ngx_int_t                    rc;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    rc = ngx_http_idempotency_start(r, ctx);

    if (rc == NGX_DECLINED) {

        /* it is none of ours, and need not wait for those that are */

        ngx_http_idempotency_proceed(r, ctx, rc);
        return;
    }

    ngx_http_idempotency_started(ctx, rc);
}


static void
ngx_http_idempotency_started(ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc)
{
    if (rc == NGX_AGAIN && ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING) {
        return;
    }

    ngx_http_idempotency_turn_go_on(ctx, rc);
}


/* The store has told whether there is a claim around this one. */

void
ngx_http_idempotency_nested_told(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_request_t  *r;

    r = ctx->request;

    ngx_http_set_log_request(r->connection->log, r);
    r->connection->log->action = NULL;

    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    ngx_http_idempotency_started(ctx, ngx_http_idempotency_claim(r, ctx));
}


/*
 * With the state CLAIMING, NGX_OK: the guard has decided, NGX_AGAIN: it or the
 * store will call back.  Else NGX_DECLINED: on to the content, or what is for
 * ngx_http_finalize_request().
 */

static ngx_int_t
ngx_http_idempotency_start(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t  rc;

    rc = ngx_http_idempotency_body_finish(r, ctx);
    if (rc != NGX_OK) {
        return rc;
    }

    if (!ctx->has_id) {

        rc = ngx_http_idempotency_identify(r, ctx);
        if (!ctx->has_id) {
            return rc;
        }
    }

    return ngx_http_idempotency_claim(r, ctx);
}


static ngx_int_t
ngx_http_idempotency_claim(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int                               rc;
    ngx_str_t                         name;
    struct idem_bytes                 bytes;
    struct idem_fingerprint           fingerprint;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    rc = ngx_http_idempotency_store_open(conf->store, r->connection->log);

    if (rc == IDEM_OK) {
        rc = ngx_http_idempotency_nested(r, ctx);
    }

    if (rc == IDEM_PENDING) {
        ctx->state = NGX_HTTP_IDEMPOTENCY_CLAIMING;

        if (ngx_http_idempotency_park(r) == NGX_AGAIN) {
            return NGX_AGAIN;
        }

        ngx_http_idempotency_nested_end(ctx);
        ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    if (rc != IDEM_OK) {
        return ngx_http_idempotency_store_failed(r, ctx, rc);
    }

    if (ngx_http_complex_value(r, conf->fingerprint, &name) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    bytes.data = name.data;
    bytes.len = name.len;

    if (idem_fingerprint_make(bytes, ctx->body, &fingerprint) != IDEM_OK
        || idem_fingerprint_former(bytes, ctx->body, &ctx->former) != IDEM_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    /* its text, if it was JSON, need not wait for the backend */

    ngx_http_idempotency_body_end(ctx);

    if (ngx_http_idempotency_label(r, ctx) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    rc = ngx_http_idempotency_new_guard(ctx, &fingerprint);
    if (rc != IDEM_OK) {
        return ngx_http_idempotency_store_failed(r, ctx, rc);
    }

    ctx->state = NGX_HTTP_IDEMPOTENCY_CLAIMING;

    ngx_http_idempotency_count_claim(ctx);

    if (idem_guard_begin(ctx->guard) != IDEM_PENDING) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_park(r) == NGX_AGAIN) {
        return NGX_AGAIN;
    }

    /* nobody would hear of what it decides */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;
    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    return NGX_HTTP_INTERNAL_SERVER_ERROR;
}


static int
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
    request.label.data = ctx->label.data;
    request.label.len = ctx->label.len;

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;

    return idem_guard_new(&conf->store->env, &request,
                          &ngx_http_idempotency_events, ctx, &ctx->guard);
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


/*
 * Nothing has been executed yet: a client that leaves now takes its request
 * with it.
 */

static ngx_int_t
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
ngx_http_idempotency_decided(struct idem_guard *guard, void *host)
{
    ngx_http_idempotency_ctx_t  *ctx = host;

    ctx->rc = NGX_OK;

    ngx_http_idempotency_go_on(ctx->request, ctx);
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
        return ngx_http_idempotency_replay(r, ctx);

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
            return ngx_http_idempotency_ask(r, ctx);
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


/* A guard decides once more: after a wait, a mismatch, or a resolved doubt. */

ngx_int_t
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


static ngx_int_t
ngx_http_idempotency_store_failed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, int status)
{
    ngx_uint_t                     level;
    ngx_http_idempotency_store_t  *store;

    store = ctx->conf->store;
    level = ngx_http_idempotency_store_log_level(store, status);

    ngx_log_error(level, r->connection->log, 0,
                  "idempotency store \"%V\" failed a claim: %s",
                  &store->name, idem_strerror(status));

    /* what is known to be in doubt, or done, is not executed unguarded */

    if (ctx->conf->store_error_pass && ctx->ask == NULL && !ctx->key_used) {
        return ngx_http_idempotency_pass(ctx,
                                         NGX_HTTP_IDEMPOTENCY_STORE_ERROR);
    }

    return ngx_http_idempotency_refuse(r, ctx,
                                       NGX_HTTP_IDEMPOTENCY_STORE_ERROR,
                                       IDEM_PROBLEM_STORE_UNAVAILABLE, NULL);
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
