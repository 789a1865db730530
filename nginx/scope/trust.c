
/*
 * Whether a scope is verified.  The guard keeps the two kinds apart.
 */


#include "scope.h"


static ngx_uint_t ngx_http_idempotency_names_caller(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *expression);
static enum idem_trust ngx_http_idempotency_distrust(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_key_t *expression,
    ngx_str_t *scope);
static ngx_uint_t ngx_http_idempotency_has_issuer(ngx_str_t *scope,
    ngx_http_idempotency_key_t *expression, ngx_str_t *issuer);


/* *scope is the expression's value.  It gets a prefix if it is "unverified". */

ngx_int_t
ngx_http_idempotency_judge_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_uint_t origin, ngx_str_t *scope,
    enum idem_trust *trust)
{
    *trust = IDEM_TRUST_ANY;

    if (expression->unverified) {
        return ngx_http_idempotency_set_apart(ctx,
                                        NGX_HTTP_IDEMPOTENCY_UNVERIFIED, scope);
    }

    if (expression->verified
        || (origin >= NGX_HTTP_IDEMPOTENCY_FROM_AUTH
            && ngx_http_idempotency_names_caller(ctx->request, expression)))
    {
        *trust = IDEM_TRUST_VERIFIED;

    } else if (origin != NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN) {
        *trust = ngx_http_idempotency_distrust(ctx, expression, scope);

    } else if (ctx->conf->verifier == NULL
               && ngx_http_idempotency_distrust(ctx, expression, scope)
                  == IDEM_TRUST_SUSPECT)
    {
        /* wherever a token's name comes from, it is not from a token */

        *trust = IDEM_TRUST_UNVERIFIED;
    }

    return NGX_OK;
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
 * Cells are marked only on a store with verified callers: elsewhere, a scope
 * that becomes verified still finds its records.  Versions before 0.3 mark
 * none, so a text like $idempotency_caller cannot use those either.
 */

static enum idem_trust
ngx_http_idempotency_distrust(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope)
{
    ngx_uint_t                              i;
    enum idem_trust                         trust;
    ngx_http_idempotency_loc_conf_t        *conf;
    ngx_http_idempotency_main_conf_t       *mcf;
    ngx_http_idempotency_verified_store_t  *each;

    mcf = ngx_http_get_module_main_conf(ctx->request,
                                        ngx_http_idempotency_module);

    each = mcf->verified.elts;
    trust = IDEM_TRUST_UNVERIFIED;

    for (i = 0; i < mcf->verified.nelts; i++) {
        conf = each[i].conf;

        if (!ngx_http_idempotency_same_store(conf, ctx->conf)) {
            continue;
        }

        if (conf->verifier && scope->len
            && ngx_http_idempotency_has_issuer(scope, expression,
                                               &conf->verifier->issuer))
        {
            return IDEM_TRUST_SUSPECT;
        }

        trust = IDEM_TRUST_COMPETING;
    }

    return trust;
}


/* Two names may stand for one store. */

ngx_uint_t
ngx_http_idempotency_same_store(ngx_http_idempotency_loc_conf_t *a,
    ngx_http_idempotency_loc_conf_t *b)
{
    return a->store && b->store
           && (a->store == b->store
               || (a->store->uri.len
                   && ngx_http_idempotency_equal(&a->store->uri,
                                                 &b->store->uri)));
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
        ngx_string("uri"), ngx_string("request_uri"), ngx_string("scheme")
    };
    static ngx_array_t  places = ngx_http_idempotency_array(names);

    return ngx_http_idempotency_is_among(name, &places);
}
