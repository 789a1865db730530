
/*
 * Idem's own response fields.  They inform an outer Idem, which is a proxy in
 * front of this one.
 *
 * An outer Idem sends Idempotency-Attempt in its requests.  This Idem reports
 * the outcome of the backend's response in a field, unless the status code
 * implies that outcome under the default rules.  Our own error outcome-unknown
 * is reported as "unknown", and response-not-kept as "executed".  Our other
 * errors are reported as "not-executed".  But they are reported as "unknown" if
 * the request may have run, as when the two Idems share a store and a scope.
 */

#include "response.h"


/*
 * Adds the Idempotency-Outcome field to the response, if there is a judgement
 * and the request came through another Idem.  That Idem treats this one as its
 * backend.
 */

ngx_int_t
ngx_http_idempotency_tell_outcome(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_judgement judgement)
{
    if (!ctx->relayed || judgement == IDEM_JUDGED_NONE) {
        return NGX_OK;
    }

    return ngx_http_idempotency_add_field(r, IDEM_OUTCOME_FIELD,
                                          idem_judgement_name(judgement));
}


/*
 * Reports the outcome of the backend's response to another Idem in front of
 * this one.  A stream that is still open is judged as if it will end without an
 * error.
 */

ngx_int_t
ngx_http_idempotency_relay_outcome(ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t                    unproven;
    ngx_http_request_t           *r;
    struct idem_evidence         *e;
    ngx_http_idempotency_exec_t   now;

    if (!ex->ctx->relayed || ex->conf->observe) {
        return NGX_OK;
    }

    r = ex->request;
    now = *ex;
    e = &now.evidence;

    unproven = (ex->body == NGX_HTTP_IDEMPOTENCY_MAYBE_CUT);

    if (ex->state == NGX_HTTP_IDEMPOTENCY_RECEIVING) {
        ngx_http_idempotency_note_live_try(&now);

        now.outcome = idem_judge(&ex->conf->rules.outcomes, e);
        unproven = !ex->conf->settings.clean_close
                   && (now.said_unproven
                       || ngx_http_idempotency_ends_by_close(ex));
    }

    /*
     * tell the outer Idem that the body may be truncated: our final chunk would
     * make it look complete
     */

    if (unproven
        && ngx_http_idempotency_add_field(r, NGX_HTTP_IDEMPOTENCY_BODY_FIELD,
                                          "unproven")
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    /*
     * do not report "executed" yet: the outer Idem would keep that outcome even
     * if the stream breaks
     */

    if (ex->state == NGX_HTTP_IDEMPOTENCY_RECEIVING && e->status < 300
        && now.outcome == IDEM_JUDGED_EXECUTED
        && e->said == IDEM_JUDGED_NONE && e->configured == IDEM_JUDGED_NONE
        && idem_judge(&idem_judge_rules_default, e) == now.outcome)
    {
        return NGX_OK;
    }

    /*
     * The response asks the client to continue its MCP call with another
     * request.  Report "refused" to the Idem in front of this one.  That Idem
     * then lets the next request reuse the key, even if it lacks the MCP
     * contract.
     */

    if (ex->is_round && now.outcome == IDEM_JUDGED_EXECUTED) {
        now.outcome = IDEM_JUDGED_REFUSED;
    }

    /*
     * omit Idempotency-Outcome if an Idem in front of this one can infer the
     * outcome from the status code; that requires the backend's own response,
     * not an error page
     */

    if (e->status == r->headers_out.status && !ex->tries.page
        && (ex->upstreamed || ex->upstream == NULL)
        && idem_http_status_tells_outcome(&idem_judge_rules_default, e,
                                          now.outcome))
    {
        return NGX_OK;
    }

    return ngx_http_idempotency_tell_outcome(r, ex->ctx, now.outcome);
}


/*
 * Removes Idem's own fields from a response.  Idempotent-Replayed is always
 * removed, because only a replay may have it.  Idempotency-Outcome and
 * Idempotency-Body are kept only if another Idem is in front of this one, and
 * this one does not guard the request.
 */

void
ngx_http_idempotency_discard_own(ngx_list_t *fields,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t        pass_word;
    ngx_table_elt_t  *h;

    pass_word = ctx->relayed && ctx->state != NGX_HTTP_IDEMPOTENCY_ASKING
                && (ctx->attempt == 0 || ctx->conf->observe);

    ngx_http_idempotency_each_field(h, fields) {

        if (ngx_http_idempotency_key_is(h->key, "Idempotent-Replayed")
            || (!pass_word
                && (ngx_http_idempotency_key_is(h->key,
                                                IDEM_OUTCOME_FIELD)
                    || ngx_http_idempotency_key_is(h->key,
                                        NGX_HTTP_IDEMPOTENCY_BODY_FIELD))))
        {
            h->hash = 0;
        }
    }
}
