
/*
 * Is a response whole?  Half of one must never be replayed as the whole.
 */


#include "response.h"

#include <zlib.h>


/* JSON that is nested more deeply is not followed. */
#define NGX_HTTP_IDEMPOTENCY_JSON_DEPTH  512

/* Nor is JSON that unpacks to more bytes. */
#define NGX_HTTP_IDEMPOTENCY_UNPACKED_MAX  (16 * 1024 * 1024)


/* What of a JSON text was read so far. */
typedef struct {
    ngx_uint_t                       depth;
    const char                      *rest;       /* of a literal, or NULL */
    unsigned                         begun:1;
    unsigned                         nested:1;   /* an object or an array */
    unsigned                         string:1;   /* within one */
    unsigned                         escaped:1;
    unsigned                         ended:1;
    unsigned                         wrong:1;
    u_char                           closing[NGX_HTTP_IDEMPOTENCY_JSON_DEPTH];
} ngx_http_idempotency_json_t;


static ngx_uint_t ngx_http_idempotency_is_fastcgi(ngx_http_upstream_t *u);
static ngx_uint_t ngx_http_idempotency_is_json(ngx_http_request_t *r);
static void ngx_http_idempotency_read_json(ngx_http_idempotency_json_t *json,
    ngx_chain_t *in);
static void ngx_http_idempotency_unpack_json(ngx_http_idempotency_json_t *json,
    ngx_chain_t *in);
static ngx_uint_t ngx_http_idempotency_ends_by_close(ngx_http_upstream_t *u);
static void ngx_http_idempotency_json_byte(ngx_http_idempotency_json_t *json,
    u_char ch);


/*
 * nginx ends a response that was cut short without its last buffer, but for
 * two cases, both of them responses whose length was never told or reached.
 */

ngx_uint_t
ngx_http_idempotency_whole(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_upstream_t  *u;

    u = r->upstream;

    if (r->headers_out.status < NGX_HTTP_OK) {
        return r->headers_out.status == NGX_HTTP_SWITCHING_PROTOCOLS;
    }

    if (ctx->not_kept || !ctx->upstreamed
        || r->headers_out.status == NGX_HTTP_NO_CONTENT
        || r->headers_out.status == NGX_HTTP_NOT_MODIFIED
        || r->header_only
        || u->cleanup)
    {
        return 1;
    }

    if (r->headers_out.content_length_n > 0
        && (off_t) ctx->held_len < r->headers_out.content_length_n)
    {
        return 0;
    }

    if (ngx_http_idempotency_is_fastcgi(u)) {
        return u->buffering ? (u->pipe && u->pipe->upstream_done)
                            : (u->length == 0);
    }

    return !ctx->reset || !ngx_http_idempotency_ends_by_close(u)
           || ngx_http_idempotency_bare_refusal(r);
}


/*
 * A server that refuses a request without reading its body resets the
 * connection.  If the refusal has no length, that is its only end.  One that
 * took as long as the read timeout may have stalled instead.
 */

ngx_uint_t
ngx_http_idempotency_bare_refusal(ngx_http_request_t *r)
{
    ngx_http_upstream_t  *u;

    u = r->upstream;

    return r->headers_out.status / 100 == 4
           && ngx_http_idempotency_ends_by_close(u)
           && u->state && u->state->response_time < u->conf->read_timeout;
}


/* nginx counts down to 0 where the protocol tells the end. */

static ngx_uint_t
ngx_http_idempotency_ends_by_close(ngx_http_upstream_t *u)
{
    return !ngx_http_idempotency_is_fastcgi(u)
           && ((u->buffering && u->pipe) ? u->pipe->length : u->length) == -1;
}


/*
 * Of a response that nginx takes for whole: is it known to be?  A connection
 * that closes looks the same after half of a body without a length or a last
 * chunk.  FastCGI has a record for the end, but PHP sends it after an uncaught
 * exception, too.  One complete JSON text is whole all the same.
 */

ngx_uint_t
ngx_http_idempotency_proven(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                   fastcgi;
    ngx_table_elt_t             *coding;
    ngx_http_upstream_t         *u;
    ngx_http_idempotency_json_t  json;

    u = r->upstream;

    if (ctx->said_unproven) {
        return ctx->conf->clean_close;
    }

    if (!ctx->upstreamed || (ctx->conf->clean_close && !ctx->reset)
        || u->headers_in.content_length_n != -1
        || r->headers_out.status == NGX_HTTP_NO_CONTENT
        || r->headers_out.status == NGX_HTTP_NOT_MODIFIED)
    {
        return 1;
    }

    fastcgi = ngx_http_idempotency_is_fastcgi(u);

    if (!fastcgi && !ngx_http_idempotency_ends_by_close(u)) {
        return 1;
    }

    if (!ngx_http_idempotency_is_json(r)) {
        return fastcgi;
    }

    if (ctx->held_len == 0) {
        return fastcgi;
    }

    ngx_memzero(&json, sizeof(ngx_http_idempotency_json_t));

    coding = r->headers_out.content_encoding;

    if (coding == NULL || coding->value.len == 0
        || ngx_http_idempotency_key_is(coding->value, "identity"))
    {
        ngx_http_idempotency_read_json(&json, ctx->held);

    } else if (ngx_http_idempotency_key_is(coding->value, "gzip")
               || ngx_http_idempotency_key_is(coding->value, "x-gzip")
               || ngx_http_idempotency_key_is(coding->value, "deflate"))
    {
        ngx_http_idempotency_unpack_json(&json, ctx->held);

    } else {
        return fastcgi;
    }

    /* half of a number is a number */

    return !json.wrong && json.depth == 0 && !json.string && json.begun
           && json.rest == NULL && (json.nested || fastcgi);
}


static ngx_uint_t
ngx_http_idempotency_is_fastcgi(ngx_http_upstream_t *u)
{
    return ngx_http_idempotency_key_is(u->schema, "fastcgi://");
}


/* "application/json" and "application/problem+json" */

static ngx_uint_t
ngx_http_idempotency_is_json(ngx_http_request_t *r)
{
    size_t      len;
    u_char     *p;
    ngx_str_t  *type;

    type = &r->headers_out.content_type;

    for (len = 0; len < type->len; len++) {
        if (type->data[len] == ';' || type->data[len] == ' ') {
            break;
        }
    }

    if (len < sizeof("/json") - 1) {
        return 0;
    }

    p = type->data + len - (sizeof("/json") - 1);

    return (*p == '/' || *p == '+')
           && ngx_strncasecmp(p + 1, (u_char *) "json", sizeof("json") - 1)
              == 0;
}


static void
ngx_http_idempotency_read_json(ngx_http_idempotency_json_t *json,
    ngx_chain_t *in)
{
    u_char  *p;

    for ( /* void */ ; in; in = in->next) {

        for (p = in->buf->pos; p < in->buf->last && !json->wrong; p++) {
            ngx_http_idempotency_json_byte(json, *p);
        }
    }
}


/* PHP ends its gzip stream properly after an uncaught exception, too. */

static void
ngx_http_idempotency_unpack_json(ngx_http_idempotency_json_t *json,
    ngx_chain_t *in)
{
    int        rc;
    u_char    *p, text[4096];
    z_stream   z;

    ngx_memzero(&z, sizeof(z_stream));

    /* 32: "gzip" or "deflate", as the stream's header says */

    rc = inflateInit2(&z, MAX_WBITS + 32);

    while (rc == Z_OK && !json->wrong
           && z.total_out <= NGX_HTTP_IDEMPOTENCY_UNPACKED_MAX)
    {
        for ( /* void */ ; in && z.avail_in == 0; in = in->next) {
            z.next_in = in->buf->pos;
            z.avail_in = in->buf->last - in->buf->pos;
        }

        z.next_out = text;
        z.avail_out = sizeof(text);

        rc = inflate(&z, Z_NO_FLUSH);

        for (p = text; p < z.next_out && !json->wrong; p++) {
            ngx_http_idempotency_json_byte(json, *p);
        }
    }

    json->wrong |= (rc != Z_STREAM_END || z.avail_in > 0);

    (void) inflateEnd(&z);
}


/*
 * Enough of the grammar to tell a text that ends from one that is broken off,
 * or has something else behind it, as an error message.
 */

static void
ngx_http_idempotency_json_byte(ngx_http_idempotency_json_t *json, u_char ch)
{
    if (json->rest) {
        json->wrong = (ch != (u_char) *json->rest);
        json->rest = json->rest[1] ? json->rest + 1 : NULL;
        return;
    }

    if (ch == 0xef && !json->begun) {
        json->rest = "\xbb\xbf";  /* a byte order mark */
        return;
    }

    if (json->string) {

        if (json->escaped) {
            json->escaped = 0;

        } else if (ch == '\\') {
            json->escaped = 1;

        } else if (ch == '"') {
            json->string = 0;
            json->ended = (json->depth == 0);
        }

        return;
    }

    if (ch == ' ' || ch == '\t' || ch == '\n' || ch == '\r') {
        return;
    }

    if (json->ended) {
        json->wrong = 1;
        return;
    }

    switch (ch) {

    case '"':
        json->string = 1;
        break;

    case '{':
    case '[':

        if (json->depth == NGX_HTTP_IDEMPOTENCY_JSON_DEPTH) {
            json->wrong = 1;
            return;
        }

        json->closing[json->depth++] = (ch == '{') ? '}' : ']';
        json->nested = 1;
        break;

    case '}':
    case ']':

        if (json->depth == 0 || json->closing[json->depth - 1] != ch) {
            json->wrong = 1;
            return;
        }

        json->depth--;
        json->ended = (json->depth == 0);
        break;

    case ',':
    case ':':
        json->wrong = (json->depth == 0);
        break;

    case 't':
        json->rest = "rue";
        break;

    case 'f':
        json->rest = "alse";
        break;

    case 'n':
        json->rest = "ull";
        break;

    default:

        /* numbers */

        json->wrong = !((ch >= '0' && ch <= '9') || ch == 'e'
                        || ch == '-' || ch == '+' || ch == '.' || ch == 'E');
    }

    json->begun = 1;
}
