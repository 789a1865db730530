
/*
 * The answers that Idem gives itself: problem documents, or configured texts.
 */


#include "response.h"
#include "../../src/http/accept.h"
#include "../../src/http/page.h"


static ngx_int_t ngx_http_idempotency_keep_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem);
static ngx_int_t ngx_http_idempotency_document(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_answer *plan,
    ngx_chain_t **out);
static ngx_int_t ngx_http_idempotency_render(ngx_http_request_t *r,
    const struct idem_problem *problem, ngx_str_t *body);
static ngx_int_t ngx_http_idempotency_problem_headers(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_answer *plan,
    struct idem_bytes docs_url);
static ngx_int_t ngx_http_idempotency_challenge(ngx_http_request_t *r,
    enum idem_result result);
static void ngx_http_idempotency_docs_url(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *url);
static ngx_http_idempotency_answer_t ngx_http_idempotency_configured_answer(
    ngx_http_idempotency_loc_conf_t *conf, enum idem_problem_code code);


/* Fills r->headers_out; the body is in *out. */

ngx_int_t
ngx_http_idempotency_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem,
    ngx_chain_t **out)
{
    enum idem_http_contact   contact;
    struct idem_http_answer  plan;

    if (ctx->ask && ctx->exec == NULL) {
        contact = IDEM_HTTP_ASKED;

    } else {
        /* a derived key would not guard the outer guard's next execution */
        contact = (ctx->exec || ctx->outer) ? IDEM_HTTP_SENT : IDEM_HTTP_UNSENT;
    }

    plan = idem_http_plan_answer(&ctx->conf->rules, problem->code, contact);

    if (ngx_http_idempotency_tell_outcome(r, ctx, plan.outcome) != NGX_OK
        || ngx_http_idempotency_keep_problem(r, ctx, problem) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_rpc(r) != IDEM_RPC_GRPC) {
        return ngx_http_idempotency_document(r, ctx, &plan, out);
    }

    *out = ngx_http_idempotency_chain(r, NULL, 0);

    return *out ? ngx_http_idempotency_grpc_problem(r, problem) : NGX_ERROR;
}


/* Completes the problem as ctx->problem, for variables that outlive the call. */

static ngx_int_t
ngx_http_idempotency_keep_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem)
{
    size_t                len;
    struct idem_problem  *kept;

    len = problem->detail.len;

    kept = ngx_palloc(r->pool, sizeof(struct idem_problem) + len
                               + problem->original_location.len);
    if (kept == NULL) {
        return NGX_ERROR;
    }

    *kept = *problem;

    if (kept->status == 0
        || ngx_http_idempotency_configured_answer(ctx->conf, kept->code).status)
    {
        kept->status = ngx_http_idempotency_problem_status(ctx->conf,
                                                           kept->code);
    }

    /* without an id, only the status tells a client that its call has failed */

    if (ctx->conf->jsonrpc && ctx->call_id.len == 0
        && kept->status < NGX_HTTP_BAD_REQUEST)
    {
        kept->status = problem->status ? problem->status
                                       : idem_problem_status(kept->code);
    }

    if (len) {
        kept->detail.data = memcpy(kept + 1, problem->detail.data, len);
    }

    if (problem->original_location.len) {
        kept->original_location.data = memcpy((u_char *) (kept + 1) + len,
                                              problem->original_location.data,
                                              problem->original_location.len);
    }

    ctx->problem = kept;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_document(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_answer *plan,
    ngx_chain_t **out)
{
    char                           *type;
    ngx_int_t                       rc;
    ngx_str_t                       docs_url, body;
    enum idem_rpc                   rpc;
    struct idem_problem             full;
    ngx_http_idempotency_answer_t   answer;

    full = *ctx->problem;
    rpc = ngx_http_idempotency_rpc(r);
    answer = ngx_http_idempotency_find_answer(ctx->conf, full.code);

    ngx_http_idempotency_docs_url(r, ctx->conf, &docs_url);

    full.docs_url = ngx_http_idempotency_bytes(&docs_url);

    if (answer.text) {
        type = (char *) answer.type.data;
        rc = ngx_http_idempotency_fill(r, answer.text, &body);

    } else if (rpc != IDEM_RPC_NONE) {
        full.status = idem_rpc_has_end_frame(rpc) ? NGX_HTTP_OK : full.status;

        type = ngx_http_idempotency_rpc_problem(r, rpc, &full, &body);
        rc = type ? NGX_OK : NGX_ERROR;

    } else if (ngx_http_idempotency_add_field(r, "Content-Language", "en")
               != NGX_OK)
    {
        return NGX_ERROR;

    } else if (idem_http_wants_page(
             ngx_http_idempotency_list_fields(r->pool, &r->headers_in.headers)))
    {
        type = IDEM_PAGE_MEDIA_TYPE;

        body.data = ngx_pnalloc(r->pool, IDEM_PAGE_SIZE);
        if (body.data == NULL) {
            return NGX_ERROR;
        }

        body.len = idem_http_write_page(full.code, (char *) body.data);
        rc = NGX_OK;

    } else {
        type = IDEM_PROBLEM_MEDIA_TYPE;
        rc = ngx_http_idempotency_render(r, &full, &body);
    }

    if (rc != NGX_OK) {
        return NGX_ERROR;
    }

    ngx_http_idempotency_set_content(r, full.status, type, body.len);

    /* a configured 200 must not become 304 or 412 */

    r->disable_not_modified = 1;

    if (full.status == 422) {

        /* nginx has no words for it; RFC 9110, section 15.5.21 */

        ngx_str_set(&r->headers_out.status_line, "422 Unprocessable Content");
    }

    if (ngx_http_idempotency_problem_headers(r, ctx, plan, full.docs_url)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    *out = ngx_http_idempotency_chain(r, body.data, body.len);

    return *out ? NGX_OK : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_render(ngx_http_request_t *r,
    const struct idem_problem *problem, ngx_str_t *body)
{
    char  *json;

    if (idem_problem_render(problem, &json, &body->len) != IDEM_OK) {
        return NGX_ERROR;
    }

    body->data = (u_char *) json;
    body->data = ngx_pstrdup(r->pool, body);

    ngx_free(json);

    return body->data ? NGX_OK : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_problem_headers(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_answer *plan,
    struct idem_bytes docs_url)
{
    char               *buf;
    size_t              i, n;
    struct idem_field   fields[IDEM_HTTP_ANSWER_FIELDS_MAX];

    buf = ngx_pnalloc(r->pool, IDEM_HTTP_ANSWER_BUF_LEN + docs_url.len);
    if (buf == NULL) {
        return NGX_ERROR;
    }

    n = idem_http_list_answer_fields(&ctx->conf->rules, plan, docs_url, buf,
                                     fields);

    for (i = 0; i < n; i++) {

        if (ngx_http_idempotency_push(r, &r->headers_out.headers, fields[i])
            == NULL)
        {
            return NGX_ERROR;
        }
    }

    return (ctx->problem->code == IDEM_PROBLEM_TOKEN_INVALID)
           ? ngx_http_idempotency_challenge(r, ctx->result) : NGX_OK;
}


/* RFC 6750, section 3.1: a request without a token gets no error code. */

static ngx_int_t
ngx_http_idempotency_challenge(ngx_http_request_t *r,
    enum idem_result result)
{
    char               *value;
    struct idem_field   field;

    value = (result == IDEM_RESULT_MISSING)
            ? "Bearer" : "Bearer error=\"invalid_token\"";

    field = ngx_http_idempotency_field("WWW-Authenticate", value,
                                       ngx_strlen(value));

    r->headers_out.www_authenticate =
                   ngx_http_idempotency_push(r, &r->headers_out.headers, field);

    return r->headers_out.www_authenticate ? NGX_OK : NGX_ERROR;
}


/* The URL where a client can read about the answer it gets; may be empty. */

static void
ngx_http_idempotency_docs_url(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *url)
{
    size_t                             longest;
    ngx_uint_t                         i;
    ngx_http_core_srv_conf_t          *server;
    ngx_http_idempotency_policy_t    **policy;
    ngx_http_idempotency_main_conf_t  *mcf;

    *url = conf->docs_url;

    if (url->len) {
        return;
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    server = ngx_http_get_module_srv_conf(r, ngx_http_core_module);

    policy = mcf->policies.elts;
    longest = 0;

    for (i = 0; i < mcf->policies.nelts; i++) {

        if (policy[i]->server == server
            && policy[i]->prefix.len > longest
            && policy[i]->prefix.len <= r->uri.len
            && ngx_strncmp(policy[i]->prefix.data, r->uri.data,
                           policy[i]->prefix.len)
               == 0)
        {
            longest = policy[i]->prefix.len;
            *url = policy[i]->url;
        }
    }
}


/* The line for the code, completed by the line for "default". */

static ngx_http_idempotency_answer_t
ngx_http_idempotency_configured_answer(ngx_http_idempotency_loc_conf_t *conf,
    enum idem_problem_code code)
{
    ngx_http_idempotency_answer_t   answer = { 0 };
    ngx_http_idempotency_answer_t  *fallback;

    if (conf->answers[code]) {
        answer = *conf->answers[code];

    } else if (code == IDEM_PROBLEM_CALLER_CHANGED
               && conf->answers[IDEM_PROBLEM_OUTCOME_UNKNOWN])
    {
        /* the default answer may say that nothing was executed */

        answer = *conf->answers[IDEM_PROBLEM_OUTCOME_UNKNOWN];
    }

    fallback = conf->answers[NGX_HTTP_IDEMPOTENCY_DEFAULT_ANSWER];

    if (fallback && !answer.off) {
        answer.status = answer.status ? answer.status : fallback->status;
        answer.headers = answer.headers ? answer.headers : fallback->headers;

        if (answer.text == NULL) {
            answer.type = fallback->type;
            answer.text = fallback->text;
        }
    }

    return answer;
}


/* The same, always with a status. */

ngx_http_idempotency_answer_t
ngx_http_idempotency_find_answer(ngx_http_idempotency_loc_conf_t *conf,
    enum idem_problem_code code)
{
    ngx_http_idempotency_answer_t  answer;

    answer = ngx_http_idempotency_configured_answer(conf, code);

    if (answer.status == 0) {
        answer.status = idem_http_plan_answer(&conf->rules, code,
                                              IDEM_HTTP_UNSENT).status;
    }

    return answer;
}


ngx_uint_t
ngx_http_idempotency_problem_status(ngx_http_idempotency_loc_conf_t *conf,
    enum idem_problem_code code)
{
    return ngx_http_idempotency_find_answer(conf, code).status;
}
