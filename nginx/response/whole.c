
/*
 * Is a response whole?  Half of one must never be replayed as the whole.
 */


#include "response.h"
#include "../../src/formats/gzip.h"
#include "../../src/formats/outline.h"


/* JSON that unpacks to more bytes is not followed. */
#define NGX_HTTP_IDEMPOTENCY_UNPACKED_MAX  (16 * 1024 * 1024)


static ngx_uint_t ngx_http_idempotency_is_fastcgi(ngx_http_upstream_t *u);
static ngx_uint_t ngx_http_idempotency_is_json(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_unpack_json(struct idem_outline *json,
    ngx_chain_t *in);
static int ngx_http_idempotency_take_json(void *data, struct idem_bytes piece);


#define ngx_http_idempotency_copied(cl)                                       \
    (struct idem_bytes) { (cl)->buf->start, (cl)->buf->last - (cl)->buf->start }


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
    ngx_uint_t            fastcgi;
    ngx_chain_t          *cl;
    ngx_table_elt_t      *coding;
    struct idem_outline   json;

    /* a browser never shows the body of a form's redirect */

    if (ex->ctx->submit && ex->response.status / 100 == 3) {
        return 1;
    }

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

    ngx_memzero(&json, sizeof(struct idem_outline));

    coding = ex->coding;

    if (coding == NULL || coding->value.len == 0
        || ngx_http_idempotency_key_is(coding->value, "identity"))
    {
        for (cl = ex->copy; cl; cl = cl->next) {
            (void) idem_outline_add(&json, ngx_http_idempotency_copied(cl));
        }

    } else if (ngx_http_idempotency_key_is(coding->value, "gzip")
               || ngx_http_idempotency_key_is(coding->value, "x-gzip")
               || ngx_http_idempotency_key_is(coding->value, "deflate"))
    {
        if (!ngx_http_idempotency_unpack_json(&json, ex->copy)) {
            return 0;
        }

    } else {
        return fastcgi;
    }

    /* half of a number is a number */

    return idem_outline_is_whole(&json) && (json.is_nested || fastcgi);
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


/* PHP ends its gzip stream properly after an uncaught exception, too. */

static ngx_uint_t
ngx_http_idempotency_unpack_json(struct idem_outline *json, ngx_chain_t *in)
{
    int                    rc;
    ngx_uint_t             ended;
    struct idem_unpacker  *unpacker;

    unpacker = NULL;

    rc = idem_unpacker_new((struct idem_bytes) { NULL, 0 }, &unpacker);

    for ( /* void */ ; in && rc == IDEM_OK; in = in->next) {
        rc = idem_unpacker_add(unpacker, ngx_http_idempotency_copied(in),
                               ngx_http_idempotency_take_json, json);
    }

    ended = (rc == IDEM_OK && idem_unpacker_has_ended(unpacker));

    idem_unpacker_free(unpacker);

    return ended;
}


static int
ngx_http_idempotency_take_json(void *data, struct idem_bytes piece)
{
    struct idem_outline *json = data;

    return (json->len <= NGX_HTTP_IDEMPOTENCY_UNPACKED_MAX
            && idem_outline_add(json, piece))
           ? IDEM_OK : IDEM_E_INVALID;
}
