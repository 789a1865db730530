
/*
 * "ask=": after a doubt, or a response that was not kept, the backend is asked
 * what became of the key.
 */


#include "request.h"


static ngx_uint_t ngx_http_idempotency_ask_left_out(
    ngx_http_idempotency_ctx_t *ctx, ngx_table_elt_t *h);


/* Once for a request. */

ngx_uint_t
ngx_http_idempotency_may_ask(ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->conf->in_doubt == IDEM_HTTP_DOUBT_ASK
           && !ctx->conf->observe && !ctx->refused && ctx->ask == NULL
           && !idem_http_is_click(ctx->submit);
}


/* Returns as ngx_http_idempotency_send_question(). */

ngx_int_t
ngx_http_idempotency_ask(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    size_t               len;
    ngx_str_t            key, attempt, line;
    ngx_uint_t           keyed;
    ngx_table_elt_t     *h;
    ngx_http_request_t  *sr;

    static ngx_http_idempotency_question_t  question = {
        .omits = ngx_http_idempotency_ask_left_out,
        .judge = ngx_http_idempotency_ask_judge
    };

    if (ngx_http_idempotency_send_question(ctx, &question, &ctx->conf->ask)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    sr = ctx->ask->request;
    keyed = 0;

    ngx_http_idempotency_each_field(h, &sr->headers_in.headers) {
        keyed |= ngx_http_idempotency_key_is(h->key, "Idempotency-Key");
    }

    if (!keyed
        && (ngx_http_idempotency_client_key(ctx, &key) != NGX_OK
            || ngx_http_idempotency_ask_field(sr, "Idempotency-Key",
                                              &key) != NGX_OK))
    {
        return NGX_ERROR;
    }

    len = ctx->method.len + 1 + r->unparsed_uri.len;

    if (ngx_http_idempotency_format(r->pool, &line, len, "%V %V",
                                    &ctx->method, &r->unparsed_uri)
        != NGX_OK
        || ngx_http_idempotency_format(r->pool, &attempt, NGX_INT32_LEN, "%uD",
                                       idem_guard_found(ctx->guard)->attempt)
           != NGX_OK
        || ngx_http_idempotency_ask_field(sr, "Idempotency-Attempt", &attempt)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_ask_field(sr, "Idempotency-Ask", &line);
}


static ngx_uint_t
ngx_http_idempotency_ask_left_out(ngx_http_idempotency_ctx_t *ctx,
    ngx_table_elt_t *h)
{
    static ngx_str_t  key = ngx_string("idempotency_key");

    /* a field of that name that is not the key tells of something else */

    return ngx_http_idempotency_key_is(h->key, "Idempotency-Key")
           && !ngx_http_idempotency_is_among(&key, &ctx->conf->key->headers);
}
