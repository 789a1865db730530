
/*
 * How much a client likes a media type: RFC 9110, section 12.5.1.
 */

#include "base.h"


static ngx_uint_t ngx_http_idempotency_accept_match(u_char *p, u_char *last,
    ngx_str_t *media_type, ngx_uint_t *specific);
static ngx_uint_t ngx_http_idempotency_accept_q(u_char *p, u_char *last);


/*
 * Returns the quality, from 0 to 1000, of the most specific range in Accept
 * that matches the media type.
 */

ngx_uint_t
ngx_http_idempotency_quality(ngx_http_request_t *r, ngx_str_t *media_type)
{
    u_char           *p, *last, *end;
    ngx_uint_t        quality, best, specific;
    ngx_table_elt_t  *h;

    quality = 0;
    best = 0;

    /* r->headers_in.accept exists only in some builds of nginx */

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (!ngx_http_idempotency_key_is(h->key, "Accept")) {
            continue;
        }

        p = h->value.data;
        last = p + h->value.len;

        while (p < last) {
            end = ngx_strlchr(p, last, ',');
            if (end == NULL) {
                end = last;
            }

            if (ngx_http_idempotency_accept_match(p, end, media_type,
                                                  &specific)
                && specific > best)
            {
                best = specific;
                quality = ngx_http_idempotency_accept_q(p, end);
            }

            p = end + 1;
        }
    }

    return quality;
}


static ngx_uint_t
ngx_http_idempotency_accept_match(u_char *p, u_char *last,
    ngx_str_t *media_type, ngx_uint_t *specific)
{
    u_char  *end;
    size_t   len;

    while (p < last && (*p == ' ' || *p == '\t')) {
        p++;
    }

    for (end = p; end < last; end++) {
        if (*end == ';' || *end == ' ' || *end == '\t') {
            break;
        }
    }

    len = end - p;

    if (len == media_type->len
        && ngx_strncasecmp(p, media_type->data, len) == 0)
    {
        *specific = 3;
        return 1;
    }

    if (len == 3 && ngx_memcmp(p, "*/*", 3) == 0) {
        *specific = 1;
        return 1;
    }

    if (len > 2 && len < media_type->len && end[-1] == '*' && end[-2] == '/'
        && ngx_strncasecmp(p, media_type->data, len - 1) == 0)
    {
        *specific = 2;
        return 1;
    }

    return 0;
}


/* Returns 500 for "q=0.5", and 1000 if q is missing or not a number. */

static ngx_uint_t
ngx_http_idempotency_accept_q(u_char *p, u_char *last)
{
    ngx_uint_t  q, unit;

    for ( /* void */ ; p + 2 < last; p++) {

        if ((*p == ';' || *p == ' ') && (p[1] == 'q' || p[1] == 'Q')
            && p[2] == '=')
        {
            break;
        }
    }

    p += 3;

    if (p >= last || *p != '0') {
        return 1000;
    }

    q = 0;
    unit = 100;

    for (p += 2; p < last && *p >= '0' && *p <= '9' && unit; p++) {
        q += (*p - '0') * unit;
        unit /= 10;
    }

    return q;
}
