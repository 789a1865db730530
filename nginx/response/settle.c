
/*
 * The store is told the outcome of an execution.
 */


#include "response.h"
#include "../../src/base/ascii.h"
#include "../../src/engine/guard_commit.h"
#include "../../src/engine/guard_lease.h"


static ngx_int_t ngx_http_idempotency_write_outcome(
    ngx_http_idempotency_exec_t *ex);
static u_char *ngx_http_idempotency_make_record(ngx_http_idempotency_exec_t *ex,
    size_t *len);
static void ngx_http_idempotency_check_outer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);


/*
 * Judges and settles the execution, unless that is already done.  The client's
 * response does not wait for the store.
 */

void
ngx_http_idempotency_abandon(ngx_http_idempotency_exec_t *ex)
{
    if (ex->end == NGX_HTTP_IDEMPOTENCY_OPEN) {
        ex->end = NGX_HTTP_IDEMPOTENCY_CUT;
    }

    if (ex->state < NGX_HTTP_IDEMPOTENCY_JUDGED) {
        ngx_http_idempotency_judge(ex);
    }

    if (ex->state == NGX_HTTP_IDEMPOTENCY_JUDGED) {
        ngx_http_idempotency_turn_leave(ex->ctx);
        (void) ngx_http_idempotency_settle(ex);
    }

    ex->delivery = NGX_HTTP_IDEMPOTENCY_FORWARD;
    ex->request->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;

    ngx_http_idempotency_heed_client(ex);
}


/*
 * Writes the outcome to the store.  Returns NGX_OK if the write has succeeded
 * or failed.  Returns NGX_AGAIN if it is pending;
 * ngx_http_idempotency_settled() is then called later.
 */

ngx_int_t
ngx_http_idempotency_settle(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ex->ctx;

    ngx_http_idempotency_advance(ex, NGX_HTTP_IDEMPOTENCY_SETTLING);

    if (!ex->cut_by_observing) {
        ngx_http_idempotency_count_execution(ex);
    }

    /*
     * If another Idem in front of this one has claimed the request in the same
     * store, the backend should record its response under that Idem's key.  Our
     * own write cannot show whether it did.  So read that key in the
     * background, only to warn if the record is missing.
     */

    if (ctx->outer
        && idem_http_expects_record(ex->schema, &ex->evidence, ex->outcome))
    {
        ngx_http_idempotency_peek_cancel(ctx);
        (void) ngx_http_idempotency_peek(ctx, &ctx->outer->id,
                                         ngx_http_idempotency_check_outer);
    }

    return ngx_http_idempotency_write_outcome(ex);
}


static ngx_int_t
ngx_http_idempotency_write_outcome(ngx_http_idempotency_exec_t *ex)
{
    int                          rc;
    size_t                       len;
    u_char                      *record;
    uint64_t                     used, limit;
    struct idem_doubt            note;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ex->ctx;

    if (ex->received > (off_t) ex->conf->settings.max_response
        && ex->body == NGX_HTTP_IDEMPOTENCY_KEPT
        && ngx_http_idempotency_store_usage(ex->conf->store, &used, &limit)
           == NGX_OK
        && !idem_http_has_room_for_export(ex->received, used, limit))
    {
        ngx_log_error(NGX_LOG_NOTICE, ex->request->connection->log, 0,
                      "idempotency store \"%V\" has little room, so a response "
                      "of %O bytes is recorded without its body",
                      &ex->conf->store->name, ex->received);

        ex->body = NGX_HTTP_IDEMPOTENCY_TOO_LARGE;
    }

    record = idem_http_is_kept(ex->outcome)
             ? ngx_http_idempotency_make_record(ex, &len) : NULL;

    if (record) {
        ngx_http_idempotency_note_expiry(ctx, idem_http_is_click(ctx->submit)
                                              ? idem_guard_record_ms(ctx->guard)
                                              : ex->conf->settings.ttl_ms);

        ctx->result = (ex->body == NGX_HTTP_IDEMPOTENCY_KEPT)
                      ? IDEM_RESULT_EXECUTED
                      : IDEM_RESULT_NOT_KEPT;

        if (ex->schema != 0 && ctx->outer == NULL) {
            idem_guard_presume_commit(ctx->guard);
        }

        /*
         * idem_guard_refuse() records the response, but lets a different
         * request take over the key.  Use it for a refused request, unless the
         * response ends an MCP call whose earlier requests were executed.
         */

        rc = (ex->outcome == IDEM_JUDGED_REFUSED
              && (!ctx->continued || ex->is_round))
             ? idem_guard_refuse(ctx->guard, record, len)
             : idem_guard_complete(ctx->guard, record, len);

    } else if (ex->outcome == IDEM_JUDGED_NOT_EXECUTED) {
        ctx->result = IDEM_RESULT_RELEASED;
        rc = idem_guard_release(ctx->guard);

    } else if (ex->cut_by_observing) {

        /*
         * The execution was cut short only because of "observe" mode, so
         * release the key.  That mode promises nothing to a retry, and a key in
         * doubt would block retries once guarding is switched on.
         */

        ctx->result = IDEM_RESULT_EXECUTED;
        rc = idem_guard_release(ctx->guard);

    } else {
        ex->outcome = IDEM_JUDGED_UNKNOWN;
        ctx->result = IDEM_RESULT_IN_DOUBT;

        /*
         * log the doubt now, unless the backend got $idempotency_claim: such a
         * backend may have recorded a response itself, which the store's answer
         * will show
         */

        if (!ex->has_claim) {
            ngx_http_idempotency_log_doubt(ex);
        }

        ngx_http_idempotency_describe_doubt(ex, &note);

        if (ex->conf->settings.is_repeatable) {
            idem_doubt_mark_unfinished(&note);

        } else if (idem_http_is_rolled_back(&ex->conf->rules, &ex->evidence)) {
            idem_doubt_mark_rolled_back(&note);
        }

        ngx_memcpy(ex->cause, note.cause, IDEM_CAUSE_SIZE);

        rc = idem_guard_give_up_noting(ctx->guard, &note);
    }

    if (rc != IDEM_PENDING) {
        return ngx_http_idempotency_acknowledged(ex);
    }

    ex->request->connection->log->action = "waiting for idempotency store";

    return NGX_AGAIN;
}


/* Returns the encoded record, or NULL if the key must be left in doubt. */

static u_char *
ngx_http_idempotency_make_record(ngx_http_idempotency_exec_t *ex, size_t *len)
{
    u_char      *record;
    ngx_str_t   *type;
    ngx_uint_t   stated, accepted;

    record = ngx_http_idempotency_record(ex, len);

    if (record == NULL
        || !ngx_http_idempotency_lacks_result(ex->ctx, record, *len))
    {
        return record;
    }

    stated = (ex->evidence.said != IDEM_JUDGED_NONE
              || ex->evidence.configured != IDEM_JUDGED_NONE);

    /*
     * The response lacks the JSON-RPC call's result.  An event stream's 200
     * proves nothing, because it is sent before the work is done.  Any other
     * 2xx means that the server has accepted the call.  If retries may execute
     * a key in doubt, record the response of an accepted call, so that the call
     * does not run twice.
     */

    type = &ex->request->headers_out.content_type;

    accepted = (ex->response.status == NGX_HTTP_ACCEPTED
                || !idem_ascii_is_type(ngx_http_idempotency_bytes(type),
                                       "text/event-stream"));

    if (!stated && accepted && ex->conf->in_doubt == IDEM_HTTP_DOUBT_RETRY) {
        return record;
    }

    ngx_free(record);

    if (!stated && (!accepted || ex->conf->in_doubt == IDEM_HTTP_DOUBT_REJECT))
    {
        ex->no_result = 1;
        return NULL;
    }

    /*
     * the JSON-RPC call was executed, but its result is missing, so record the
     * response without its body
     */

    ex->body = NGX_HTTP_IDEMPOTENCY_MAYBE_CUT;

    return ngx_http_idempotency_record(ex, len);
}


/*
 * Called when the store has answered the write, or has timed out.  Returns the
 * same values as ngx_http_idempotency_settle().
 */

ngx_int_t
ngx_http_idempotency_acknowledged(ngx_http_idempotency_exec_t *ex)
{
    int                            status;
    char                           id[IDEM_ID_TEXT_LEN];
    ngx_log_t                     *log;
    ngx_uint_t                     level;
    enum idem_http_settled         settled;
    struct idem_http_settlement    facts;
    ngx_http_idempotency_ctx_t    *ctx;
    ngx_http_idempotency_store_t  *store;

    ctx = ex->ctx;
    store = ex->conf->store;

    log = ex->request->connection->log;
    log->action = NULL;

    status = idem_guard_settled_status(ctx->guard);

    facts.status = status;
    facts.verdict = idem_guard_settled_verdict(ctx->guard);
    facts.offered_body = (ctx->result == IDEM_RESULT_EXECUTED);
    facts.lost = ex->lost;
    facts.lease_expired = (status != IDEM_OK
                           && idem_guard_lease_is_over(ctx->guard));

    settled = idem_http_follow_settlement(&ex->conf->rules, &facts);

    if (settled == IDEM_HTTP_NO_ROOM_FOR_BODY) {
        level = ngx_http_idempotency_store_log_level(store, status);

        ngx_log_error(level, log, 0,
                      "idempotency store \"%V\" has no room for a response of "
                      "%O bytes: it is recorded without its body",
                      &store->name, ex->received);

        ex->body = NGX_HTTP_IDEMPOTENCY_TOO_LARGE;

        return ngx_http_idempotency_write_outcome(ex);
    }

    ngx_http_idempotency_advance(ex, NGX_HTTP_IDEMPOTENCY_SETTLED);

    ctx->store_time = (ngx_msec_t) idem_guard_store_ms(ctx->guard);

    ex->lost = (settled == IDEM_HTTP_TAKEN_OVER && !ex->conf->observe);

    if (status != IDEM_OK || facts.verdict != IDEM_RECORDED) {
        idem_id_text(&ctx->id, id);
    }

    if (settled == IDEM_HTTP_RECORDED_BY_BACKEND) {

        if (!idem_http_is_kept(ex->outcome)) {
            ngx_log_error(NGX_LOG_NOTICE, log, 0,
                          "idempotency: the answer to attempt %uD of key %s is "
                          "taken from the key's record, because the backend "
                          "had already recorded a response", ctx->attempt, id);
        }

        ngx_http_idempotency_watch_commit(ex);

        ex->evidence.recorded = 1;
        ex->outcome = IDEM_JUDGED_EXECUTED;
        ctx->result = IDEM_RESULT_EXECUTED;

        return NGX_OK;
    }

    if (ex->outcome == IDEM_JUDGED_UNKNOWN && ex->has_claim) {
        ngx_http_idempotency_log_doubt(ex);
    }

    if (status != IDEM_OK) {
        ctx->result = IDEM_RESULT_STORE_ERROR;

        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency store \"%V\" failed to record the outcome "
                      "of key %s: %s; the write is tried again while the lease "
                      "lasts",
                      &store->name, id, idem_strerror(status));

    } else if (settled == IDEM_HTTP_TAKEN_OVER) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: attempt %uD of key %s ended after its key "
                      "was taken over; its response is not kept",
                      ctx->attempt, id);

    } else if (ctx->outer == NULL
               && idem_http_expects_record(ex->schema, &ex->evidence,
                                           ex->outcome))
    {
        ngx_http_idempotency_warn(ex->request, ex->conf->watch,
                                  IDEM_WARN_NO_RECORD);
    }

    /*
     * free the guard now, so that its copy of the response does not stay in
     * memory for a slow client
     */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;

    return NGX_OK;
}


static void
ngx_http_idempotency_check_outer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->peek->status == IDEM_OK && ctx->peek->cell.state == IDEM_LOCKED) {
        ngx_http_idempotency_warn(r, ctx->exec->conf->watch,
                                  IDEM_WARN_NO_RECORD);
    }
}
