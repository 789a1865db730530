
/*
 * What became of the request, and what the store is told.
 */


#include "response.h"


static ngx_uint_t ngx_http_idempotency_page_failed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_log_unproven(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_set_result(ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_settle_end(ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_recorded(ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_log_end(ngx_http_idempotency_ctx_t *ctx,
    int status);
static char *ngx_http_idempotency_why_doubt(ngx_http_idempotency_ctx_t *ctx);
static int ngx_http_idempotency_complete(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_too_long(
    ngx_http_idempotency_ctx_t *ctx);


/*
 * The response is here, or, with ctx->cut, will never be: what does it say of
 * the execution?  The store is not told yet.
 */

void
ngx_http_idempotency_judge(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_evidence  *evidence;

    evidence = &ctx->evidence;

    ngx_http_idempotency_note_upstream(r, ctx);

    if (r->upstream == NULL) {

        /*
         * The location is its own backend.  An error of nginx before it was
         * started is none of its answers.
         */

        evidence->sent = ctx->started
                         || (!ctx->cut
                             && r->err_status < NGX_HTTP_INTERNAL_SERVER_ERROR);
    }

    evidence->whole = !ctx->cut && ngx_http_idempotency_whole(r, ctx);

    if (!evidence->whole && !ctx->not_kept) {

        /* nothing of it was sent yet: the client gets a clean error instead */

        ctx->cut = 1;
    }

    ctx->outcome = idem_judge(&ctx->conf->outcomes, evidence);

    if (ngx_http_idempotency_is_kept(ctx->outcome)
        && ngx_http_idempotency_page_failed(r, ctx))
    {
        evidence->whole = 0;
        ctx->outcome = idem_judge(&ctx->conf->outcomes, evidence);
    }

    ctx->status = r->headers_out.status;

    if (ngx_http_idempotency_is_kept(ctx->outcome) && !evidence->whole) {

        /* the backend's word holds, and its status is what is known */

        ctx->not_kept = 1;
        ctx->unproven = 1;
        ctx->status = evidence->status;
    }

    if (ngx_http_idempotency_is_kept(ctx->outcome) && !ctx->not_kept
        && !ngx_http_idempotency_proven(r, ctx))
    {
        /* what may be half of it is never replayed as the whole */

        ctx->not_kept = 1;
        ctx->unproven = 1;

        ngx_http_idempotency_log_unproven(r, ctx);
    }

    ctx->state = NGX_HTTP_IDEMPOTENCY_COMMITTING;

    /* a request that does not wait for the store is logged with this */

    ngx_http_idempotency_set_result(ctx);
}


/* Another server was to bring the response, and has failed. */

static ngx_uint_t
ngx_http_idempotency_page_failed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t           status;
    enum idem_judgement  judgement;

    status = r->headers_out.status;

    if (!ctx->page || ctx->tries == r->upstream_states->nelts
        || status < NGX_HTTP_BAD_REQUEST || status == ctx->evidence.status)
    {
        return 0;
    }

    judgement = ngx_http_idempotency_status_means(ctx->conf, status);

    return !ngx_http_idempotency_is_kept(judgement);
}


/* All responses of a backend may be so: one line a minute for a location. */

static void
ngx_http_idempotency_log_unproven(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (!ngx_http_idempotency_log_due(&ctx->conf->unproven_logged)) {
        return;
    }

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: a response is recorded without its body, "
                  "because its end is not told from a broken connection; "
                  "\"proxy_http_version 1.1\", a Content-Length, or "
                  "\"idempotency_clean_close on\" has it kept");
}


/*
 * Tells the store what was judged.  NGX_OK: it has acknowledged, or failed;
 * NGX_AGAIN: it will, and ngx_http_idempotency_settled() is called.
 */

ngx_int_t
ngx_http_idempotency_settle(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int  rc;

    ctx->told = 1;

    switch (ctx->outcome) {

    case IDEM_JUDGED_EXECUTED:
    case IDEM_JUDGED_REFUSED:
        rc = ngx_http_idempotency_complete(r, ctx);
        break;

    case IDEM_JUDGED_NOT_EXECUTED:
        rc = idem_guard_release(ctx->guard);
        break;

    default: /* IDEM_JUDGED_UNKNOWN */
        rc = idem_guard_give_up(ctx->guard);
    }

    if (rc == IDEM_PENDING) {
        return NGX_AGAIN;
    }

    ngx_http_idempotency_settle_end(ctx);

    return NGX_OK;
}


static void
ngx_http_idempotency_set_result(ngx_http_idempotency_ctx_t *ctx)
{
    switch (ctx->outcome) {

    case IDEM_JUDGED_EXECUTED:
    case IDEM_JUDGED_REFUSED:
        ctx->result = ctx->not_kept ? NGX_HTTP_IDEMPOTENCY_NOT_KEPT
                                    : NGX_HTTP_IDEMPOTENCY_EXECUTED;
        break;

    case IDEM_JUDGED_NOT_EXECUTED:
        ctx->result = NGX_HTTP_IDEMPOTENCY_RELEASED;
        break;

    default: /* IDEM_JUDGED_UNKNOWN */
        ctx->result = NGX_HTTP_IDEMPOTENCY_IN_DOUBT;
    }
}


/* The store has answered, or its time is over. */

static void
ngx_http_idempotency_settle_end(ngx_http_idempotency_ctx_t *ctx)
{
    int  status;

    ctx->store_time = (ngx_msec_t) idem_guard_store_ms(ctx->guard);
    ctx->state = NGX_HTTP_IDEMPOTENCY_PASSING;

    ngx_http_idempotency_set_result(ctx);

    status = idem_guard_settled_status(ctx->guard);

    if (status != IDEM_OK) {
        ctx->result = NGX_HTTP_IDEMPOTENCY_STORE_ERROR;

    } else if (idem_guard_settled_verdict(ctx->guard) == IDEM_LOST) {
        ctx->lost = 1;

    } else if (idem_guard_settled_verdict(ctx->guard) == IDEM_REPLAY) {
        ngx_http_idempotency_recorded(ctx);
        return;
    }

    if (status != IDEM_OK || ctx->lost || ctx->outcome == IDEM_JUDGED_UNKNOWN) {
        ngx_http_idempotency_log_end(ctx, status);
    }

    /* with its copy of the response, which need not wait for a slow client */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;
}


/*
 * The backend has recorded its response in its own transaction: whatever came
 * of its answer, that is what it was.
 */

static void
ngx_http_idempotency_recorded(ngx_http_idempotency_ctx_t *ctx)
{
    char        id[IDEM_ID_TEXT_LEN];
    ngx_uint_t  expected;

    expected = ngx_http_idempotency_is_kept(ctx->outcome);

    ctx->evidence.recorded = 1;
    ctx->outcome = idem_judge(&ctx->conf->outcomes, &ctx->evidence);
    ctx->result = NGX_HTTP_IDEMPOTENCY_EXECUTED;

    if (expected) {
        return;
    }

    idem_id_text(&ctx->id, id);

    ngx_log_error(NGX_LOG_NOTICE, ctx->request->connection->log, 0,
                  "idempotency: the answer to attempt %uD of key %s is taken "
                  "from its record, for its backend had recorded it",
                  ctx->attempt, id);
}


/* What an operator has to know of the end of an execution. */

static void
ngx_http_idempotency_log_end(ngx_http_idempotency_ctx_t *ctx, int status)
{
    char        id[IDEM_ID_TEXT_LEN];
    ngx_log_t  *log;

    log = ctx->request->connection->log;

    idem_id_text(&ctx->id, id);

    if (ctx->outcome == IDEM_JUDGED_UNKNOWN) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: key %s is in doubt: attempt %uD %s",
                      id, ctx->attempt, ngx_http_idempotency_why_doubt(ctx));
    }

    if (status != IDEM_OK) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency store \"%V\" failed to record the end of "
                      "key %s: %s; it is tried again while the lease lasts",
                      &ctx->conf->store->name, id, idem_strerror(status));
    }

    if (ctx->lost) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: attempt %uD of key %s ended after its key "
                      "was taken over; its response is not kept",
                      ctx->attempt, id);
    }
}


static char *
ngx_http_idempotency_why_doubt(ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_evidence  alone;

    alone = ctx->evidence;
    alone.earlier_doubt = 0;

    if (idem_judge(&ctx->conf->outcomes, &alone) == IDEM_JUDGED_NOT_EXECUTED) {
        return "was not executed, but an earlier try may have been";
    }

    return (alone.answered && alone.whole)
           ? "got an answer that does not say whether it was executed"
           : "was sent and brought no whole answer";
}


/* The request ends and nothing was settled: the guard does it behind us. */

void
ngx_http_idempotency_abandon(ngx_http_idempotency_ctx_t *ctx)
{
    ctx->cut = 1;

    ngx_http_idempotency_judge(ctx->request, ctx);
    (void) ngx_http_idempotency_settle(ctx->request, ctx);

    ctx->state = NGX_HTTP_IDEMPOTENCY_PASSING;
}


static int
ngx_http_idempotency_complete(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int      rc;
    size_t   len;
    u_char  *record;

    record = ngx_http_idempotency_record(r, ctx, &len);

    if (record == NULL) {

        /* it was executed and cannot be recorded: nobody will know */

        ctx->outcome = IDEM_JUDGED_UNKNOWN;

        return idem_guard_give_up(ctx->guard);
    }

    rc = (ctx->outcome == IDEM_JUDGED_REFUSED)
         ? idem_guard_refuse(ctx->guard, record, len)
         : idem_guard_complete(ctx->guard, record, len);

    if (rc == IDEM_OK && ngx_http_idempotency_too_long(ctx)) {
        return ngx_http_idempotency_complete(r, ctx);
    }

    return rc;
}


/*
 * A store without room for a response may have some for the fact that there was
 * one.  At most once: ctx->not_kept is set then.
 */

static ngx_uint_t
ngx_http_idempotency_too_long(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t  level;

    if (idem_guard_settled_status(ctx->guard) != IDEM_E_FULL
        || ctx->not_kept)
    {
        return 0;
    }

    ctx->not_kept = 1;

    level = ngx_http_idempotency_store_log_level(ctx->conf->store,
                                                 IDEM_E_FULL);

    ngx_log_error(level, ctx->request->connection->log, 0,
                  "idempotency store \"%V\" has no room for a response of "
                  "%uz bytes: it is recorded without its body",
                  &ctx->conf->store->name, ctx->held_len);

    return 1;
}


/* The store has answered later.  NGX_AGAIN: it is asked once more. */

ngx_int_t
ngx_http_idempotency_settled_late(ngx_http_idempotency_ctx_t *ctx)
{
    if (ngx_http_idempotency_is_kept(ctx->outcome)
        && ngx_http_idempotency_too_long(ctx)
        && ngx_http_idempotency_complete(ctx->request, ctx) == IDEM_PENDING)
    {
        return NGX_AGAIN;
    }

    ngx_http_idempotency_settle_end(ctx);

    return NGX_OK;
}


/* What the lists make of a whole answer. */

enum idem_judgement
ngx_http_idempotency_status_means(ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t status)
{
    struct idem_evidence  evidence;

    ngx_memzero(&evidence, sizeof(struct idem_evidence));

    evidence.sent = 1;
    evidence.answered = 1;
    evidence.whole = 1;
    evidence.status = status;

    return idem_judge(&conf->outcomes, &evidence);
}
