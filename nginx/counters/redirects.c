
/*
 * Notices the endless redirects behind a balancer that ends TLS but is not
 * trusted: the API is told "http", and sends each client to HTTPS again.
 */


#include "counters.h"
#include "../../src/base/ascii.h"
#include "../../src/base/bytes.h"


static void ngx_http_idempotency_https_mark(void *data);
static ngx_uint_t ngx_http_idempotency_was_sent(ngx_http_request_t *r,
    char *before, struct idem_bytes value);


/* Marks a request whose "X-Forwarded-Proto: https" is not passed on. */

void
ngx_http_idempotency_note_ignored_https(ngx_http_request_t *r)
{
    ngx_pool_cleanup_t  *cln;

    /*
     * ignore a failed allocation, because a later request can raise the warning
     */

    cln = ngx_pool_cleanup_add(r->pool, 0);

    if (cln) {
        cln->handler = ngx_http_idempotency_https_mark;
        cln->data = r;
    }
}


static void
ngx_http_idempotency_https_mark(void *data)
{
    /*
     * this cleanup only marks the request; unlike a module's context, a cleanup
     * survives internal redirects
     */
}


/* Called for each response with a Location. */

void
ngx_http_idempotency_watch_redirect(ngx_http_request_t *r)
{
    ngx_uint_t         status;
    struct idem_bytes  rest, host, target;

    status = r->headers_out.status;

    if (status / 100 != 3 || r->upstream == NULL
        || !ngx_http_idempotency_find_cleanup(r->pool,
                                              ngx_http_idempotency_https_mark))
    {
        return;
    }

    /*
     * ignore a 303 after a form is submitted, because it often leads back to
     * the form's own URL
     */

    if (status == NGX_HTTP_SEE_OTHER
        && !(r->method & (NGX_HTTP_GET|NGX_HTTP_HEAD)))
    {
        return;
    }

    rest = ngx_http_idempotency_bytes(&r->headers_out.location->value);

    if (!idem_ascii_is(idem_bytes_take(&rest, sizeof("https://") - 1),
                       "https://"))
    {
        return;
    }

    host = idem_bytes_split(&rest, '/');
    target = ngx_http_idempotency_bytes(&r->unparsed_uri);
    (void) idem_bytes_take(&target, 1);

    if (idem_bytes_equal(rest, target)
        && ngx_http_idempotency_was_sent(r, "Host: ",
                                         idem_bytes_split(&host, ':'))
        && ngx_http_idempotency_was_sent(r, "X-Forwarded-Proto: ",
                                         idem_bytes_of("http" CRLF)))
    {
        ngx_http_idempotency_warn_of_peer(r, IDEM_WARN_PROXY_UNTRUSTED);
    }
}


/*
 * Does the header block sent to the backend contain the text "before", directly
 * followed by "value"?
 */

static ngx_uint_t
ngx_http_idempotency_was_sent(ngx_http_request_t *r, char *before,
    struct idem_bytes value)
{
    u_char     *last, text[NGX_MAXHOSTNAMELEN + 32];
    ngx_buf_t  *b;

    b = r->upstream->request_bufs ? r->upstream->request_bufs->buf : NULL;

    if (b == NULL || b->start == NULL) {
        return 0;
    }

    last = ngx_snprintf(text, sizeof(text), "%s%*s", before, value.len,
                        value.data);

    return memmem(b->start, b->last - b->start, text, last - text) != NULL;
}
