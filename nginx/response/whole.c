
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
static void ngx_http_idempotency_json_byte(ngx_http_idempotency_json_t *json,
    u_char ch);


/*
 * nginx ends a response that was cut short without its last buffer, but for
 * two cases, both of them responses whose length was never told or reached.
 */

ngx_uint_t
ngx_http_idempotency_whole(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_upstream_t  *u;

    u = ex->request->upstream;

    if (ex->response.status < NGX_HTTP_OK) {
        return ex->response.status == NGX_HTTP_SWITCHING_PROTOCOLS;
    }

    if (ex->end == NGX_HTTP_IDEMPOTENCY_COMPLETE && ex->received < ex->length
        && !ex->request->header_only)
    {
        return 0;
    }

    if (!ex->upstreamed || u->cleanup
        || ex->response.status == NGX_HTTP_NO_CONTENT
        || ex->response.status == NGX_HTTP_NOT_MODIFIED)
    {
        return 1;
    }

    if (ngx_http_idempotency_is_fastcgi(u)) {
        return u->buffering ? (u->pipe && u->pipe->upstream_done)
                            : (u->length == 0);
    }

    return !ex->reset || !ngx_http_idempotency_ends_by_close(ex)
           || ngx_http_idempotency_bare_refusal(ex);
}


/*
 * A server that refuses a request without reading its body resets the
 * connection.  If the refusal has no length, that is its only end.  One that
 * took as long as the read timeout may have stalled instead.
 */

ngx_uint_t
ngx_http_idempotency_bare_refusal(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_upstream_t  *u;

    u = ex->request->upstream;

    return ex->response.status / 100 == 4
           && ngx_http_idempotency_ends_by_close(ex)
           && u->state && u->state->response_time < u->conf->read_timeout;
}


/* Nothing but the end of the connection ends the body. */

ngx_uint_t
ngx_http_idempotency_ends_by_close(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_upstream_t  *u;

    u = ex->request->upstream;

    /* nginx preserves the output of gRPC and HTTP/2, which have frames */

    return ex->upstreamed && ex->length == -1 && !u->headers_in.chunked
           && !u->conf->preserve_output && !ngx_http_idempotency_is_fastcgi(u);
}


/*
 * Of a response that nginx takes for whole: is it known to be?  A connection
 * that closes looks the same after half of a body without a length or a last
 * chunk.  FastCGI has a record for the end, but PHP sends it after an uncaught
 * exception, too.  One complete JSON text is whole all the same.
 */

ngx_uint_t
ngx_http_idempotency_proven(ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t                   fastcgi;
    ngx_table_elt_t             *coding;
    ngx_http_idempotency_json_t  json;

    if (ex->said_unproven) {
        return ex->conf->settings.clean_close;
    }

    if (!ex->upstreamed || ex->length != -1
        || (ex->conf->settings.clean_close && !ex->reset))
    {
        return 1;
    }

    fastcgi = ngx_http_idempotency_is_fastcgi(ex->request->upstream);

    if (!fastcgi && !ngx_http_idempotency_ends_by_close(ex)) {
        return 1;
    }

    if (ex->body != NGX_HTTP_IDEMPOTENCY_KEPT || ex->received == 0
        || !ngx_http_idempotency_is_json(ex->request))
    {
        return fastcgi;
    }

    ngx_memzero(&json, sizeof(ngx_http_idempotency_json_t));

    coding = ex->coding;

    if (coding == NULL || coding->value.len == 0
        || ngx_http_idempotency_key_is(coding->value, "identity"))
    {
        ngx_http_idempotency_read_json(&json, ex->copy);

    } else if (ngx_http_idempotency_key_is(coding->value, "gzip")
               || ngx_http_idempotency_key_is(coding->value, "x-gzip")
               || ngx_http_idempotency_key_is(coding->value, "deflate"))
    {
        ngx_http_idempotency_unpack_json(&json, ex->copy);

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

        for (p = in->buf->start; p < in->buf->last && !json->wrong; p++) {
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
            z.next_in = in->buf->start;
            z.avail_in = in->buf->last - in->buf->start;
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
