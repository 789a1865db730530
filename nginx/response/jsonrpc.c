
/*
 * Makes a recorded JSON-RPC response the answer to a retry, which has a new id.
 */


#include "response.h"
#include "../../src/engine/ascii.h"
#include "../../src/engine/gzip.h"
#include "../../src/engine/jsonrpc.h"


/* By how much unpacking, and then the new ids, may enlarge a body. */
#define NGX_HTTP_IDEMPOTENCY_GROWTH_MAX  (16 * 1024 * 1024)


static int ngx_http_idempotency_rewrite_body(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *response, ngx_uint_t stream,
    struct idem_jsonrpc_replay *replay);
static struct idem_bytes ngx_http_idempotency_recorded_field(
    struct idem_response *response, const char *name);
static ngx_int_t ngx_http_idempotency_drop_fields(ngx_http_request_t *r,
    struct idem_response *response, ngx_uint_t rewritten);


/*
 * NGX_OK: *response fits the request, or has lost its body and the log says
 * why.  NGX_DECLINED: it is a success without the call's result, for which a
 * client would wait in vain.  Or NGX_ERROR.
 */

ngx_int_t
ngx_http_idempotency_adapt_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    int                         status;
    char                        id[IDEM_ID_TEXT_LEN];
    ngx_str_t                   body;
    ngx_uint_t                  stream;
    struct idem_bytes           type;
    struct idem_jsonrpc_replay  replay;

    if (ctx->conf->jsonrpc == NULL || !response->body_kept) {
        return NGX_OK;
    }

    if (ctx->call_id.len == 0) {
        return ngx_http_idempotency_drop_fields(r, response, 0);
    }

    type = ngx_http_idempotency_recorded_field(response, "content-type");
    stream = idem_ascii_is_type(type, "text/event-stream");

    status = ngx_http_idempotency_rewrite_body(ctx, response, stream, &replay);

    if (status == IDEM_E_NOMEM) {
        return NGX_ERROR;
    }

    if (status != IDEM_OK) {
        idem_id_text(&ctx->id, id);

        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the record of key %s cannot be given the "
                      "id of its retry: %s", id,
                      (status == IDEM_E_FULL) ? "it would exceed 16 MB"
                                              : "it cannot be unpacked");

        response->body_kept = 0;

        return NGX_OK;
    }

    if (!replay.answers) {
        ngx_free(replay.text);

        return (response->status / 100 == 2
                && (stream || response->body.len == 0
                    || response->status == NGX_HTTP_ACCEPTED))
               ? NGX_DECLINED
               : ngx_http_idempotency_drop_fields(r, response, 0);
    }

    body.data = (u_char *) replay.text;
    body.len = replay.len;
    body.data = ngx_pstrdup(r->pool, &body);

    ngx_free(replay.text);

    if (body.data == NULL) {
        return NGX_ERROR;
    }

    response->body = ngx_http_idempotency_bytes(&body);

    return ngx_http_idempotency_drop_fields(r, response, 1);
}


/* As idem_jsonrpc_replay(), or IDEM_E_INVALID if it cannot be unpacked. */

static int
ngx_http_idempotency_rewrite_body(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *response, ngx_uint_t stream,
    struct idem_jsonrpc_replay *replay)
{
    int                        status;
    char                      *unpacked;
    struct idem_bytes          body, coding;
    struct idem_jsonrpc_call   call;

    body = response->body;
    coding = ngx_http_idempotency_recorded_field(response, "content-encoding");
    unpacked = NULL;

    if (body.len && coding.len && !idem_ascii_is(coding, "identity")) {

        status = idem_gunzip(body, NGX_HTTP_IDEMPOTENCY_GROWTH_MAX, &unpacked,
                             &body.len);
        if (status != IDEM_OK) {
            return status;
        }

        body.data = unpacked;
    }

    call.kind = IDEM_JSONRPC_CALL;
    call.id = ngx_http_idempotency_bytes(&ctx->call_id);
    call.progress_token = ngx_http_idempotency_bytes(&ctx->progress_token);

    status = idem_jsonrpc_replay(&call, body, stream,
                                 body.len + NGX_HTTP_IDEMPOTENCY_GROWTH_MAX,
                                 replay);

    ngx_free(unpacked);

    return status;
}


/* name is in lower case. */

static struct idem_bytes
ngx_http_idempotency_recorded_field(struct idem_response *response,
    const char *name)
{
    struct idem_bytes  run;
    struct idem_field  field;

    for (run = response->field_run; idem_response_next(&run, &field); ) {
        if (idem_ascii_is(field.name, name)) {
            return field.value;
        }
    }

    return (struct idem_bytes) { NULL, 0 };
}


/*
 * An MCP client adopts the session of any response, and the recorded one may
 * have ended.  The other fields describe the bytes that were recorded.
 */

static ngx_int_t
ngx_http_idempotency_drop_fields(ngx_http_request_t *r,
    struct idem_response *response, ngx_uint_t rewritten)
{
    u_char             *kept, *p;
    ngx_str_t           name;
    struct idem_bytes   run, from;
    struct idem_field   field;

    static ngx_str_t    names[] = {
        ngx_string("Content-Encoding"),
        ngx_string("Content-Digest"),
        ngx_string("Content-MD5"),
        ngx_string("Digest"),
        ngx_string("ETag"),
        ngx_string("Repr-Digest")
    };

    static ngx_array_t  of_body = ngx_http_idempotency_array(names);

    run = response->field_run;

    kept = ngx_pnalloc(r->pool, run.len);
    if (kept == NULL) {
        return NGX_ERROR;
    }

    p = kept;

    for (from = run; idem_response_next(&run, &field); from = run) {
        name.data = (u_char *) field.name.data;
        name.len = field.name.len;

        if (!ngx_http_idempotency_key_is(name, "Mcp-Session-Id")
            && !(rewritten && ngx_http_idempotency_is_among(&name, &of_body)))
        {
            p = ngx_cpymem(p, from.data, from.len - run.len);
        }
    }

    response->field_run.data = kept;
    response->field_run.len = p - kept;

    return NGX_OK;
}
