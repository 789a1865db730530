
/*
 * "idempotency_jsonrpc": decides which JSON-RPC messages are guarded, and keeps
 * the JSON-RPC id that the answer must carry.  See response/jsonrpc.c for the
 * replay.
 */


#include "request.h"
#include "../../src/base/bytes.h"
#include "../../src/formats/jsonrpc.h"
#include "../../src/base/utf8.h"


static ngx_int_t ngx_http_idempotency_keep_text(ngx_http_request_t *r,
    struct idem_bytes bytes, ngx_str_t *text);
static ngx_str_t ngx_http_idempotency_choose_coding(ngx_http_request_t *r);


/*
 * Returns NGX_OK if the message needs a key, NGX_DECLINED with the reason in
 * *found, or NGX_ERROR.  A body that Idem cannot parse needs a key too, because
 * the backend might parse it.  In that case found->detail says what is wrong
 * with the body.
 */

ngx_int_t
ngx_http_idempotency_read_call(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found)
{
    int                        status;
    ngx_uint_t                 i;
    ngx_array_t               *methods;
    struct idem_jsonrpc_call   call;

    if (ngx_http_idempotency_body_unpack(r, ctx) != NGX_OK
        || ngx_http_idempotency_body_text(r, ctx) != NGX_OK)
    {
        return NGX_ERROR;
    }

    methods = ctx->conf->jsonrpc;

    status = ngx_http_idempotency_body_too_long(r)
             ? IDEM_E_INVALID
             : idem_jsonrpc_read(ngx_http_idempotency_bytes(&ctx->text),
                                 methods->elts, methods->nelts, &call);

    if (status == IDEM_E_INVALID) {
        found->detail = ctx->packed ? ctx->packed
                        : "The request body is not read as JSON-RPC, because "
                          "it is not JSON, or is larger than 1 MB.";
        return NGX_OK;
    }

    if (status != IDEM_OK) {
        return NGX_ERROR;
    }

    ctx->other_message = (call.kind == IDEM_JSONRPC_OTHER);
    ctx->has_call = (ctx->conf->body.mode == IDEM_BODY_JSON
                     && idem_fingerprint_make((struct idem_bytes) { "", 0 },
                                              ctx->body, &ctx->call)
                        == IDEM_OK);

    switch (call.kind) {

    case IDEM_JSONRPC_OTHER:

        /*
         * mark the request as keyless, so that a later location with other
         * JSON-RPC methods or another key setting can still guard it
         */

        ctx->keyless = 1;

        return ngx_http_idempotency_bypass(found);

    case IDEM_JSONRPC_BATCH:
        return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_INVALID,
                   "A key cannot guard a call within a batch. Send each call "
                   "in a request of its own.");

    default:
        ctx->round = call.round;

        /*
         * mix in the round's state, so that the next round of an MCP call does
         * not look like a duplicate in the log
         */

        for (i = 0; i < IDEM_FINGERPRINT_LEN; i++) {
            ctx->call.b[i] ^= call.round.state[i];
        }

        if (ngx_http_idempotency_keep_text(r, call.id, &ctx->call_id) != NGX_OK)
        {
            return NGX_ERROR;
        }

        return ngx_http_idempotency_keep_text(r, call.progress_token,
                                              &ctx->progress_token);
    }
}


/*
 * Copies bytes out of the body, which is freed before the answer is made.
 * Invalid UTF-8 is repaired in the copy, because the answer must be valid
 * UTF-8.
 */

static ngx_int_t
ngx_http_idempotency_keep_text(ngx_http_request_t *r, struct idem_bytes bytes,
    ngx_str_t *text)
{
    if (ngx_http_idempotency_format(r->pool, text, bytes.len, "%*s", bytes.len,
                                    bytes.data)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    idem_utf8_repair(text->data, text->len);

    return NGX_OK;
}


/* $idempotency_jsonrpc_id */

ngx_int_t
ngx_http_idempotency_call_id(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    *value = ctx->call_id;

    if (value->len == 0) {
        ngx_str_set(value, "null");
    }

    return NGX_OK;
}


/* Offers the backend only a coding that both Idem and the client can unpack. */

void
ngx_http_idempotency_limit_codings(ngx_http_request_t *r)
{
    ngx_str_t         coding;
    ngx_table_elt_t  *h;

    coding = ngx_http_idempotency_choose_coding(r);

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_key_is(h->key, "Accept-Encoding")) {
            h->value = coding;
        }
    }
}


/*
 * Returns "gzip" if the client accepts it, and otherwise "identity".  If
 * allocation fails, returns "identity", which is always safe.
 */

static ngx_str_t
ngx_http_idempotency_choose_coding(ngx_http_request_t *r)
{
    struct idem_fields  fields;

    fields = ngx_http_idempotency_list_fields(r->pool, &r->headers_in.headers);

    /*
     * "x-gzip" is an alias of "gzip".  Do not test it if "*" is accepted:
     * "gzip;q=0, *" refuses gzip, but its "*" would match "x-gzip".
     */

    if (idem_http_request_accepts(fields, idem_bytes_of("gzip"))
        || (idem_http_request_accepts(fields, idem_bytes_of("x-gzip"))
            && !idem_http_request_accepts(fields, idem_bytes_of("*"))))
    {
        return (ngx_str_t) ngx_string("gzip");
    }

    /* not "deflate": some servers send it in a raw form that Idem cannot read */

    return (ngx_str_t) ngx_string("identity");
}
