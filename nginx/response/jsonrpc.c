
/*
 * Adapts a recorded JSON-RPC response to a retry, which has a new JSON-RPC id.
 * The adapted body may be far longer than the record, so it is produced piece
 * by piece as the client reads it.
 *
 * Besides the record, a replay needs up to the record's size again (or 1 MB, if
 * that is more), plus 150 kB.  For a moment, the replay needs eight times the
 * size of the unpacked body.
 */


#include "response.h"
#include "../../src/base/ascii.h"
#include "../../src/formats/jsonrpc.h"


/*
 * The limit, in bytes, on the size of a recorded body when it is decompressed.
 * Inserting the retry's JSON-RPC id may add as many bytes again.
 */
#define NGX_HTTP_IDEMPOTENCY_GROWTH_MAX  (16 * 1024 * 1024)

#define NGX_HTTP_IDEMPOTENCY_PIECE  32768


struct ngx_http_idempotency_rewrite_s {
    struct idem_jsonrpc_replay  *replay;
    /* reused for each piece of the body */
    u_char                      *piece;
};


static ngx_uint_t ngx_http_idempotency_promises_result(
    struct idem_response *response);
static int ngx_http_idempotency_start_rewrite(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *response, ngx_http_idempotency_rewrite_t **rewrite);
static enum idem_mcp_revision ngx_http_idempotency_mcp_revision(
    ngx_http_request_t *r);
static void ngx_http_idempotency_cleanup_rewrite(void *data);


/*
 * Adapts the recorded *response to this request.  Returns:
 *
 * NGX_OK: *response is ready, or its body was dropped and the reason logged.
 * NGX_DECLINED: the record is a 2xx without the call's result, so a client
 * would wait in vain.
 * NGX_ERROR: an internal failure.
 *
 * response->body may hold only the first piece of the body: see rewrite_left()
 * and next_piece().
 */

ngx_int_t
ngx_http_idempotency_adapt_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    int                              status;
    char                             id[IDEM_ID_TEXT_LEN];
    size_t                           len;
    ngx_http_idempotency_rewrite_t  *rewrite;

    if (ctx->conf->jsonrpc == NULL || !response->body_kept) {
        return NGX_OK;
    }

    if (ctx->call_id.len == 0) {
        return ngx_http_idempotency_drop_fields(r, response, 0);
    }

    status = ngx_http_idempotency_start_rewrite(ctx, response, &rewrite);

    if (status == IDEM_E_NOMEM) {
        return NGX_ERROR;
    }

    if (status != IDEM_OK) {
        idem_id_text(&ctx->id, id);

        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the recorded JSON-RPC response of key %s "
                      "cannot be given the id of its retry: %s", id,
                      (status == IDEM_E_FULL)
                      ? "it would exceed 16 MB, or about 350,000 messages"
                      : (status == IDEM_E_VERSION)
                      ? "its result needs a client of MCP 2026-07-28 or later"
                      : "it cannot be unpacked");

        response->body_kept = 0;

        return NGX_OK;
    }

    if (!idem_jsonrpc_replay_answers(rewrite->replay)) {
        return ngx_http_idempotency_promises_result(response)
               ? NGX_DECLINED
               : ngx_http_idempotency_drop_fields(r, response, 0);
    }

    len = ngx_min(idem_jsonrpc_replay_left(rewrite->replay),
                  NGX_HTTP_IDEMPOTENCY_PIECE);

    rewrite->piece = ngx_pnalloc(r->pool, len);

    if (rewrite->piece == NULL
        || idem_jsonrpc_replay_read(rewrite->replay, rewrite->piece, len)
           != IDEM_OK)
    {
        return NGX_ERROR;
    }

    response->body = (struct idem_bytes) { rewrite->piece, len };

    ctx->rewrite = rewrite;

    return ngx_http_idempotency_drop_fields(r, response, 1);
}


/* Tells whether adapt_record() would decline this new record. */

ngx_uint_t
ngx_http_idempotency_lacks_result(ngx_http_idempotency_ctx_t *ctx,
    u_char *record, size_t len)
{
    ngx_uint_t                       lacks;
    struct idem_response             response;
    ngx_http_idempotency_rewrite_t  *rewrite;

    if (ctx->conf->jsonrpc == NULL || ctx->call_id.len == 0
        || idem_response_decode((struct idem_bytes) { record, len }, &response)
           != IDEM_OK
        || !response.body_kept
        || !ngx_http_idempotency_promises_result(&response)
        || ngx_http_idempotency_start_rewrite(ctx, &response, &rewrite)
           != IDEM_OK)
    {
        return 0;
    }

    lacks = !idem_jsonrpc_replay_answers(rewrite->replay);

    ngx_http_idempotency_cleanup_rewrite(rewrite);

    return lacks;
}


/*
 * An MCP call can consist of several requests (see round.c).  Is this request
 * the follow-up that the recorded response asks for?
 */

ngx_uint_t
ngx_http_idempotency_is_next_round(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                       is_next;
    struct idem_response             response;
    ngx_http_idempotency_rewrite_t  *rewrite;

    if (!ctx->round.is_later || ctx->call_id.len == 0
        || idem_response_decode(idem_guard_found(ctx->guard)->payload,
                                &response)
           != IDEM_OK
        || !response.body_kept
        || ngx_http_idempotency_start_rewrite(ctx, &response, &rewrite)
           != IDEM_OK)
    {
        return 0;
    }

    is_next = idem_jsonrpc_replay_awaits_call(rewrite->replay);

    ngx_http_idempotency_cleanup_rewrite(rewrite);

    return is_next;
}


/* Does this response make a client wait for a JSON-RPC result or error? */

static ngx_uint_t
ngx_http_idempotency_promises_result(struct idem_response *response)
{
    return response->status / 100 == 2
           && (response->body.len == 0 || response->status == NGX_HTTP_ACCEPTED
               || ngx_http_idempotency_is_event_record(response));
}


ngx_uint_t
ngx_http_idempotency_is_event_record(struct idem_response *response)
{
    return idem_ascii_is_type(
                 ngx_http_idempotency_recorded_field(response, "content-type"),
                 "text/event-stream");
}


/*
 * A rewritten JSON-RPC body is produced piece by piece.  Returns how many of
 * its bytes have not been produced yet.
 */

size_t
ngx_http_idempotency_rewrite_left(ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->rewrite ? idem_jsonrpc_replay_left(ctx->rewrite->replay) : 0;
}


/*
 * Refills b with the next piece of the rewritten body, if b held the previous
 * piece and is now empty.
 */

ngx_int_t
ngx_http_idempotency_next_piece(ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b)
{
    size_t  len;

    len = ngx_min(ngx_http_idempotency_rewrite_left(ctx),
                  NGX_HTTP_IDEMPOTENCY_PIECE);

    if (len == 0 || b->pos < b->last || b->start != ctx->rewrite->piece) {
        return NGX_OK;
    }

    b->pos = b->start;
    b->last = b->start + len;

    return (idem_jsonrpc_replay_read(ctx->rewrite->replay, b->pos, len)
            == IDEM_OK)
           ? NGX_OK : NGX_ERROR;
}


/*
 * Calls idem_jsonrpc_replay_new(), and returns its status.  *rewrite lasts as
 * long as the request.
 */

static int
ngx_http_idempotency_start_rewrite(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *response, ngx_http_idempotency_rewrite_t **rewrite)
{
    struct idem_bytes            coding;
    ngx_pool_cleanup_t          *cln;
    struct idem_jsonrpc_call     call;
    struct idem_jsonrpc_record   record;

    cln = ngx_pool_cleanup_add(ctx->request->pool,
                               sizeof(ngx_http_idempotency_rewrite_t));
    if (cln == NULL) {
        return IDEM_E_NOMEM;
    }

    *rewrite = cln->data;
    (*rewrite)->replay = NULL;

    cln->handler = ngx_http_idempotency_cleanup_rewrite;

    coding = ngx_http_idempotency_recorded_field(response, "content-encoding");

    record.body = response->body;
    record.is_packed = (record.body.len && coding.len
                        && !idem_ascii_is(coding, "identity"));
    record.is_stream = ngx_http_idempotency_is_event_record(response);

    call.kind = IDEM_JSONRPC_CALL;
    call.id = ngx_http_idempotency_bytes(&ctx->call_id);
    call.progress_token = ngx_http_idempotency_bytes(&ctx->progress_token);
    call.round = ctx->round;
    call.revision = ngx_http_idempotency_mcp_revision(ctx->request);

    return idem_jsonrpc_replay_new(&call, &record,
                                   NGX_HTTP_IDEMPOTENCY_GROWTH_MAX,
                                   &(*rewrite)->replay);
}


static enum idem_mcp_revision
ngx_http_idempotency_mcp_revision(ngx_http_request_t *r)
{
    ngx_table_elt_t  *h;

    static ngx_str_t  typed = ngx_string("2026-07-28");

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_key_is(h->key, "MCP-Protocol-Version")
            && h->value.len == typed.len)
        {
            return (ngx_memcmp(h->value.data, typed.data, typed.len) < 0)
                   ? IDEM_MCP_UNTYPED : IDEM_MCP_TYPED;
        }
    }

    return IDEM_MCP_UNSTATED;
}


static void
ngx_http_idempotency_cleanup_rewrite(void *data)
{
    ngx_http_idempotency_rewrite_t  *rewrite = data;

    idem_jsonrpc_replay_free(rewrite->replay);
    rewrite->replay = NULL;
}


/* name is in lower case. */

struct idem_bytes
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
 * Removes Mcp-Session-Id, because an MCP client adopts the session of any
 * response, and the recorded session may have ended.  If the body was
 * rewritten, also removes the fields that describe the recorded body.
 */

ngx_int_t
ngx_http_idempotency_drop_fields(ngx_http_request_t *r,
    struct idem_response *response, ngx_uint_t rewritten)
{
    u_char             *kept, *p;
    ngx_str_t           name;
    struct idem_bytes   run, from;
    struct idem_field   field;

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
            && !(rewritten && idem_http_describes_body(field.name)))
        {
            p = ngx_cpymem(p, from.data, from.len - run.len);
        }
    }

    response->field_run.data = kept;
    response->field_run.len = p - kept;

    return NGX_OK;
}
