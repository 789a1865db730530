
/*
 * Making text: a string of known size, or text that grows.
 */


#include "base.h"


#define NGX_HTTP_IDEMPOTENCY_TEXT_CHUNK  16384

/* The longest that one call prints. */
#define NGX_HTTP_IDEMPOTENCY_TEXT_MAX    2048


typedef uintptr_t (*ngx_http_idempotency_escape_pt)(u_char *dst, u_char *src,
    size_t size);


static ngx_int_t ngx_http_idempotency_text_grow(
    ngx_http_idempotency_text_t *text);
static void ngx_http_idempotency_print_escaped(
    ngx_http_idempotency_text_t *text, char *fmt, ngx_str_t *value,
    ngx_http_idempotency_escape_pt escape);


static ngx_int_t
ngx_http_idempotency_text_grow(ngx_http_idempotency_text_t *text)
{
    ngx_chain_t  *cl;

    if (text->failed) {
        return NGX_ERROR;
    }

    if (text->buf
        && text->buf->end - text->buf->last >= NGX_HTTP_IDEMPOTENCY_TEXT_MAX)
    {
        return NGX_OK;
    }

    text->failed = 1;

    cl = ngx_alloc_chain_link(text->pool);
    if (cl == NULL) {
        return NGX_ERROR;
    }

    cl->buf = ngx_create_temp_buf(text->pool,
                                  NGX_HTTP_IDEMPOTENCY_TEXT_CHUNK);
    if (cl->buf == NULL) {
        return NGX_ERROR;
    }

    cl->next = NULL;

    *(text->last ? text->last : &text->first) = cl;
    text->last = &cl->next;
    text->buf = cl->buf;
    text->failed = 0;

    return NGX_OK;
}


void
ngx_http_idempotency_print(ngx_http_idempotency_text_t *text,
    const char *fmt, ...)
{
    u_char   *p;
    va_list   args;

    if (ngx_http_idempotency_text_grow(text) != NGX_OK) {
        return;
    }

    p = text->buf->last;

    va_start(args, fmt);
    text->buf->last = ngx_vslprintf(p, text->buf->end, fmt, args);
    va_end(args);

    text->len += text->buf->last - p;
}


/* As a string of JSON, which is UTF-8: what is not becomes "?". */

void
ngx_http_idempotency_print_text(ngx_http_idempotency_text_t *text,
    ngx_str_t *value)
{
    u_char     *p, *last, *begin;
    ngx_str_t   clean;

    clean.data = ngx_pstrdup(text->pool, value);
    clean.len = value->len;

    if (clean.data == NULL) {
        text->failed = 1;
        return;
    }

    p = clean.data;
    last = p + clean.len;

    while (p < last) {
        begin = p;

        if (*p < 0x80) {
            p++;

        } else if (ngx_utf8_decode(&p, last - p) > 0x10ffff) {
            p = begin + 1;
            *begin = '?';
        }
    }

    ngx_http_idempotency_print_json(text, &clean);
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


void
ngx_http_idempotency_print_html(ngx_http_idempotency_text_t *text,
    ngx_str_t *value)
{
    ngx_http_idempotency_print_escaped(text, "%V", value, ngx_escape_html);
}


static void
ngx_http_idempotency_print_escaped(ngx_http_idempotency_text_t *text, char *fmt,
    ngx_str_t *value, ngx_http_idempotency_escape_pt escape)
{
    ngx_str_t  escaped;

    escaped = *value;
    escaped.len += escape(NULL, value->data, value->len);

    if (escaped.len > value->len) {
        escaped.data = ngx_pnalloc(text->pool, escaped.len);
        if (escaped.data == NULL) {
            text->failed = 1;
            return;
        }

        (void) escape(escaped.data, value->data, value->len);
    }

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
