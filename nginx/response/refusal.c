
/*
 * Detects that an HTTP/2 backend has refused a request.  After REFUSED_STREAM,
 * or a GOAWAY whose last stream id is below the request's, the backend has not
 * processed the request (RFC 9113, section 8.7).  nginx only logs these frames,
 * so this file parses them too.
 *
 * HAProxy also sends REFUSED_STREAM if its server dies while handling the
 * request.  So that frame counts only with "idempotency_refused_stream
 * not-executed".
 */


#include "response.h"


#define NGX_HTTP_IDEMPOTENCY_PREFACE    "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

#define NGX_HTTP_IDEMPOTENCY_FRAME_HEADER    9

#define NGX_HTTP_IDEMPOTENCY_HEADERS         1
#define NGX_HTTP_IDEMPOTENCY_RST_STREAM      3
#define NGX_HTTP_IDEMPOTENCY_GOAWAY          7

#define NGX_HTTP_IDEMPOTENCY_REFUSED_STREAM  7


#define ngx_http_idempotency_uint24(p)                                        \
    ((size_t) (p)[0] << 16 | (size_t) (p)[1] << 8 | (p)[2])

#define ngx_http_idempotency_uint31(p)                                        \
    ((size_t) ((p)[0] & 0x7f) << 24 | ngx_http_idempotency_uint24((p) + 1))


struct ngx_http_idempotency_frames_s {
    ngx_http_handler_pt   process_header;

    /* our HEADERS frame; nginx writes the stream's id there when it sends it */
    u_char               *request;

    /* the number of the current try, from r->upstream_states->nelts */
    ngx_uint_t            try;
    ngx_uint_t            answered;  /* the response has begun */

    /*
     * "start" holds the current frame's header and first four payload bytes;
     * "received" counts the frame's bytes so far
     */
    u_char                start[NGX_HTTP_IDEMPOTENCY_FRAME_HEADER + 4];
    size_t                received;
};


static ngx_int_t ngx_http_idempotency_read_frames(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_is_refusal(
    ngx_http_idempotency_frames_t *frames);


/* Call it when the upstream has created its request. */

ngx_int_t
ngx_http_idempotency_watch_frames(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex)
{
    size_t      len;
    u_char     *p;
    ngx_buf_t  *b;

    ex->frames = NULL;

    b = u->request_bufs ? u->request_bufs->buf : NULL;
    len = sizeof(NGX_HTTP_IDEMPOTENCY_PREFACE) - 1;

    if (b == NULL || (size_t) (b->last - b->pos) < len
        || ngx_memcmp(b->pos, NGX_HTTP_IDEMPOTENCY_PREFACE, len) != 0)
    {
        return NGX_OK;
    }

    for (p = b->pos + len; b->last - p >= NGX_HTTP_IDEMPOTENCY_FRAME_HEADER; ) {

        if (p[3] != NGX_HTTP_IDEMPOTENCY_HEADERS) {
            p += NGX_HTTP_IDEMPOTENCY_FRAME_HEADER
                 + ngx_http_idempotency_uint24(p);
            continue;
        }

        ex->frames = ngx_pcalloc(ex->request->pool,
                                 sizeof(ngx_http_idempotency_frames_t));
        if (ex->frames == NULL) {
            return NGX_ERROR;
        }

        ex->frames->request = p;
        ex->frames->process_header = u->process_header;
        u->process_header = ngx_http_idempotency_read_frames;

        break;
    }

    return NGX_OK;
}


/*
 * Scans the received frames for a refusal, and then calls nginx's parser.  No
 * byte is scanned twice: until a response begins, that parser consumes all
 * bytes.
 */

static ngx_int_t
ngx_http_idempotency_read_frames(ngx_http_request_t *r)
{
    u_char                         *p;
    ngx_buf_t                      *b;
    ngx_http_idempotency_exec_t    *ex;
    ngx_http_idempotency_frames_t  *frames;

    ex = ngx_http_idempotency_get_exec(r);
    frames = ex->frames;
    b = &r->upstream->buffer;

    if (frames->try != r->upstream_states->nelts) {
        frames->try = r->upstream_states->nelts;
        frames->answered = 0;
        frames->received = 0;
    }

    for (p = b->pos; p < b->last && !frames->answered; p++) {

        if (frames->received < sizeof(frames->start)) {
            frames->start[frames->received] = *p;
        }

        if (++frames->received < NGX_HTTP_IDEMPOTENCY_FRAME_HEADER) {
            continue;
        }

        if (frames->start[3] <= NGX_HTTP_IDEMPOTENCY_HEADERS) {
            frames->answered = 1;

        } else if (frames->received
                   == NGX_HTTP_IDEMPOTENCY_FRAME_HEADER
                      + ngx_http_idempotency_uint24(frames->start))
        {
            if (ngx_http_idempotency_is_refusal(frames)) {
                ex->refused_try = frames->try;
                ex->refusal_counts = ex->conf->settings.trusts_refusals
                            || frames->start[3] == NGX_HTTP_IDEMPOTENCY_GOAWAY;
            }

            frames->received = 0;
        }
    }

    return frames->process_header(r);
}


static ngx_uint_t
ngx_http_idempotency_is_refusal(ngx_http_idempotency_frames_t *frames)
{
    size_t   len, ours, stream, word;
    u_char  *p;

    p = frames->start;

    len = ngx_http_idempotency_uint24(p);
    stream = ngx_http_idempotency_uint31(p + 5);
    word = ngx_http_idempotency_uint31(p + NGX_HTTP_IDEMPOTENCY_FRAME_HEADER);
    ours = ngx_http_idempotency_uint31(frames->request + 5);

    if (p[3] == NGX_HTTP_IDEMPOTENCY_GOAWAY) {
        return len >= 8 && stream == 0 && word < ours;
    }

    return p[3] == NGX_HTTP_IDEMPOTENCY_RST_STREAM && len == 4 && stream == ours
           && p[NGX_HTTP_IDEMPOTENCY_FRAME_HEADER] == 0
           && word == NGX_HTTP_IDEMPOTENCY_REFUSED_STREAM;
}
