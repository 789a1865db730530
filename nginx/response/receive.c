
/*
 * Receives the response of an execution.  The body is copied for the record and
 * queued for the client.  While the body is within the record's size limit, the
 * backend's buffers are released at once, so the backend never waits for the
 * client.
 */


#include "response.h"


#define NGX_HTTP_IDEMPOTENCY_MIN_BUFFER  1024
#define NGX_HTTP_IDEMPOTENCY_MAX_BUFFER  65536


static ngx_int_t ngx_http_idempotency_upstream_ended(
    ngx_http_idempotency_exec_t *ex, ngx_http_upstream_t *u);
static ngx_int_t ngx_http_idempotency_take(ngx_http_idempotency_exec_t *ex,
    ngx_buf_t *b);
static ngx_int_t ngx_http_idempotency_copy(ngx_http_idempotency_exec_t *ex,
    ngx_buf_t *b);
static ngx_buf_t *ngx_http_idempotency_copy_buffer(
    ngx_http_idempotency_exec_t *ex, off_t size);
static ngx_int_t ngx_http_idempotency_enqueue(ngx_http_idempotency_exec_t *ex,
    ngx_buf_t *b);


ngx_int_t
ngx_http_idempotency_receive_header(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_request_t  *r;

    r = ex->request;

    ngx_http_idempotency_advance(ex, NGX_HTTP_IDEMPOTENCY_RECEIVING);
    ngx_http_idempotency_discard_own(&r->headers_out.headers, ex->ctx);

    /* false for an error page or an X-Accel-Redirect: the upstream has ended */

    ex->upstreamed = (r->upstream && r->upstream->cleanup);
    ex->length = r->headers_out.content_length_n;
    ex->coding = r->headers_out.content_encoding;

    if (r->headers_out.status == NGX_HTTP_NO_CONTENT
        || r->headers_out.status == NGX_HTTP_NOT_MODIFIED)
    {
        ex->length = 0;
    }

    if (ex->length > ngx_http_idempotency_max_response(ex)) {
        ex->body = NGX_HTTP_IDEMPOTENCY_TOO_LARGE;
    }

    /*
     * make nginx read the body into memory, unless it is a local file that is
     * too large to record and is not an error page; such a file may use
     * sendfile()
     */

    if (ex->body == NGX_HTTP_IDEMPOTENCY_KEPT || ex->upstreamed
        || r->err_status)
    {
        r->main_filter_need_in_memory = 1;
    }

    if (ngx_http_idempotency_open_content(ex) != NGX_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_record_header(r, ex);
}


ngx_int_t
ngx_http_idempotency_receive_body(ngx_http_idempotency_exec_t *ex,
    ngx_chain_t *in)
{
    ngx_buf_t           *b;
    ngx_http_request_t  *r;

    r = ex->request;

    for ( /* void */ ; in && ex->end == NGX_HTTP_IDEMPOTENCY_OPEN;
         in = in->next)
    {
        b = in->buf;

        if (ngx_buf_size(b) && ngx_http_idempotency_take(ex, b) != NGX_OK) {
            return NGX_ERROR;
        }

        ex->flush |= b->flush;

        if (r == r->main ? b->last_buf : b->last_in_chain) {
            ex->end = NGX_HTTP_IDEMPOTENCY_COMPLETE;
        }

        if (ex->upstreamed && r->upstream->cleanup == NULL
            && ngx_buf_special(b) && (b->flush || ex->end))
        {
            return ngx_http_idempotency_upstream_ended(ex, r->upstream);
        }
    }

    if (ex->delivery != NGX_HTTP_IDEMPOTENCY_FORWARD) {
        /* discard any buffers that other filters send after the last buffer */
        ngx_http_idempotency_consume(in);
    }

    return NGX_OK;
}


/*
 * Handles the end of the upstream.  nginx signals the end with a last buffer,
 * or after an error with a flush buffer.
 */

static ngx_int_t
ngx_http_idempotency_upstream_ended(ngx_http_idempotency_exec_t *ex,
    ngx_http_upstream_t *u)
{
    ngx_chain_t  *cl;

    if (ex->end == NGX_HTTP_IDEMPOTENCY_OPEN) {
        ex->reset = 1;
        ex->end = ngx_http_idempotency_bare_refusal(ex)
                  ? NGX_HTTP_IDEMPOTENCY_COMPLETE : NGX_HTTP_IDEMPOTENCY_CUT;
    }

    if (!u->buffering) {
        return NGX_OK;
    }

    /*
     * After a connection reset, ngx_event_pipe() does not pass on its remaining
     * buffers, even if the body is complete.  So take those in pipe->in here.
     * Those in pipe->out are lost, which truncates the body.
     */

    if (u->pipe->out) {
        ex->end = NGX_HTTP_IDEMPOTENCY_CUT;
    }

    for (cl = u->pipe->in; cl; cl = cl->next) {
        if (ngx_http_idempotency_take(ex, cl->buf) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_take(ngx_http_idempotency_exec_t *ex, ngx_buf_t *b)
{
    ex->received += ngx_buf_size(b);

    if (ex->received > ngx_http_idempotency_max_response(ex)
        || !ngx_buf_in_memory(b))
    {
        ex->body = NGX_HTTP_IDEMPOTENCY_TOO_LARGE;
        ex->tail = NULL;
    }

    if (ex->content) {
        ngx_http_idempotency_read_content(ex, b);
    }

    if (ex->delivery >= NGX_HTTP_IDEMPOTENCY_FORWARD) {
        return (ex->body == NGX_HTTP_IDEMPOTENCY_KEPT)
               ? ngx_http_idempotency_copy(ex, b) : NGX_OK;
    }

    /*
     * If the body is too large to record, queue its buffers without copying
     * them.  nginx then cannot refill them until the client has read them.  But
     * copy the last buffer, because it is sent only after nginx has finished
     * with the backend or file.
     */

    if (ex->body != NGX_HTTP_IDEMPOTENCY_KEPT
        && (ex->received != ex->length || !ngx_buf_in_memory(b)))
    {
        return ngx_http_idempotency_enqueue(ex, b);
    }

    if (ngx_http_idempotency_copy(ex, b) != NGX_OK) {
        return NGX_ERROR;
    }

    b->pos = b->last;
    b->file_pos = b->file_last;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_copy(ngx_http_idempotency_exec_t *ex, ngx_buf_t *b)
{
    u_char     *p;
    size_t      n;
    ngx_buf_t  *copy;

    for (p = b->pos; p < b->last; p += n) {

        copy = ngx_http_idempotency_copy_buffer(ex, b->last - p);
        if (copy == NULL) {
            return NGX_ERROR;
        }

        /* a buffer that still has unsent bytes is already in the queue */

        if (copy->pos == copy->last
            && ngx_http_idempotency_enqueue(ex, copy) != NGX_OK)
        {
            return NGX_ERROR;
        }

        n = ngx_min(b->last - p, copy->end - copy->last);
        copy->last = ngx_cpymem(copy->last, p, n);
    }

    return NGX_OK;
}


/*
 * Returns a buffer with free space for the copy of the body.  A body of known
 * length gets a single buffer, unless it is an event stream.
 */

static ngx_buf_t *
ngx_http_idempotency_copy_buffer(ngx_http_idempotency_exec_t *ex, off_t size)
{
    ngx_chain_t  *cl;

    if (ex->tail && ex->tail->buf->last < ex->tail->buf->end) {
        return ex->tail->buf;
    }

    if (ex->length >= ex->received && !ex->events) {
        size += ex->length - ex->received;

    } else if (ex->tail) {
        size = ngx_max(size, ngx_min(ex->received,
                                     NGX_HTTP_IDEMPOTENCY_MAX_BUFFER));
        size = ngx_max(size, NGX_HTTP_IDEMPOTENCY_MIN_BUFFER);
    }

    cl = ngx_alloc_chain_link(ex->request->pool);
    if (cl == NULL) {
        return NULL;
    }

    cl->next = NULL;

    cl->buf = ngx_create_temp_buf(ex->request->pool, (size_t) size);
    if (cl->buf == NULL) {
        return NULL;
    }

    *(ex->tail ? &ex->tail->next : &ex->copy) = cl;
    ex->tail = cl;

    return cl->buf;
}


static ngx_int_t
ngx_http_idempotency_enqueue(ngx_http_idempotency_exec_t *ex, ngx_buf_t *b)
{
    ngx_chain_t  *cl;

    cl = ngx_alloc_chain_link(ex->request->pool);
    if (cl == NULL) {
        return NGX_ERROR;
    }

    cl->buf = b;
    cl->next = NULL;

    *(ex->unsent ? &ex->last_unsent->next : &ex->unsent) = cl;
    ex->last_unsent = cl;

    return NGX_OK;
}
