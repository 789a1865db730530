
/*
 * Adapts the body of a replay to its client.  Skips the events up to the
 * client's Last-Event-ID, and unpacks a body whose coding the client does not
 * accept.
 */


#include "response.h"
#include "../../src/base/ascii.h"
#include "../../src/formats/gzip.h"


static ngx_int_t ngx_http_idempotency_unpack(ngx_http_request_t *r, size_t max,
    struct idem_bytes *body);


ngx_int_t
ngx_http_idempotency_skip_events(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    size_t              skip;
    ngx_table_elt_t    *h;
    struct idem_bytes   body, coding, id = { NULL, 0 };

    /*
     * Ignore Last-Event-ID if another Idem is in front of this one, because
     * that Idem would record a partial stream.  Also ignore the field for a
     * JSON-RPC call, whose client needs the call's result.
     */

    if (ctx->relayed || ctx->conf->jsonrpc
        || !ngx_http_idempotency_is_event_record(response))
    {
        return NGX_OK;
    }

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        if (ngx_http_idempotency_key_is(h->key, "Last-Event-ID")) {
            id = ngx_http_idempotency_bytes(&h->value);
        }
    }

    if (id.len == 0) {
        return NGX_OK;
    }

    body = response->body;
    coding = ngx_http_idempotency_recorded_field(response, "content-encoding");

    if (coding.len && !idem_ascii_is(coding, "identity")
        && ngx_http_idempotency_unpack(r, ctx->conf->settings.max_response,
                                       &body)
           != NGX_OK)
    {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: a stream is replayed from its start, "
                      "because its record is not valid gzip, or unpacks to "
                      "more than \"idempotency_max_response\"; let the backend "
                      "send it uncompressed");
        return NGX_OK;
    }

    skip = idem_http_skip_events(body, id);

    if (skip == 0) {
        return NGX_OK;
    }

    response->body.data = (u_char *) body.data + skip;
    response->body.len = body.len - skip;

    return ngx_http_idempotency_drop_fields(r, response, 1);
}


ngx_int_t
ngx_http_idempotency_decode_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    struct idem_bytes  coding;

    if (response->body.len == 0) {
        return NGX_OK;
    }

    coding = ngx_http_idempotency_recorded_field(response, "content-encoding");

    if (idem_http_accepts_coding(ngx_http_idempotency_bytes(&ctx->codings),
                                 coding))
    {
        return NGX_OK;
    }

    if (ngx_http_idempotency_unpack(r, IDEM_HTTP_DECODED_MAX, &response->body)
        != NGX_OK)
    {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: a replay keeps a Content-Encoding that its "
                      "client does not accept, because the body is not valid "
                      "gzip, or unpacks to more than 32 MB; let the backend "
                      "send it uncompressed");
        return NGX_OK;
    }

    return ngx_http_idempotency_drop_fields(r, response, 1);
}


/* Replaces *body by its unpacked form, unless that fails. */

static ngx_int_t
ngx_http_idempotency_unpack(ngx_http_request_t *r, size_t max,
    struct idem_bytes *body)
{
    char                *text;
    size_t               len;
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(r->pool, 0);

    if (cln == NULL || idem_gunzip(*body, max, &text, &len) != IDEM_OK) {
        return NGX_ERROR;
    }

    cln->handler = free;
    cln->data = text;

    *body = (struct idem_bytes) { text, len };

    return NGX_OK;
}
