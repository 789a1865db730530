
/*
 * Answers a request that is not executed under a claim: refuses it, replays a
 * record, or lets it pass unguarded.
 */

#include "flow.h"


static ngx_int_t ngx_http_idempotency_relay_challenge(ngx_http_request_t *r,
    ngx_http_upstream_t *u, struct idem_problem *problem);
static void ngx_http_idempotency_log_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem);


ngx_int_t
ngx_http_idempotency_pass(ngx_http_idempotency_ctx_t *ctx,
    enum idem_result result)
{
    /*
     * In observe mode, let nginx notice again when the client disconnects.  But
     * if the client has already left, keep ignoring the disconnect until the
     * response arrives.
     */

    if (ctx->observed && !ctx->request->connection->read->pending_eof
        && ctx->observed->client == NGX_HTTP_IDEMPOTENCY_CONNECTED)
    {
        ngx_http_idempotency_heed_client(ctx->observed);
    }

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_PASSING);
    ngx_http_idempotency_body_free(ctx);

    ctx->result = result;

    return NGX_DECLINED;
}


ngx_int_t
ngx_http_idempotency_refuse(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_result result,
    enum idem_problem_code code, const char *detail)
{
    struct idem_problem  problem;

    (void) idem_http_refuse(code, detail, &problem);

    if (code == IDEM_PROBLEM_SCOPE_MISSING && ctx->whoami
        && !ctx->conf->observe
        && ngx_http_idempotency_relay_challenge(r, ctx->whoami->upstream,
                                                &problem)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_answer(r, ctx, result, &problem);
}


/*
 * Passes a 401 of the whoami route on to the client, with its WWW-Authenticate
 * fields, because clients log in again after a 401.
 */

static ngx_int_t
ngx_http_idempotency_relay_challenge(ngx_http_request_t *r,
    ngx_http_upstream_t *u, struct idem_problem *problem)
{
    ngx_table_elt_t  *h;

    if (u->headers_in.status_n != NGX_HTTP_UNAUTHORIZED) {
        return NGX_OK;
    }

    problem->status = NGX_HTTP_UNAUTHORIZED;

    ngx_http_idempotency_each_field(h, &u->headers_in.headers) {

        if (ngx_http_idempotency_key_is(h->key, "WWW-Authenticate")
            && ngx_http_idempotency_push(r, &r->headers_out.headers,
                   ngx_http_idempotency_field("WWW-Authenticate",
                                              h->value.data, h->value.len))
               == NULL)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/*
 * Sends the problem to the client as an error response.  The request passes
 * unguarded instead in observe mode.
 */

ngx_int_t
ngx_http_idempotency_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_result result,
    const struct idem_problem *problem)
{
    ngx_int_t     rc;
    ngx_chain_t  *out;

    ngx_http_idempotency_log_answer(r, ctx, problem);

    if (ctx->conf->observe) {

        /*
         * Note the error that the client would get outside observe mode.  For a
         * key in doubt with "ask=", the error is unknown, because it would
         * depend on the backend's answer.
         */

        if (result != IDEM_RESULT_IN_DOUBT
            || ctx->conf->in_doubt != IDEM_HTTP_DOUBT_ASK)
        {
            ctx->withheld = idem_problem_name(problem->code);
        }

        return ngx_http_idempotency_pass(ctx, result);
    }

    ctx->result = result;

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ANSWERED);
    ngx_http_idempotency_body_free(ctx);

    /*
     * Clear err_status, or "error_page 405 =200 @app" would replace the status
     * of our error with 200.  But keep an error status if access control has
     * refused the request.
     */

    if (!ctx->refused || r->err_status < NGX_HTTP_BAD_REQUEST) {
        r->err_status = 0;
    }

    if (r->headers_in.expect && !r->expect_tested && r->request_body == NULL) {

        /*
         * Send no "100 Continue".  The client's next bytes may then be the body
         * or a new request, so the connection cannot be kept.
         */

        r->expect_tested = 1;
        r->keepalive = 0;
    }

    rc = ngx_http_discard_request_body(r);
    if (rc != NGX_OK) {
        return rc;
    }

    rc = ngx_http_idempotency_problem(r, ctx, problem, &out);

    if (rc == NGX_OK && result == IDEM_RESULT_NOT_KEPT) {
        rc = ngx_http_idempotency_replay_cookies(r, ctx);
    }

    if (rc != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return ngx_http_idempotency_send_all(r, out);
}


static void
ngx_http_idempotency_log_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem)
{
    char        id[IDEM_ID_TEXT_LEN];
    ngx_uint_t  level;

    static time_t  advised;

    if (problem->code == IDEM_PROBLEM_SCOPE_MISSING && !ctx->conf->observe
        && !ctx->conf->scope_required && ctx->conf->whoami == NULL
        && !ctx->conf->chose_anonymous
        && ngx_http_idempotency_log_due(&advised))
    {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: answered \"scope-missing\" to a request "
                      "without a caller; if all such requests should share "
                      "their keys, set \"idempotency_anonymous share\", which "
                      "unlike a new scope also finds their stored responses");
        return;
    }

    if (ctx->has_id) {
        idem_id_text(&ctx->id, id);

    } else {
        ngx_memcpy(id, "-", sizeof("-"));
    }

    level = (problem->code == IDEM_PROBLEM_OUTCOME_UNKNOWN) ? NGX_LOG_ERR
                                                            : NGX_LOG_INFO;

    ngx_log_error(level, r->connection->log, 0,
                  "idempotency: %s \"%s\" for key %s",
                  ctx->conf->observe ? "would have answered" : "answered",
                  idem_problem_name(problem->code), id);
}


ngx_int_t
ngx_http_idempotency_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    ngx_chain_t  *out;

    if (ctx->conf->observe) {
        ngx_log_error(NGX_LOG_INFO, r->connection->log, 0,
                      "idempotency: would have replayed a response");

        return ngx_http_idempotency_pass(ctx, IDEM_RESULT_REPLAYED);
    }

    ctx->result = IDEM_RESULT_REPLAYED;

    ngx_http_idempotency_count_replay(ctx->conf->row, response->status);

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ANSWERED);

    /*
     * drop the header fields that came with "X-Accel-Redirect", because the
     * record has them too
     */

    if (r->upstream) {
        ngx_http_clean_header(r);
    }

    if (ngx_http_idempotency_adapt_replay(r, ctx, response) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    out = ngx_http_idempotency_restore(r, ctx, response);

    if (out == NULL
        || ngx_http_idempotency_add_field(r, "Idempotent-Replayed", "true")
           != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return ngx_http_idempotency_send_replay(r, ctx, out);
}
