
/*
 * "idem_serve_stream_uploads on": forwards a very large body while it arrives,
 * so that it cannot fill the disk that guarded requests need.  If the request
 * turns out to be guarded, flow/handler.c undoes this.
 *
 * A smaller body is read whole first, so that a slow client occupies no worker
 * of the API.  So is a body of unknown length, because some servers read a
 * chunked body as empty.
 */


#include "gateway.h"


#define NGX_HTTP_IDEM_SERVE_BUFFERED_MAX  (64 * 1024 * 1024)


/* Runs in each location that the request reaches. */

ngx_int_t
ngx_http_idem_serve_stream_upload(ngx_http_request_t *r)
{
    if (r == r->main && r->request_body == NULL
        && r->headers_in.content_length_n > NGX_HTTP_IDEM_SERVE_BUFFERED_MAX)
    {
        r->request_body_no_buffering = 1;
    }

    return NGX_DECLINED;
}
