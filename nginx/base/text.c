
/*
 * Making text: a string of known size, or text that grows.
 */


#include "base.h"
#include "../../src/base/utf8.h"


#define NGX_HTTP_IDEMPOTENCY_TEXT_CHUNK  16384


typedef uintptr_t (*ngx_http_idempotency_escape_pt)(u_char *dst, u_char *src,
    size_t size);


static ngx_int_t ngx_http_idempotency_text_grow(
    ngx_http_idempotency_text_t *text, size_t size);
static void ngx_http_idempotency_print_escaped(
    ngx_http_idempotency_text_t *text, char *fmt, ngx_str_t *value,
    ngx_http_idempotency_escape_pt escape);


static ngx_int_t
ngx_http_idempotency_text_grow(ngx_http_idempotency_text_t *text, size_t size)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl;

    b = ngx_create_temp_buf(text->pool, size);
    if (b == NULL) {
        return NGX_ERROR;
    }

    /* nginx refuses to send an empty buffer */

    if (text->buf && text->buf->last == text->buf->pos) {
        *text->buf = *b;
        return NGX_OK;
    }

    cl = ngx_alloc_chain_link(text->pool);
    if (cl == NULL) {
        return NGX_ERROR;
    }

    cl->buf = b;
    cl->next = NULL;

    *(text->last ? text->last : &text->first) = cl;
    text->last = &cl->next;
    text->buf = b;

    return NGX_OK;
}


/* Text that reaches the buffer's end may be cut, so it goes into a new one. */

void
ngx_http_idempotency_print(ngx_http_idempotency_text_t *text,
    const char *fmt, ...)
{
    size_t    size;
    u_char   *p;
    va_list   args;

    for (size = NGX_HTTP_IDEMPOTENCY_TEXT_CHUNK; !text->failed; size *= 2) {

        if (text->buf) {
            va_start(args, fmt);
            p = ngx_vslprintf(text->buf->last, text->buf->end, fmt, args);
            va_end(args);

            if (p < text->buf->end) {
                text->len += p - text->buf->last;
                text->buf->last = p;
                return;
            }
        }

        text->failed = (ngx_http_idempotency_text_grow(text, size) != NGX_OK);
    }
}


/*
 * As a string of JSON.  Prometheus escapes a label's value alike where there
 * are no control characters, and a row's names have none.
 */

void
ngx_http_idempotency_print_json(ngx_http_idempotency_text_t *text,
    ngx_str_t *value)
{
    ngx_http_idempotency_print_escaped(text, "\"%V\"", value, ngx_escape_json);
}


/* A comma, and a member that is a string or null. */

void
ngx_http_idempotency_print_member(ngx_http_idempotency_text_t *text,
    char *member, const char *value)
{
    ngx_http_idempotency_print(text, ",\"%s\":", member);
    ngx_http_idempotency_print_string(text, value);
}


void
ngx_http_idempotency_print_string(ngx_http_idempotency_text_t *text,
    const char *value)
{
    ngx_str_t  s;

    if (value == NULL) {
        ngx_http_idempotency_print(text, "null");
        return;
    }

    s.data = (u_char *) value;
    s.len = ngx_strlen(value);

    ngx_http_idempotency_print_json(text, &s);
}


void
ngx_http_idempotency_print_html(ngx_http_idempotency_text_t *text,
    ngx_str_t *value)
{
    ngx_http_idempotency_print_escaped(text, "%V", value, ngx_escape_html);
}


/* Bytes that are not UTF-8 become "?". */

static void
ngx_http_idempotency_print_escaped(ngx_http_idempotency_text_t *text, char *fmt,
    ngx_str_t *value, ngx_http_idempotency_escape_pt escape)
{
    ngx_str_t  escaped;

    escaped.len = value->len + escape(NULL, value->data, value->len);

    escaped.data = ngx_pnalloc(text->pool, escaped.len);
    if (escaped.data == NULL) {
        text->failed = 1;
        return;
    }

    (void) escape(escaped.data, value->data, value->len);
    idem_utf8_repair(escaped.data, escaped.len);

    ngx_http_idempotency_print(text, fmt, &escaped);
}


/* Prints at most max bytes into a new string; a null byte follows it. */

ngx_int_t
ngx_http_idempotency_format(ngx_pool_t *pool, ngx_str_t *s, size_t max,
    const char *fmt, ...)
{
    u_char   *p;
    va_list   args;

    p = ngx_pnalloc(pool, max + 1);
    if (p == NULL) {
        return NGX_ERROR;
    }

    va_start(args, fmt);
    s->len = ngx_vslprintf(p, p + max, fmt, args) - p;
    va_end(args);

    s->data = p;
    p[s->len] = '\0';

    return NGX_OK;
}
