
/*
 * The request's body: hashed while it arrives, and unpacked if it holds a key.
 */


#include "request.h"
#include "../../src/engine/body.h"
#include "../../src/engine/value_memo.h"
#include "../../src/formats/gzip.h"


#define NGX_HTTP_IDEMPOTENCY_FILE_BUFFER  65536


static ngx_int_t ngx_http_idempotency_request_body_filter(ngx_http_request_t *r,
    ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_body_walk(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_body_file(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b);
static ngx_int_t ngx_http_idempotency_body_read(ngx_http_request_t *r,
    ngx_buf_t *b, off_t pos, u_char *buf, size_t size);
static ngx_uint_t ngx_http_idempotency_body_is_encoded(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_body_counts_whole(
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_body_hash_again(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_body_value(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_bytes name,
    struct idem_fingerprint *fingerprint);


static ngx_http_request_body_filter_pt   ngx_http_next_request_body_filter;

static struct idem_value_memo  ngx_http_idempotency_memo;


void
ngx_http_idempotency_body_filter_init(void)
{
    ngx_http_next_request_body_filter = ngx_http_top_request_body_filter;
    ngx_http_top_request_body_filter = ngx_http_idempotency_request_body_filter;
}


ngx_int_t
ngx_http_idempotency_body_start(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int                      rc;
    struct idem_bytes        type;
    struct idem_body_rules  *rules;

    ngx_http_idempotency_body_free(ctx);

    rules = ngx_http_idempotency_body_counts_whole(ctx) ? &ctx->conf->whole_body
                                                        : &ctx->conf->body;

    if (idem_body_new(rules, &ctx->body) != IDEM_OK) {
        return NGX_ERROR;
    }

    if (r->headers_in.content_type == NULL) {
        return NGX_OK;
    }

    type = ngx_http_idempotency_bytes(&r->headers_in.content_type->value);

    rc = ctx->conf->reads_fields
         ? idem_body_set_type_with_fields(ctx->body, type)
         : idem_body_set_type(ctx->body, type);

    return (rc == IDEM_OK) ? NGX_OK : NGX_ERROR;
}


/*
 * A general "only=" is meant for requests that their keys tell apart.  It would
 * make duplicates of different requests that have no key.
 */

static ngx_uint_t
ngx_http_idempotency_body_counts_whole(ngx_http_idempotency_ctx_t *ctx)
{
    return idem_http_is_click(ctx->submit)
           && ctx->conf->body.only_count
           && ctx->conf->has_general_body;
}


/* A form can hold its key, so it was hashed before its rules were known. */

static ngx_int_t
ngx_http_idempotency_body_hash_again(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->unpacked) {
        ngx_http_idempotency_body_free(ctx);
        return ngx_http_idempotency_body_unpack(r, ctx);
    }

    if (ngx_http_idempotency_body_start(r, ctx) != NGX_OK
        || ngx_http_idempotency_body_walk(r, ctx) != NGX_OK
        || idem_body_finish(ctx->body) != IDEM_OK)
    {
        return NGX_ERROR;
    }

    return NGX_OK;
}


/* Tells whether a dry run passes a body for which a guard would answer 413. */

ngx_uint_t
ngx_http_idempotency_spares_body(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    return conf->observe && conf->max_body
           && r->headers_in.content_length_n > conf->max_body;
}


/* Too long to be read as JSON.  nginx has counted a chunked body, too. */

ngx_uint_t
ngx_http_idempotency_body_too_long(ngx_http_request_t *r)
{
    return r->headers_in.content_length_n > NGX_HTTP_IDEMPOTENCY_JSON_MAX;
}


static ngx_int_t
ngx_http_idempotency_request_body_filter(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_buf_t                   *b;
    ngx_chain_t                 *cl;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    if (ctx == NULL
        || ctx->state != NGX_HTTP_IDEMPOTENCY_READING
        || ctx->body == NULL
        || ctx->body_seen)
    {
        return ngx_http_next_request_body_filter(r, in);
    }

    for (cl = in; cl; cl = cl->next) {
        b = cl->buf;

        if (ngx_buf_in_memory(b)
            && idem_body_add(ctx->body, b->pos, b->last - b->pos) != IDEM_OK)
        {
            ctx->body_failed = 1;
        }

        if (b->last_buf) {
            ctx->body_seen = 1;
        }
    }

    return ngx_http_next_request_body_filter(r, in);
}


/* All of the body is here. */

ngx_int_t
ngx_http_idempotency_body_finish(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->body_failed) {
        return NGX_ERROR;
    }

    /* somebody else may have read the body before us */

    if (!ctx->body_seen
        && ngx_http_idempotency_body_walk(r, ctx) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (idem_body_finish(ctx->body) != IDEM_OK) {
        return NGX_ERROR;
    }

    ngx_memcpy(ctx->body_sha256, idem_body_sha256(ctx->body), IDEM_SHA256_LEN);
    ctx->body_hashed = 1;

    return NGX_OK;
}


/*
 * Also finds the fingerprints that older versions would have made, and those
 * from before a switch to "json" or to "unpack".
 */

ngx_int_t
ngx_http_idempotency_fingerprint(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_fingerprint *fingerprint,
    struct idem_former_fingerprints *former)
{
    ngx_str_t          name;
    struct idem_bytes  bytes;

    if (ngx_http_idempotency_body_counts_whole(ctx)
        && !ngx_http_idempotency_body_too_long(r)
        && ngx_http_idempotency_body_hash_again(r, ctx) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_expand(ctx, ctx->conf->fingerprint, &name)
        != NGX_OK
        || (ctx->conf->unpacks
            && ngx_http_idempotency_body_unpack(r, ctx) != NGX_OK))
    {
        return NGX_ERROR;
    }

    if (idem_http_ignores_csrf(ctx->submit)
        && !ngx_http_idempotency_body_too_long(r)
        && (ngx_http_idempotency_body_text(r, ctx) != NGX_OK
            || !idem_http_ignore_csrf(ctx->submit,
                                      ngx_http_idempotency_bytes(&ctx->text),
                                      ctx->body)))
    {
        return NGX_ERROR;
    }

    bytes = ngx_http_idempotency_bytes(&name);

    if (idem_fingerprint_make(bytes, ctx->body, fingerprint) != IDEM_OK
        || idem_fingerprint_former(bytes, ctx->body, former) != IDEM_OK
        || ngx_http_idempotency_body_value(r, ctx, bytes, fingerprint)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ctx->conf->unpacks && ctx->unpacked) {

        /* version 0.1 unpacked nothing, so only that of a whole form stays */

        former->count = (idem_body_fields_digest(ctx->body) != NULL);

        if (idem_fingerprint_add_former(bytes, IDEM_BODY_FORM_NOT_JSON,
                                        ctx->body_sha256, former)
            != IDEM_OK)
        {
            return NGX_ERROR;
        }
    }

    if (ctx->conf->body.mode == IDEM_BODY_JSON
        && idem_fingerprint_add_former(bytes, IDEM_BODY_FORM_RAW,
                                       ctx->body_sha256, former)
           != IDEM_OK)
    {
        return NGX_ERROR;
    }

    ctx->has_twin = idem_http_make_twin(bytes,
                                   ngx_http_idempotency_bytes(&r->unparsed_uri),
                                   ctx->body, &ctx->twin);

    ngx_http_idempotency_body_free(ctx);

    return NGX_OK;
}


/*
 * Sets ctx->value.  A click gets none, because its fingerprint also says who
 * has sent it.
 */

static ngx_int_t
ngx_http_idempotency_body_value(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_bytes name,
    struct idem_fingerprint *fingerprint)
{
    ngx_table_elt_t        *type;
    struct idem_memo_name   request;

    type = r->headers_in.content_type;
    ctx->value.is_set = 0;

    if (ctx->conf->body.mode != IDEM_BODY_AUTO
        || type == NULL
        || !idem_is_json_type(ngx_http_idempotency_bytes(&type->value))
        || ngx_http_idempotency_body_too_long(r)
        || idem_http_is_click(ctx->submit))
    {
        return NGX_OK;
    }

    request = idem_memo_name_request(&ctx->id, fingerprint);

    if (idem_memo_recall(&ngx_http_idempotency_memo, &request, &ctx->value)) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_body_text(r, ctx) != NGX_OK
        || idem_value_make(name, ngx_http_idempotency_bytes(&ctx->text),
                           &ctx->value)
           != IDEM_OK)
    {
        return NGX_ERROR;
    }

    idem_memo_remember(&ngx_http_idempotency_memo, &request, &ctx->value);

    return NGX_OK;
}


/* A JSON body is kept whole, and must not wait for a backend or a client. */

void
ngx_http_idempotency_body_free(ngx_http_idempotency_ctx_t *ctx)
{
    idem_body_free(ctx->body);
    ctx->body = NULL;

    if (ctx->text.data) {
        (void) ngx_pfree(ctx->request->pool, ctx->text.data);
        ngx_str_null(&ctx->text);
    }

    ctx->packed = NULL;
    ctx->unpacked = 0;
}


/* Sets ctx->text to the body, or to its first megabyte. */

ngx_int_t
ngx_http_idempotency_body_text(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    off_t         len;
    size_t        size;
    u_char       *p;
    ngx_buf_t    *b;
    ngx_chain_t  *cl, *bufs;

    if (ctx->text.data) {
        return NGX_OK;
    }

    bufs = r->request_body ? r->request_body->bufs : NULL;

    for (len = 0, cl = bufs; cl; cl = cl->next) {
        len += ngx_buf_size(cl->buf);
    }

    len = ngx_min(len, NGX_HTTP_IDEMPOTENCY_JSON_MAX);

    ctx->text.data = ngx_pnalloc(r->pool, len);
    if (ctx->text.data == NULL) {
        return NGX_ERROR;
    }

    for (cl = bufs; cl; cl = cl->next) {
        b = cl->buf;
        p = ctx->text.data + ctx->text.len;
        size = ngx_min(ngx_buf_size(b), len - (off_t) ctx->text.len);

        if (ngx_buf_in_memory(b)) {
            ngx_memcpy(p, b->pos, size);

        } else if (size
                   && ngx_http_idempotency_body_read(r, b, b->file_pos, p, size)
                      != NGX_OK)
        {
            return NGX_ERROR;
        }

        ctx->text.len += size;
    }

    return NGX_OK;
}


/*
 * Puts the unpacked body in the place of a compressed one, for the key and the
 * fingerprint; or says in ctx->packed why not.  The backend gets it as it came.
 * Without "unpack", only a body that goes into the key may be unpacked: earlier
 * versions have recorded the fingerprints of the others' bytes.
 */

ngx_int_t
ngx_http_idempotency_body_unpack(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int         status;
    char       *text;
    ngx_int_t   rc;
    ngx_str_t   plain;

    if (ctx->unpacked || ctx->packed
        || !ngx_http_idempotency_body_is_encoded(r))
    {
        return NGX_OK;
    }

    if (ngx_http_idempotency_body_text(r, ctx) != NGX_OK) {
        return NGX_ERROR;
    }

    status = ngx_http_idempotency_body_too_long(r)
             ? IDEM_E_FULL
             : idem_gunzip(ngx_http_idempotency_bytes(&ctx->text),
                           NGX_HTTP_IDEMPOTENCY_JSON_MAX, &text, &plain.len);

    switch (status) {

    case IDEM_OK:
        break;

    case IDEM_E_FULL:
        ctx->packed = "The request body is not read, because it is above 1 MB "
                      "when unpacked.";
        return NGX_OK;

    case IDEM_E_INVALID:
        ctx->packed = "The request body is not read, because it has a "
                      "Content-Encoding and is not valid gzip or deflate.";
        return NGX_OK;

    default:
        return NGX_ERROR;
    }

    plain.data = (u_char *) text;
    plain.data = ngx_pstrdup(r->pool, &plain);

    ngx_free(text);

    rc = plain.data ? ngx_http_idempotency_body_start(r, ctx) : NGX_ERROR;

    if (rc != NGX_OK
        || idem_body_add(ctx->body, plain.data, plain.len) != IDEM_OK
        || idem_body_finish(ctx->body) != IDEM_OK)
    {
        return NGX_ERROR;
    }

    ctx->text = plain;
    ctx->unpacked = 1;

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_body_is_encoded(ngx_http_request_t *r)
{
    ngx_table_elt_t  *h;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_key_is(h->key, "Content-Encoding")
            && h->value.len
            && !ngx_http_idempotency_key_is(h->value, "identity"))
        {
            return 1;
        }
    }

    return 0;
}


static ngx_int_t
ngx_http_idempotency_body_walk(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl;

    if (r->request_body == NULL) {
        return NGX_OK;
    }

    for (cl = r->request_body->bufs; cl; cl = cl->next) {
        b = cl->buf;

        if (ngx_buf_in_memory(b)) {

            if (idem_body_add(ctx->body, b->pos, b->last - b->pos)
                != IDEM_OK)
            {
                return NGX_ERROR;
            }

        } else if (b->in_file
                   && ngx_http_idempotency_body_file(r, ctx, b) != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_body_file(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b)
{
    off_t    pos;
    size_t   size;
    u_char  *buf;

    buf = ngx_palloc(r->pool, NGX_HTTP_IDEMPOTENCY_FILE_BUFFER);
    if (buf == NULL) {
        return NGX_ERROR;
    }

    for (pos = b->file_pos; pos < b->file_last; pos += size) {

        size = (size_t) ngx_min(b->file_last - pos,
                                NGX_HTTP_IDEMPOTENCY_FILE_BUFFER);

        if (ngx_http_idempotency_body_read(r, b, pos, buf, size) != NGX_OK
            || idem_body_add(ctx->body, buf, size) != IDEM_OK)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_body_read(ngx_http_request_t *r, ngx_buf_t *b, off_t pos,
    u_char *buf, size_t size)
{
    ssize_t  n;

    n = ngx_read_file(b->file, buf, size, pos);

    if (n == NGX_ERROR) {
        return NGX_ERROR;
    }

    if ((size_t) n != size) {
        ngx_log_error(NGX_LOG_CRIT, r->connection->log, 0,
                      "idempotency: the temporary file \"%V\" with the "
                      "request's body ends too early", &b->file->name);
        return NGX_ERROR;
    }

    return NGX_OK;
}
