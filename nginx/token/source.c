
/*
 * Where a request carries its token: "Authorization: Bearer", or the first of
 * the configured header fields and cookies that it has.
 */


#include "token.h"


static ngx_int_t ngx_http_idempotency_from_source(ngx_http_request_t *r,
    ngx_http_idempotency_source_t *source, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_from_cookies(ngx_str_t *line,
    ngx_str_t *name, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_take_value(u_char *p, u_char *last,
    ngx_str_t *value);
static ngx_str_t ngx_http_idempotency_trim(u_char *p, u_char *last);
static ngx_str_t ngx_http_idempotency_take_scheme(ngx_str_t *value);


/* Sets *token, or else bearer->detail. */

ngx_http_idempotency_jwt_e
ngx_http_idempotency_find_token(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_str_t *token)
{
    ngx_str_t                       scheme;
    ngx_uint_t                      i, n;
    ngx_http_idempotency_source_t  *source;

    source = bearer->verifier->sources.elts;
    n = bearer->verifier->sources.nelts;

    ngx_str_null(token);

    if (n == 0 && r->headers_in.authorization) {
        *token = r->headers_in.authorization->value;
    }

    for (i = 0; i < n && token->len == 0; i++) {

        if (ngx_http_idempotency_from_source(r, &source[i], token) != NGX_OK) {
            bearer->detail = "The request has two different tokens in header "
                             "fields or cookies of one name.";
            return NGX_HTTP_IDEMPOTENCY_JWT_INVALID;
        }
    }

    scheme = ngx_http_idempotency_take_scheme(token);

    if (ngx_http_idempotency_key_is(scheme, "DPoP")) {
        bearer->detail = "DPoP is not supported: the gateway would have to "
                         "check its proof with auth_request.";
        return NGX_HTTP_IDEMPOTENCY_JWT_INVALID;
    }

    if (n ? token->len != 0 : ngx_http_idempotency_key_is(scheme, "Bearer")) {
        return NGX_HTTP_IDEMPOTENCY_JWT_OK;
    }

    bearer->detail = n ? "The request lacks the header field or cookie with "
                         "the token."
                       : "The request has no bearer token.";

    return NGX_HTTP_IDEMPOTENCY_JWT_ABSENT;
}


/*
 * Reads the token from one header field or cookie.  Returns NGX_DECLINED if the
 * request has two different values for it.  Idem and the backend might pick
 * different ones, and the response would be recorded for the wrong caller.
 */

static ngx_int_t
ngx_http_idempotency_from_source(ngx_http_request_t *r,
    ngx_http_idempotency_source_t *source, ngx_str_t *value)
{
    ngx_int_t         rc;
    ngx_table_elt_t  *h;

    static ngx_str_t  cookie = ngx_string("cookie");

    ngx_str_null(value);

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (!ngx_http_idempotency_is_field(h, source->cookie ? &cookie
                                                             : &source->name))
        {
            continue;
        }

        rc = source->cookie
             ? ngx_http_idempotency_from_cookies(&h->value, &source->name,
                                                 value)
             : ngx_http_idempotency_take_value(h->value.data,
                                               h->value.data + h->value.len,
                                               value);
        if (rc != NGX_OK) {
            return rc;
        }
    }

    return NGX_OK;
}


/*
 * Reads all cookies with this name from a Cookie header, and returns
 * NGX_DECLINED if their values differ.  nginx's own cookie parser ignores the
 * case of names, and finds only the first.
 */

static ngx_int_t
ngx_http_idempotency_from_cookies(ngx_str_t *line, ngx_str_t *name,
    ngx_str_t *value)
{
    u_char     *p, *end, *equals, *last;
    ngx_str_t   found;

    last = line->data + line->len;

    for (p = line->data; p < last; p = end + (end < last)) {

        end = ngx_strlchr(p, last, ';');
        end = end ? end : last;

        equals = ngx_strlchr(p, end, '=');
        if (equals == NULL) {
            continue;
        }

        found = ngx_http_idempotency_trim(p, equals);

        if (ngx_http_idempotency_equal(&found, name)
            && ngx_http_idempotency_take_value(equals + 1, end, value)
               != NGX_OK)
        {
            return NGX_DECLINED;
        }
    }

    return NGX_OK;
}


/*
 * Sets *value to the text, without spaces and quotes around it.  Returns
 * NGX_DECLINED if *value already holds a different text.
 */

static ngx_int_t
ngx_http_idempotency_take_value(u_char *p, u_char *last, ngx_str_t *value)
{
    ngx_str_t  found;

    found = ngx_http_idempotency_trim(p, last);

    if (found.len >= 2 && found.data[0] == '"'
        && found.data[found.len - 1] == '"')
    {
        found.data++;
        found.len -= 2;
    }

    if (value->data && !ngx_http_idempotency_equal(value, &found)) {
        return NGX_DECLINED;
    }

    *value = found;

    return NGX_OK;
}


static ngx_str_t
ngx_http_idempotency_trim(u_char *p, u_char *last)
{
    while (p < last && (*p == ' ' || *p == '\t')) {
        p++;
    }

    while (p < last && (last[-1] == ' ' || last[-1] == '\t')) {
        last--;
    }

    return (ngx_str_t) { last - p, p };
}


/* Removes a first word such as "Bearer" from *value, and returns it. */

static ngx_str_t
ngx_http_idempotency_take_scheme(ngx_str_t *value)
{
    size_t     n;
    ngx_str_t  scheme;

    for (n = 0; n < value->len; n++) {

        if (value->data[n] == ' ') {
            scheme = (ngx_str_t) { n, value->data };
            *value = ngx_http_idempotency_trim(value->data + n,
                                               value->data + value->len);
            return scheme;
        }

        if (value->data[n] == '.') {
            break;
        }
    }

    return (ngx_str_t) ngx_null_string;
}
