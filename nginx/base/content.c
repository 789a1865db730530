
/* Helpers that send the module's own responses to the client. */

#include "base.h"


ngx_chain_t *
ngx_http_idempotency_chain(ngx_http_request_t *r, u_char *data, size_t len)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl;

    b = ngx_calloc_buf(r->pool);
    if (b == NULL) {
        return NULL;
    }

    if (len) {
        b->pos = data;
        b->last = data + len;
        b->start = b->pos;
        b->end = b->last;
        b->memory = 1;
    }

    b->last_buf = 1;
    b->last_in_chain = 1;

    cl = ngx_alloc_chain_link(r->pool);
    if (cl == NULL) {
        return NULL;
    }

    cl->buf = b;
    cl->next = NULL;

    return cl;
}


/* Marks the buffers as sent. */

void
ngx_http_idempotency_consume(ngx_chain_t *in)
{
    for ( /* void */ ; in; in = in->next) {
        in->buf->pos = in->buf->last;
        in->buf->file_pos = in->buf->file_last;
    }
}


/* "type" is a Content-Type, and may have parameters such as charset. */

void
ngx_http_idempotency_set_content(ngx_http_request_t *r, ngx_uint_t status,
    char *type, off_t len)
{
    r->headers_out.status = status;
    r->headers_out.content_length_n = len;
    r->headers_out.content_type.data = (u_char *) type;
    r->headers_out.content_type.len = ngx_strlen(type);
    r->headers_out.content_type_len = strcspn(type, ";");
    r->headers_out.content_type_lowcase = NULL;
}


ngx_int_t
ngx_http_idempotency_send_all(ngx_http_request_t *r, ngx_chain_t *out)
{
    ngx_int_t  rc;

    rc = ngx_http_send_header(r);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only) {
        return rc;
    }

    return ngx_http_output_filter(r, out);
}


/*
 * Accepts only GET and HEAD, and discards the request's body.  Returns NGX_OK,
 * or the status that the handler must return.
 */

ngx_int_t
ngx_http_idempotency_only_get(ngx_http_request_t *r)
{
    if (r->method & (NGX_HTTP_GET|NGX_HTTP_HEAD)) {
        return ngx_http_discard_request_body(r);
    }

    if (ngx_http_idempotency_add_field(r, "Allow", "GET, HEAD") != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return NGX_HTTP_NOT_ALLOWED;
}


/* Sends the text as a 200 response, with security headers. */

ngx_int_t
ngx_http_idempotency_send_page(ngx_http_request_t *r,
    ngx_http_idempotency_text_t *text, char *type, char *security_policy)
{
    if (text->failed || text->buf == NULL
        || ngx_http_idempotency_add_field(r, "X-Content-Type-Options",
                                          "nosniff")
           != NGX_OK
        || ngx_http_idempotency_add_field(r, "Vary", "Accept") != NGX_OK
        || ngx_http_idempotency_add_field(r, "Content-Security-Policy",
                                          security_policy)
           != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    ngx_http_idempotency_set_content(r, NGX_HTTP_OK, type, text->len);

    text->buf->last_buf = (r == r->main) ? 1 : 0;
    text->buf->last_in_chain = 1;

    return ngx_http_idempotency_send_all(r, text->first);
}
