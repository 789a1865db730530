
/*
 * The log variables that show a request's host, and what kind of request it is.
 */


#include "log.h"
#include "../../src/http/key_header.h"


ngx_int_t
ngx_http_idempotency_logged_host(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    struct idem_http_host  host;

    if (ngx_http_idempotency_client_host(r, &host) != NGX_OK) {
        return NGX_ERROR;
    }

    value->data = (u_char *) host.name.data;
    value->len = host.name.len;

    return NGX_OK;
}


/*
 * For a request without a key, logs the name of a header that may hold a key.
 */

ngx_int_t
ngx_http_idempotency_logged_key_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    const char         *contract;
    ngx_table_elt_t    *h;
    struct idem_bytes   name;

    if (ctx == NULL || ctx->key.len || ctx->other_message) {
        return NGX_OK;
    }

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        name = ngx_http_idempotency_bytes(&h->key);
        contract = idem_header_contract(name);

        if (contract || idem_header_key_likeness(name) == IDEM_LIKE_KEY) {
            value->data = h->lowcase_key;
            value->len = h->key.len;
        }

        if (contract) {
            break;
        }
    }

    return NGX_OK;
}


/*
 * Lists the words by which "idem report" classifies a request:
 *
 *     read       the request only reads, as a GraphQL query does
 *     upload     the request is a part of an upload
 *     random     the key is random
 *     verified   the scope is verified
 *     namespace  the key has a namespace
 *     forwarded  the log's host comes from X-Forwarded-Host
 *     left       the client hung up during the execution
 *     unframed   the key's response was not kept, because it had no length
 *     submit=    see submit.c
 */

ngx_int_t
ngx_http_idempotency_logged_traits(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_str_t         host, submit;
    ngx_uint_t        reads, uploads, has_id, is_random;
    ngx_table_elt_t  *h;

    ngx_str_set(&submit, "");

    if (ngx_http_idempotency_logged_host(r, ctx, &host) != NGX_OK
        || ngx_http_idempotency_logged_submit(r, ctx, &submit) != NGX_OK)
    {
        return NGX_ERROR;
    }

    has_id = (ctx && ctx->has_id);
    reads = ngx_http_idempotency_body_only_reads(r);
    uploads = 0;

    is_random = has_id
             && (ctx->conf->settings.keys_are_random
                 || idem_http_is_random(ngx_http_idempotency_bytes(&ctx->key)));

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        reads |= ngx_http_idempotency_key_is(h->key, "X-HTTP-Method-Override")
                 && ngx_http_idempotency_key_is(h->value, "GET");

        uploads |= ngx_http_idempotency_key_is(h->key, "Tus-Resumable")
                   || ngx_http_idempotency_key_is(h->key, "Upload-Offset")
                   || ngx_http_idempotency_key_is(h->key, "Content-Range");
    }

    if (ngx_http_idempotency_format(r->pool, value,
               sizeof("read upload random verified namespace forwarded left ")
               + sizeof("unframed ") + submit.len,
               "%s%s%s%s%s%s%s%s%V",
               reads ? "read " : "",
               uploads ? "upload " : "",
               is_random ? "random " : "",
               has_id && ctx->trust == IDEM_TRUST_VERIFIED ? "verified " : "",
               has_id && ctx->conf->key_space ? "namespace " : "",
               host.data != r->headers_in.server.data ? "forwarded " : "",
               ctx && ctx->client_left ? "left " : "",
               ctx && ctx->met_unframed ? "unframed " : "", &submit)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    value->len -= (value->len > 0 && submit.len == 0);

    return NGX_OK;
}
