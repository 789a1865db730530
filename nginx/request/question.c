
/*
 * Sends a "question" to the backend: a GET subrequest with the client's header
 * fields, but without a body. response/asked.c receives the response.
 * Meanwhile the main request waits, and holds no claim in the store.
 */


#include "request.h"


static ngx_int_t ngx_http_idempotency_ask_prepare(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_request_t *sr);
static ngx_int_t ngx_http_idempotency_copy_fields(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_question_t *question);
static ngx_int_t ngx_http_idempotency_ask_variables(ngx_http_request_t *r,
    ngx_http_request_t *sr);
static ngx_int_t ngx_http_idempotency_ask_done(ngx_http_request_t *r,
    void *data, ngx_int_t rc);


/*
 * The header fields that a question to the backend leaves out.  They describe
 * the body of the client's request, or apply only to that request.
 */

static ngx_str_t  ngx_http_idempotency_ask_omitted[] = {
    ngx_string("Content-Length"),
    ngx_string("Content-Type"),
    ngx_string("Content-Encoding"),
    ngx_string("Transfer-Encoding"),
    ngx_string("Trailer"),
    ngx_string("Expect"),
    ngx_string("Upgrade"),
    ngx_string("Range"),
    ngx_string("If-Range"),
    ngx_string("If-Match"),
    ngx_string("If-None-Match"),
    ngx_string("If-Modified-Since"),
    ngx_string("If-Unmodified-Since"),
    ngx_string("Idempotency-Attempt"),
    ngx_string("Idempotency-Execution"),
    ngx_string("Idempotency-Ask")
};


/*
 * Starts a subrequest to the target.  After NGX_OK, nginx calls the main
 * request's write handler when the answer has been judged.  After NGX_ERROR,
 * the caller must end the request, so that a half-prepared subrequest is not
 * sent.
 */

ngx_int_t
ngx_http_idempotency_send_question(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_question_t *question,
    ngx_http_idempotency_target_t *target)
{
    ngx_http_request_t  *r, *sr;

    r = ctx->request;

    question->done.handler = ngx_http_idempotency_ask_done;
    question->done.data = question;

    if (ngx_http_subrequest(r, &target->path, &target->args, &sr,
                            &question->done, NGX_HTTP_SUBREQUEST_WAITED)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    /*
     * we can still prepare the subrequest, because nginx runs it only after we
     * return
     */

    ctx->ask = ngx_http_idempotency_create_exec(sr, ctx);
    if (ctx->ask == NULL) {
        return NGX_ERROR;
    }

    ctx->ask->delivery = NGX_HTTP_IDEMPOTENCY_DISCARD;

    ngx_http_idempotency_disable_slices(r);

    /*
     * Give the subrequest its own $request_uri, which FastCGI programs and many
     * "proxy_pass" directives use.  nginx would keep the client's URI, so the
     * backend would get a GET for the wrong resource.
     */

    sr->unparsed_uri = target->uri;

    return (ngx_http_idempotency_ask_prepare(r, ctx, sr) == NGX_OK)
           ? ngx_http_idempotency_copy_fields(ctx, question) : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_ask_prepare(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_request_t *sr)
{
    /*
     * give the subrequest an empty body, so that nginx neither reads nor sends
     * the client's
     */

    sr->request_body = ngx_pcalloc(r->pool, sizeof(ngx_http_request_body_t));
    if (sr->request_body == NULL) {
        return NGX_ERROR;
    }

    sr->headers_in.content_length_n = -1;
    sr->headers_in.chunked = 0;
    sr->headers_in.content_length = NULL;
    sr->headers_in.content_type = NULL;
    sr->headers_in.transfer_encoding = NULL;
    sr->headers_in.expect = NULL;
    sr->headers_in.upgrade = NULL;
    sr->headers_in.range = NULL;
    sr->headers_in.if_range = NULL;
    sr->headers_in.if_match = NULL;
    sr->headers_in.if_none_match = NULL;
    sr->headers_in.if_modified_since = NULL;
    sr->headers_in.if_unmodified_since = NULL;

    sr->main_filter_need_in_memory = 1;

    /*
     * FastCGI and similar modules send $request_method, which comes from the
     * main request, so change that request's method for now
     */

    ctx->ask->original.method = r->method;
    ctx->ask->original.method_name = r->method_name;

    r->method = sr->method;
    r->method_name = sr->method_name;

    return ngx_http_idempotency_ask_variables(r, sr);
}


void
ngx_http_idempotency_ask_restore(ngx_http_idempotency_exec_t *ask)
{
    if (ask && ask->original.method) {
        ask->request->main->method = ask->original.method;
        ask->request->main->method_name = ask->original.method_name;
        ask->original.method = 0;
    }
}


/*
 * Gives the subrequest its own list of header fields, and leaves the main
 * request's list unchanged.
 */

static ngx_int_t
ngx_http_idempotency_copy_fields(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_question_t *question)
{
    ngx_list_t       *list;
    ngx_table_elt_t  *h, *copy;

    static ngx_array_t  omitted =
                   ngx_http_idempotency_array(ngx_http_idempotency_ask_omitted);

    list = &ctx->ask->request->headers_in.headers;

    if (ngx_list_init(list, ctx->request->pool, 20, sizeof(ngx_table_elt_t))
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    ngx_http_idempotency_each_field(h, &ctx->request->headers_in.headers) {

        if (ngx_http_idempotency_is_among(&h->key, &omitted)
            || question->omits(ctx, h))
        {
            continue;
        }

        copy = ngx_list_push(list);
        if (copy == NULL) {
            return NGX_ERROR;
        }

        *copy = *h;
    }

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_ask_field(ngx_http_request_t *sr, char *name,
    ngx_str_t *value)
{
    ngx_table_elt_t  *h;

    h = ngx_http_idempotency_push(sr, &sr->headers_in.headers,
                     ngx_http_idempotency_field(name, value->data, value->len));
    if (h == NULL) {
        return NGX_ERROR;
    }

    h->hash = ngx_hash_key(h->lowcase_key, h->key.len);

    return NGX_OK;
}


/*
 * Gives the subrequest its own copy of the variables, which nginx would share
 * with the main request.  The subrequest has different values for the URI, the
 * body's length and the like, and they must not leak into a later execution.
 */

static ngx_int_t
ngx_http_idempotency_ask_variables(ngx_http_request_t *r,
    ngx_http_request_t *sr)
{
    size_t                      size;
    ngx_uint_t                  i, j;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    static ngx_str_t  other[] = {
        ngx_string("content_"),
        ngx_string("request_body"),
        ngx_string("request_length"),
        ngx_string("request_uri"),
        ngx_string("http_content_"),
        ngx_string("http_transfer_encoding"),
        ngx_string("http_trailer"),
        ngx_string("http_expect"),
        ngx_string("http_upgrade"),
        ngx_string("http_range"),
        ngx_string("http_if_"),
        ngx_string("http_idempotency_"),
        ngx_null_string
    };

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);

    size = cmcf->variables.nelts * sizeof(ngx_http_variable_value_t);

    sr->variables = ngx_palloc(r->pool, size);
    if (sr->variables == NULL) {
        return NGX_ERROR;
    }

    /*
     * Match the server name before copying the variables.  Matching sets the
     * named captures, but the subrequest must get the main request's values,
     * which may have changed.
     */

    if (ngx_http_idempotency_match_server_name(sr) != NGX_OK) {
        return NGX_ERROR;
    }

    ngx_memcpy(sr->variables, r->variables, size);

    v = cmcf->variables.elts;

    for (i = 0; i < cmcf->variables.nelts; i++) {

        for (j = 0; other[j].len; j++) {

            if (v[i].name.len >= other[j].len
                && ngx_strncmp(v[i].name.data, other[j].data, other[j].len)
                   == 0)
            {
                sr->variables[i].valid = 0;
                sr->variables[i].not_found = 0;
                break;
            }
        }
    }

    return NGX_OK;
}


/*
 * Gives a subrequest the captures of "server_name", as a client's request has
 * them.  It searches like nginx: regular expressions come last, in their order.
 */

ngx_int_t
ngx_http_idempotency_match_server_name(ngx_http_request_t *sr)
{
#if (NGX_PCRE)
    ngx_int_t                  rc;
    ngx_str_t                 *host;
    ngx_uint_t                 i;
    ngx_http_virtual_names_t  *names;

    host = &sr->headers_in.server;
    names = sr->main->http_connection->addr_conf->virtual_names;

    if (names == NULL || host->len == 0
        || ngx_hash_find_combined(&names->names,
                                  ngx_hash_key(host->data, host->len),
                                  host->data, host->len))
    {
        return NGX_OK;
    }

    for (i = 0; i < names->nregex; i++) {
        rc = ngx_http_regex_exec(sr, names->regex[i].regex, host);

        if (rc != NGX_DECLINED) {
            return rc;
        }
    }
#endif

    return NGX_OK;
}


/*
 * Runs when the question's subrequest ends.  An error status is judged like any
 * other answer, and is not sent to the client.
 */

static ngx_int_t
ngx_http_idempotency_ask_done(ngx_http_request_t *r, void *data, ngx_int_t rc)
{
    ngx_http_idempotency_question_t  *question = data;

    ngx_http_idempotency_exec_t  *ask;

    ask = ngx_http_idempotency_get_exec(r);

    if (rc == NGX_ERROR || rc == NGX_HTTP_CLIENT_CLOSED_REQUEST) {
        return rc;
    }

    /*
     * do not judge the answer while output is buffered, because nginx will then
     * call this handler again
     */

    if (ask->state < NGX_HTTP_IDEMPOTENCY_JUDGED && !r->buffered) {
        ngx_http_idempotency_ask_restore(ask);
        question->judge(ask);
    }

    return NGX_OK;
}
