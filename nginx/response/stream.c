
/*
 * Streams a response to the client while it is still arriving.  The next
 * filters get copies of the data, in a few buffers of this module.  So those
 * filters cannot change the record, and they hold none of the backend's buffers
 * when the client leaves.
 *
 * A stream's outcome is decided when the stream ends, because the backend sends
 * the status before it has done the work.  A large file's outcome is decided at
 * once (capture.c), because the backend has already answered.
 */


#include "response.h"
#include "../../src/http/redirect.h"


#define NGX_HTTP_IDEMPOTENCY_BUFFERS       2
#define NGX_HTTP_IDEMPOTENCY_SMALL_BUFFER  1024
#define NGX_HTTP_IDEMPOTENCY_LARGE_BUFFER  32768


static void ngx_http_idempotency_reset_on_close(ngx_http_request_t *r, int on);
static ngx_chain_t *ngx_http_idempotency_stream_next(
    ngx_http_idempotency_exec_t *ex);
static ngx_chain_t *ngx_http_idempotency_stream_buffer(
    ngx_http_idempotency_exec_t *ex, off_t size);
static ngx_chain_t *ngx_http_idempotency_dequeue(
    ngx_http_idempotency_exec_t *ex);


ngx_http_output_body_filter_pt  ngx_http_idempotency_next_body_filter;


/*
 * Must the response be streamed to the client? Also sets ex->events for
 * server-sent events, or if streaming is configured.
 */

ngx_uint_t
ngx_http_idempotency_wants_stream(ngx_http_idempotency_exec_t *ex)
{
    ngx_str_t  type;

    /* do not stream an error page: Idem's own answer may have to replace it */

    if (ex->length == 0 || (ex->request->err_status && !ex->upstreamed)) {
        return 0;
    }

    type = ex->request->headers_out.content_type;
    type.len = ngx_min(type.len, sizeof("text/event-stream") - 1);

    ex->events = (ex->upstreamed || ex->tries.handled)
                 && (ex->conf->settings.streams
                     || ngx_http_idempotency_key_is(type, "text/event-stream"));

    /*
     * "Observe" mode streams responses, except for a redirect that will be
     * recorded.  The client follows a redirect as soon as it sees the header,
     * so the record must be written first.
     */

    return ex->events || ex->body != NGX_HTTP_IDEMPOTENCY_KEPT
           || (ex->conf->observe && (ex->upstreamed || ex->tries.handled)
               && (ex->conf->rules.releases_redirects
                   || !idem_http_is_redirect(ex->request->headers_out.status)));
}


ngx_int_t
ngx_http_idempotency_stream_header(ngx_http_idempotency_exec_t *ex)
{
    ngx_int_t            rc;
    ngx_connection_t    *c;
    ngx_http_request_t  *r;

    r = ex->request;
    c = r->connection;

    ex->delivery = NGX_HTTP_IDEMPOTENCY_STREAM;

    if (ngx_http_idempotency_relay_outcome(ex) != NGX_OK) {
        return NGX_ERROR;
    }

    if (ex->client != NGX_HTTP_IDEMPOTENCY_GONE && !ex->lost) {
        rc = ngx_http_idempotency_send_header(r);

        if (rc > NGX_OK || r->filter_finalize
            || (rc == NGX_ERROR && !c->error))
        {
            return rc;
        }

        ngx_http_idempotency_reset_on_close(r, 1);
    }

    if (r->headers_out.status != ex->response.status) {
        /*
         * nginx's range filter has changed the status, and will pass only the
         * requested part of the body to this filter, so expect that part's
         * length
         */
        ex->length = r->headers_out.content_length_n;
    }

    ngx_http_idempotency_check_client(ex);

    return (r->http_version <= NGX_HTTP_VERSION_11)
           ? ngx_handle_read_event(c->read, 0) : NGX_OK;
}


/*
 * Sets whether closing the client's connection sends a TCP reset.  Without
 * Content-Length or chunked encoding, only a reset tells the client that the
 * body is incomplete.
 */

static void
ngx_http_idempotency_reset_on_close(ngx_http_request_t *r, int on)
{
    struct linger  linger = { on, 0 };

    if (r->http_version <= NGX_HTTP_VERSION_11
        && (!on || (!r->chunked && r->headers_out.content_length_n == -1))
        && setsockopt(r->connection->fd, SOL_SOCKET, SO_LINGER, &linger,
                      sizeof(struct linger))
           == -1)
    {
        ngx_connection_error(r->connection, ngx_socket_errno,
                             "setsockopt(SO_LINGER) failed");
    }
}


/* Sends as much of the queue as the client takes. */

ngx_int_t
ngx_http_idempotency_stream_body(ngx_http_idempotency_exec_t *ex)
{
    ngx_int_t            rc;
    ngx_chain_t         *out;
    ngx_http_request_t  *r;

    r = ex->request;
    rc = NGX_ERROR;

    if (ex->lost && ex->state != NGX_HTTP_IDEMPOTENCY_DELIVERING) {
        return NGX_ERROR;
    }

    while (ex->client != NGX_HTTP_IDEMPOTENCY_GONE) {

        out = ngx_http_idempotency_stream_next(ex);
        if (out == NGX_CHAIN_ERROR) {
            return NGX_ERROR;
        }

        if (out == NULL && rc != NGX_ERROR) {
            break;
        }

        ex->sending = 1;

        rc = (out || ex->busy || r->connection->buffered || r->postponed
              || (r->buffered & ~NGX_HTTP_IDEMPOTENCY_BUFFERED))
             ? ngx_http_idempotency_next_body_filter(r, out) : NGX_OK;

        ex->sending = 0;

        if (rc == NGX_ERROR || ex->delivery != NGX_HTTP_IDEMPOTENCY_STREAM) {
            break;
        }

        ngx_chain_update_chains(r->pool, &ex->free, &ex->busy, &out,
                                (ngx_buf_tag_t) &ngx_http_idempotency_module);
    }

    if (rc == NGX_ERROR && ex->state == NGX_HTTP_IDEMPOTENCY_RECEIVING) {

        /*
         * the client cannot be written to: drop the queued data, but keep
         * receiving the stream from the backend
         */

        r->connection->error = (ex->client != NGX_HTTP_IDEMPOTENCY_GONE);
        ngx_http_idempotency_check_client(ex);

        while (ex->unsent) {
            out = ngx_http_idempotency_dequeue(ex);
            ngx_http_idempotency_consume(out);
            ngx_free_chain(r->pool, out);
        }

        rc = NGX_OK;
    }

    r->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;

    if (ex->end != NGX_HTTP_IDEMPOTENCY_OPEN
        && ex->delivery == NGX_HTTP_IDEMPOTENCY_STREAM)
    {
        r->buffered |= NGX_HTTP_IDEMPOTENCY_BUFFERED;
    }

    return rc;
}


/* The next buffer for the client, NULL, or NGX_CHAIN_ERROR. */

static ngx_chain_t *
ngx_http_idempotency_stream_next(ngx_http_idempotency_exec_t *ex)
{
    off_t         n, limit;
    ngx_buf_t    *b, *from;
    ngx_uint_t    last;
    ngx_chain_t  *cl, *used;

    last = (ex->state == NGX_HTTP_IDEMPOTENCY_DELIVERING);

    if (ex->end == NGX_HTTP_IDEMPOTENCY_OPEN
        && ngx_http_idempotency_withholds(ex))
    {
        return NULL;
    }

    /*
     * if the body has a known length, hold back its last byte until the outcome
     * is settled: that byte would complete the response for the client
     */

    limit = (last || ex->length == -1) ? NGX_MAX_OFF_T_VALUE : ex->length - 1;

    from = ex->unsent ? ex->unsent->buf : NULL;
    n = from ? ngx_min(ngx_buf_size(from), limit - ex->sent) : 0;

    if (from && !ngx_buf_in_memory(from)) {

        if (n < ngx_buf_size(from)) {
            return NULL;
        }

        ex->sent += n;
        from->last_buf = 0;

        return ngx_http_idempotency_dequeue(ex);
    }

    if ((n == 0 && !last && (!ex->flush || (ex->events && ex->sent)))
        || (ex->free == NULL && ex->buffers == NGX_HTTP_IDEMPOTENCY_BUFFERS))
    {
        return NULL;
    }

    cl = ngx_http_idempotency_stream_buffer(ex, n);
    if (cl == NULL) {
        return NGX_CHAIN_ERROR;
    }

    b = cl->buf;

    while (ex->unsent && ngx_buf_in_memory(ex->unsent->buf)
           && b->last < b->end && ex->sent < limit)
    {
        from = ex->unsent->buf;

        n = ngx_min(from->last - from->pos, b->end - b->last);
        n = ngx_min(n, limit - ex->sent);

        b->last = ngx_cpymem(b->last, from->pos, (size_t) n);
        from->pos += n;
        ex->sent += n;

        if (ngx_http_idempotency_next_piece(ex->ctx, from) != NGX_OK) {
            return NGX_CHAIN_ERROR;
        }

        if (from->pos == from->last) {
            used = ngx_http_idempotency_dequeue(ex);
            ngx_free_chain(ex->request->pool, used);
        }
    }

    b->temporary = (b->last > b->pos);
    b->recycled = b->temporary;
    b->last_buf = (last && ex->unsent == NULL);
    b->last_in_chain = b->last_buf;
    b->flush = !b->last_buf && (ex->flush || ex->events);

    ex->flush &= (ex->unsent && ex->sent < limit);

    if (b->last_buf) {
        /*
         * pass later buffers through unchanged, because "add_after_body" sends
         * another last buffer through all filters
         */
        ex->delivery = NGX_HTTP_IDEMPOTENCY_FORWARD;

        ngx_http_idempotency_reset_on_close(ex->request, 0);
    }

    return cl;
}


static ngx_chain_t *
ngx_http_idempotency_stream_buffer(ngx_http_idempotency_exec_t *ex, off_t size)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl;

    if (size == 0) {
        /*
         * an empty buffer is not reused, because we cannot see when the filters
         * have finished with it
         */
        return ngx_http_idempotency_chain(ex->request, NULL, 0);
    }

    ex->buffers += (ex->free == NULL);

    cl = ngx_chain_get_free_buf(ex->request->pool, &ex->free);
    if (cl == NULL) {
        return NULL;
    }

    b = cl->buf;

    size = (size > NGX_HTTP_IDEMPOTENCY_SMALL_BUFFER)
           ? NGX_HTTP_IDEMPOTENCY_LARGE_BUFFER
           : NGX_HTTP_IDEMPOTENCY_SMALL_BUFFER;

    if (b->start == NULL || b->end - b->start < size) {
        b->start = ngx_palloc(ex->request->pool, (size_t) size);
        if (b->start == NULL) {
            return NULL;
        }

        b->pos = b->start;
        b->last = b->start;
        b->end = b->start + size;
        b->tag = (ngx_buf_tag_t) &ngx_http_idempotency_module;
    }

    return cl;
}


static ngx_chain_t *
ngx_http_idempotency_dequeue(ngx_http_idempotency_exec_t *ex)
{
    ngx_chain_t  *cl;

    cl = ex->unsent;
    ex->unsent = cl->next;
    cl->next = NULL;

    return cl;
}
