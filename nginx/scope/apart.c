
/*
 * Keeps unverified scopes away from the records of verified callers.
 *
 * An id is made of a scope's text alone, and the ids of verified callers must
 * never change.  So it is the unverified scope that gets a prefix, and only if
 * a verified one could have the same text.  That also protects older records.
 */


#include "scope.h"


static ngx_uint_t ngx_http_idempotency_is_ambiguous(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_key_t *expression,
    ngx_str_t *scope, ngx_uint_t mapped);
static ngx_uint_t ngx_http_idempotency_is_credential(ngx_str_t *scope);
static ngx_uint_t ngx_http_idempotency_names_caller(ngx_str_t *scope,
    ngx_str_t *caller);


/* *scope is the value of the expression, and gets a prefix if it needs one. */

ngx_int_t
ngx_http_idempotency_keep_apart(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_uint_t origin, ngx_str_t *scope)
{
    ngx_str_t                          caller;
    ngx_uint_t                         mapped;
    ngx_http_idempotency_main_conf_t  *mcf;

    if (origin >= NGX_HTTP_IDEMPOTENCY_FROM_AUTH || expression->verified
        || scope->len == 0)
    {
        return NGX_OK;
    }

    /* it may come from the token's claims, but must not name another caller */

    mapped = (origin == NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN
              && ctx->conf->verifier);

    if (!ngx_http_idempotency_is_ambiguous(ctx, expression, scope, mapped)) {
        return NGX_OK;
    }

    if (mapped) {
        mcf = ngx_http_get_module_main_conf(ctx->request,
                                            ngx_http_idempotency_module);

        if (ngx_http_complex_value(ctx->request, mcf->caller->value, &caller)
            != NGX_OK)
        {
            return NGX_ERROR;
        }

        if (ngx_http_idempotency_names_caller(scope, &caller)) {
            return NGX_OK;
        }
    }

    return ngx_http_idempotency_set_apart(ctx, "unverified", scope);
}


/* No field of a request has a NUL.  Stored ids depend on this form. */

ngx_int_t
ngx_http_idempotency_set_apart(ngx_http_idempotency_ctx_t *ctx, char *group,
    ngx_str_t *scope)
{
    ngx_str_t  own;

    own = *scope;

    return ngx_http_idempotency_format(ctx->request->pool, scope,
                                       ngx_strlen(group) + 1 + own.len,
                                       own.len ? "%s%Z%V" : "%s%Z",
                                       group, &own);
}


/* Two names may stand for one store.  NULL stands for any. */

ngx_uint_t
ngx_http_idempotency_same_store(ngx_http_idempotency_store_t *a,
    ngx_http_idempotency_store_t *b)
{
    return a == b || a == NULL || b == NULL
           || (a->uri.len && ngx_http_idempotency_equal(&a->uri, &b->uri));
}


/* Could a verified caller have this scope? */

static ngx_uint_t
ngx_http_idempotency_is_ambiguous(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope, ngx_uint_t mapped)
{
    ngx_uint_t                         i;
    ngx_array_t                       *verified;
    ngx_http_idempotency_pattern_t    *pattern;
    ngx_http_idempotency_main_conf_t  *mcf;

    /* a caller of an OpenID issuer, whom another gateway may verify */
    static ngx_str_t  openid = ngx_string("\0://\0#\0");

    if (memchr(scope->data, '#', scope->len)
        && ngx_http_idempotency_matches(&openid, scope))
    {
        return 1;
    }

    mcf = ngx_http_get_module_main_conf(ctx->request,
                                        ngx_http_idempotency_module);

    verified = &mcf->scopes[NGX_HTTP_IDEMPOTENCY_VERIFIED];
    pattern = verified->elts;

    for (i = 0; i < verified->nelts; i++) {

        if (mapped && expression == ctx->conf->scope && !pattern[i].caller) {

            /* it counts as verified, and has a pattern of its own */

            continue;
        }

        if (pattern[i].open
            && (expression->text.data[0] != '$'
                || ngx_http_idempotency_is_credential(scope)))
        {
            /* no account is named with the operator's prefix, or a scheme */

            continue;
        }

        if (ngx_http_idempotency_same_store(pattern[i].store, ctx->conf->store)
            && ngx_http_idempotency_matches(&pattern[i].text, scope))
        {
            return 1;
        }
    }

    return 0;
}


ngx_uint_t
ngx_http_idempotency_matches(ngx_str_t *pattern, ngx_str_t *scope)
{
    size_t   len;
    u_char  *piece, *any, *end, *p, *last;

    end = pattern->data + pattern->len;
    p = scope->data;
    last = p + scope->len;

    for (piece = pattern->data; /* void */; piece = any + 1) {
        any = ngx_strlchr(piece, end, '\0');
        len = (any ? any : end) - piece;

        if (any == NULL) {
            return len <= (size_t) (last - p)
                   && ngx_memcmp(last - len, piece, len) == 0
                   && (piece != pattern->data || len == scope->len);
        }

        p = memmem(p, last - p, piece, len);

        if (p == NULL || (piece == pattern->data && p != scope->data)) {
            return 0;
        }

        p += len;
    }
}


/* It ends with an ordinary "Authorization" value, which is nobody's name. */

static ngx_uint_t
ngx_http_idempotency_is_credential(ngx_str_t *scope)
{
    u_char     *space;
    ngx_str_t  *scheme;

    static ngx_str_t  schemes[] = {
        ngx_string("Bearer"), ngx_string("Basic"), ngx_string("Token"),
        ngx_string("ApiKey"), ngx_null_string
    };

    space = memrchr(scope->data, ' ', scope->len);

    for (scheme = schemes; space && scheme->len; scheme++) {

        if ((size_t) (space - scope->data) >= scheme->len
            && ngx_strncasecmp(space - scheme->len, scheme->data, scheme->len)
               == 0)
        {
            return 1;
        }
    }

    return 0;
}


/* The caller is in the scope, and not as the beginning of a longer subject. */

static ngx_uint_t
ngx_http_idempotency_names_caller(ngx_str_t *scope, ngx_str_t *caller)
{
    u_char  *p;

    p = caller->len ? memmem(scope->data, scope->len, caller->data, caller->len)
                    : NULL;
    if (p == NULL) {
        return 0;
    }

    p += caller->len;

    return p == scope->data + scope->len
           || !(ngx_http_idempotency_is_name(*p) || *p == '-' || *p == '.'
                || *p == '@');
}


/* p is at a "$" in a directive's argument.  Returns what follows the name. */

u_char *
ngx_http_idempotency_skip_variable(u_char *p, ngx_str_t *name)
{
    ngx_uint_t  braces;

    braces = (p[1] == '{');
    p += 1 + braces;

    name->data = p;

    while (ngx_http_idempotency_is_name(*p)) {
        p++;
    }

    name->len = p - name->data;

    return p + (braces && *p == '}');
}
