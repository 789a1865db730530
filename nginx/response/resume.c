
/*
 * Adapts the body of a replay to its client.  Skips the events up to the
 * client's Last-Event-ID, and unpacks a body for that, or if the client does
 * not accept its coding.
 */


#include "response.h"
#include "../../src/base/bytes.h"
#include "../../src/formats/gzip.h"


static struct idem_bytes ngx_http_idempotency_last_event(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
static ngx_int_t ngx_http_idempotency_unpack(ngx_http_request_t *r,
    struct idem_bytes *body);


ngx_int_t
ngx_http_idempotency_adapt_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    size_t             skip;
    ngx_uint_t         plain;
    struct idem_bytes  coding, id;

    if (response->body.len == 0) {
        return NGX_OK;
    }

    id = ngx_http_idempotency_last_event(r, ctx, response);
    coding = ngx_http_idempotency_recorded_field(response, "content-encoding");
    plain = (idem_content_coding(coding) == IDEM_CODING_PLAIN);

    if (!plain
        && !idem_http_unpacks_replay(ctx->fields, response, coding, id.len > 0))
    {
        return NGX_OK;
    }

    if (!plain && ngx_http_idempotency_unpack(r, &response->body) != NGX_OK) {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: %s, because the body is not valid gzip, or "
                      "unpacks to more than 32 MB; let the backend send it "
                      "uncompressed",
                      id.len ? "a stream is replayed from its start"
                             : "a replay keeps a Content-Encoding that its "
                               "client does not accept");
        return NGX_OK;
    }

    skip = id.len ? idem_http_skip_events(response->body, id) : 0;

    if (plain && skip == 0) {
        return NGX_OK;
    }

    (void) idem_bytes_take(&response->body, skip);

    return ngx_http_idempotency_drop_fields(r, response, 1);
}


/*
 * Returns the client's Last-Event-ID if the record is an event stream.  Ignores
 * that field if another Idem is in front of this one, because that Idem would
 * record a partial stream.  Also ignores it for a JSON-RPC call, whose client
 * needs the call's result.
 */

static struct idem_bytes
ngx_http_idempotency_last_event(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    ngx_table_elt_t  *h;

    if (!ctx->relayed && !ctx->conf->jsonrpc
        && ngx_http_idempotency_is_event_record(response))
    {
        ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
            if (ngx_http_idempotency_key_is(h->key, "Last-Event-ID")) {
                return ngx_http_idempotency_bytes(&h->value);
            }
        }
    }

    return (struct idem_bytes) { NULL, 0 };
}


/* Replaces *body by its unpacked form, unless that fails. */

static ngx_int_t
ngx_http_idempotency_unpack(ngx_http_request_t *r, struct idem_bytes *body)
{
    char                *text;
    size_t               len;
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(r->pool, 0);

    if (cln == NULL
        || idem_gunzip(*body, IDEM_HTTP_DECODED_MAX, &text, &len) != IDEM_OK)
    {
        return NGX_ERROR;
    }

    cln->handler = free;
    cln->data = text;

    *body = (struct idem_bytes) { text, len };

    return NGX_OK;
}
