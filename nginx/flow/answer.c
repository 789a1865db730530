
/*
 * A request that is not executed under a claim is refused, replayed or passed.
 */

#include "flow.h"


static ngx_int_t ngx_http_idempotency_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_result_e result,
    const struct idem_problem *problem);
static void ngx_http_idempotency_log_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem);


ngx_int_t
ngx_http_idempotency_pass(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_result_e result)
{
    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_PASSING);
    ngx_http_idempotency_body_free(ctx);

    ctx->result = result;

    return NGX_DECLINED;
}


ngx_int_t
ngx_http_idempotency_refuse(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_result_e result,
    enum idem_problem_code code, const char *detail)
{
    struct idem_problem  problem = { .code = code };

    if (detail) {
        problem.detail.data = detail;
        problem.detail.len = ngx_strlen(detail);
    }

    return ngx_http_idempotency_answer(r, ctx, result, &problem);
}


/*
 * While we only observe, the request goes on, and what would have been answered
 * is logged.
 */

static ngx_int_t
ngx_http_idempotency_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_result_e result,
    const struct idem_problem *problem)
{
    ngx_int_t     rc;
    ngx_chain_t  *out;

    ngx_http_idempotency_log_answer(r, ctx, problem);

    if (ctx->conf->observe) {
        return ngx_http_idempotency_pass(ctx, result);
    }

    ctx->result = result;

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ANSWERED);
    ngx_http_idempotency_body_free(ctx);

    /* "error_page 405 =200 @app" must not make an error a success */

    if (!ctx->refused || r->err_status < NGX_HTTP_BAD_REQUEST) {
        r->err_status = 0;
    }

    if (r->headers_in.expect && !r->expect_tested && r->request_body == NULL) {

        /* no "100 Continue"; so what follows may be a body or a request */

        r->expect_tested = 1;
        r->keepalive = 0;
    }

    rc = ngx_http_discard_request_body(r);
    if (rc != NGX_OK) {
        return rc;
    }

    rc = ngx_http_idempotency_problem(r, ctx, problem, &out);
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

    /* a key that is known to be running, done or in doubt never passes */

    if (ctx->conf->store_error_pass
        && !(ctx->guard && idem_guard_key_used(ctx->guard)))
    {
        return ngx_http_idempotency_pass(ctx,
                                         NGX_HTTP_IDEMPOTENCY_STORE_ERROR);
    }

    return ngx_http_idempotency_refuse(r, ctx,
                                       NGX_HTTP_IDEMPOTENCY_STORE_ERROR,
                                       IDEM_PROBLEM_STORE_UNAVAILABLE, NULL);
}


ngx_int_t
ngx_http_idempotency_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    ngx_chain_t          *out;
    struct idem_problem   problem;

    switch (ngx_http_idempotency_adapt_record(r, ctx, response)) {

    case NGX_OK:
        break;

    case NGX_DECLINED:
        return ngx_http_idempotency_refuse(r, ctx,
                   NGX_HTTP_IDEMPOTENCY_IN_DOUBT, IDEM_PROBLEM_OUTCOME_UNKNOWN,
                   "The first call with this key ended without a result. Find "
                   "out by other means whether it was executed.");

    default:
        ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ANSWERED);
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    if (!response->body_kept) {
        ngx_http_idempotency_not_kept(r, ctx, response, &problem);

        return ngx_http_idempotency_answer(r, ctx,
                                           NGX_HTTP_IDEMPOTENCY_NOT_KEPT,
                                           &problem);
    }

    if (ctx->conf->observe) {
        ngx_log_error(NGX_LOG_INFO, r->connection->log, 0,
                      "idempotency: would have replayed a response");

        return ngx_http_idempotency_pass(ctx, NGX_HTTP_IDEMPOTENCY_REPLAYED);
    }

    ctx->result = NGX_HTTP_IDEMPOTENCY_REPLAYED;

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ANSWERED);

    /* the record has the fields that a router sent with "X-Accel-Redirect" */

    if (r->upstream) {
        ngx_http_clean_header(r);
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
