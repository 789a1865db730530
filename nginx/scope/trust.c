
/*
 * Whether a scope is verified.  The guard keeps the two kinds apart.
 */


#include "scope.h"


static ngx_uint_t ngx_http_idempotency_names_caller(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *expression);
static ngx_uint_t ngx_http_idempotency_has_issuer(ngx_str_t *scope,
    ngx_http_idempotency_key_t *expression, ngx_str_t *issuer);


/* After the expression was evaluated, and ctx->claims_read was updated. */

ngx_uint_t
ngx_http_idempotency_is_verified(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_uint_t origin)
{
    if (expression->verified || expression->unverified) {
        return expression->verified;
    }

    if (origin == NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN) {
        return ctx->claims_read && ctx->conf->verifier && !ctx->fallback;
    }

    return origin != NGX_HTTP_IDEMPOTENCY_FROM_CLIENT
           && ngx_http_idempotency_names_caller(ctx->request, expression);
}


/* In "$account$http_x_api_key", the client chooses all if it has no account. */

static ngx_uint_t
ngx_http_idempotency_names_caller(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *expression)
{
    ngx_uint_t                 *index;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    for (index = expression->value->flushes; *index != (ngx_uint_t) -1; index++)
    {
        if (r->variables[*index].valid && !r->variables[*index].not_found
            && r->variables[*index].len
            && !ngx_http_idempotency_is_from_client(&v[*index].name))
        {
            return 1;
        }
    }

    return 0;
}


/*
 * Was a token's variable read since the last call?  They are not cacheable, so
 * nginx would forget them anyway.
 */

ngx_uint_t
ngx_http_idempotency_claims_read(ngx_http_request_t *r)
{
    ngx_uint_t                         i, read;
    ngx_http_variable_value_t         *value;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;
    read = 0;

    for (i = 0; i < mcf->token_vars.nelts; i++) {
        value = &r->variables[var[i].index];

        read |= value->valid && !value->not_found;

        value->valid = 0;
        value->not_found = 0;
    }

    return read;
}


/*
 * For a scope that is not verified.  It yields only on a store with verified
 * callers: elsewhere, a scope that becomes verified still finds its records.
 *
 * Versions before 0.3 mark no cells.  So a text like $idempotency_caller, which
 * is no ordinary API key, also gets other ids.
 */

ngx_int_t
ngx_http_idempotency_distrust(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope,
    enum idem_trust *trust)
{
    ngx_uint_t                              i;
    ngx_http_idempotency_store_t           *store;
    ngx_http_idempotency_main_conf_t       *mcf;
    ngx_http_idempotency_verified_store_t  *each;

    mcf = ngx_http_get_module_main_conf(ctx->request,
                                        ngx_http_idempotency_module);

    store = ctx->conf->store;
    each = mcf->verified.elts;

    if (expression->unverified) {
        *trust = IDEM_TRUST_ANY;

        return ngx_http_idempotency_set_apart(ctx,
                                        NGX_HTTP_IDEMPOTENCY_UNVERIFIED, scope);
    }

    *trust = IDEM_TRUST_UNVERIFIED;

    for (i = 0; i < mcf->verified.nelts; i++) {

        if (each[i].store != store
            && !(store->uri.len
                 && ngx_http_idempotency_equal(&store->uri,
                                               &each[i].store->uri)))
        {
            continue;
        }

        *trust = IDEM_TRUST_YIELDING;

        if (each[i].verifier && scope->len
            && ngx_http_idempotency_has_issuer(scope, expression,
                                               &each[i].verifier->issuer))
        {
            return ngx_http_idempotency_set_apart(ctx,
                                        NGX_HTTP_IDEMPOTENCY_UNVERIFIED, scope);
        }
    }

    return NGX_OK;
}


/* "ISSUER#", with a "#" that the client sent.  Without "issuer=", any URL. */

static ngx_uint_t
ngx_http_idempotency_has_issuer(ngx_str_t *scope,
    ngx_http_idempotency_key_t *expression, ngx_str_t *issuer)
{
    u_char  *p, *last;

    if (ngx_strchr(expression->text.data, '#')) {
        return 0;
    }

    last = scope->data + scope->len;

    if (issuer->len == 0) {
        p = memmem(scope->data, scope->len, "://", 3);

        return p && ngx_strlchr(p, last, '#');
    }

    for (p = scope->data + issuer->len; p < last; p++) {
        if (*p == '#'
            && ngx_memcmp(p - issuer->len, issuer->data, issuer->len) == 0)
        {
            return 1;
        }
    }

    return 0;
}


ngx_int_t
ngx_http_idempotency_set_apart(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t prefix, ngx_str_t *scope)
{
    ngx_str_t  own;

    own = *scope;

    return ngx_http_idempotency_format(ctx->request->pool, scope,
                                       prefix.len + own.len,
                                       own.len ? "%V%V" : "%V", &prefix, &own);
}


ngx_uint_t
ngx_http_idempotency_is_from_client(ngx_str_t *name)
{
    ngx_str_t  rest;

    return ngx_http_idempotency_after(name, "http_", &rest)
           || ngx_http_idempotency_after(name, "cookie_", &rest)
           || ngx_http_idempotency_after(name, "arg_", &rest)
           || ngx_http_idempotency_is_place(name);
}


/* The variable says where a request goes, and not who sends it. */

ngx_uint_t
ngx_http_idempotency_is_place(ngx_str_t *name)
{
    static ngx_str_t    names[] = {
        ngx_string("host"), ngx_string("http_host"), ngx_string("server_name"),
        ngx_string("uri"), ngx_string("request_uri")
    };
    static ngx_array_t  places = ngx_http_idempotency_array(names);

    return ngx_http_idempotency_is_among(name, &places);
}
