
/*
 * Decides whether a scope is verified.  The guard keeps the records of verified
 * and unverified scopes apart.
 */


#include "scope.h"


static ngx_uint_t ngx_http_idempotency_actual_origin(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *expression);
static enum idem_trust ngx_http_idempotency_judge_unknown(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope);
static enum idem_trust ngx_http_idempotency_distrust(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_key_t *expression,
    ngx_str_t *scope);


/*
 * Sets *trust for the expression, which is conf's scope, fallback scope or
 * former scope.  The expression's value is in *scope, and gets a prefix if the
 * scope is declared "unverified".
 */

ngx_int_t
ngx_http_idempotency_judge_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope,
    enum idem_trust *trust)
{
    if (ngx_http_idempotency_check_stale(ctx, expression->value, scope)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_lacks_user(ctx, expression)) {
        ngx_log_error(NGX_LOG_ERR, ctx->request->connection->log, 0,
                      "idempotency: a scope uses $idempotency_user, so the "
                      "location that claims the key needs "
                      "\"idempotency_whoami\"");
        return NGX_ERROR;
    }

    if (expression->unverified) {
        *trust = IDEM_TRUST_ANY;

        return ngx_http_idempotency_set_apart(ctx,
                                        NGX_HTTP_IDEMPOTENCY_UNVERIFIED, scope);
    }

    switch (expression->verified
            ? NGX_HTTP_IDEMPOTENCY_FROM_AUTH
            : ngx_http_idempotency_actual_origin(ctx->request, expression))
    {
    case NGX_HTTP_IDEMPOTENCY_FROM_CLIENT:
        *trust = ngx_http_idempotency_distrust(ctx, expression, scope);
        break;

    case NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN:
        *trust = ngx_http_idempotency_judge_unknown(ctx, conf, expression,
                                                    scope);
        break;

    default:
        *trust = IDEM_TRUST_VERIFIED;
    }

    return NGX_OK;
}


/*
 * Returns where the expression's variables got their values in this request.
 * Empty variables are ignored: if $account is empty, all of
 * "$account$http_x_api_key" comes from the client.
 */

static ngx_uint_t
ngx_http_idempotency_actual_origin(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *expression)
{
    ngx_uint_t                        *index, i, origin;
    ngx_http_variable_t               *v;
    ngx_http_variable_value_t         *value;
    ngx_http_core_main_conf_t         *cmcf;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    var = mcf->token_vars.elts;
    origin = NGX_HTTP_IDEMPOTENCY_FROM_CLIENT;

    for (index = expression->value->flushes;
         index && *index != (ngx_uint_t) -1;
         index++)
    {
        v = (ngx_http_variable_t *) cmcf->variables.elts + *index;
        value = &r->variables[*index];

        if (value->not_found || value->len == 0) {
            continue;
        }

        if ((ngx_int_t) *index == mcf->user_index) {
            return NGX_HTTP_IDEMPOTENCY_FROM_AUTH;
        }

        for (i = 0; i < mcf->token_vars.nelts; i++) {
            if ((ngx_uint_t) var[i].index == *index) {
                return NGX_HTTP_IDEMPOTENCY_FROM_TOKEN;
            }
        }

        if (origin != NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN
            && !ngx_http_idempotency_is_from_client(&v->name))
        {
            origin = ngx_http_idempotency_is_from_login(r, v)
                     ? NGX_HTTP_IDEMPOTENCY_FROM_AUTH
                     : NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN;
        }
    }

    return origin;
}


/*
 * Returns the trust level for a scope whose source is hidden by a "map" or
 * "set".  The usual result is IDEM_TRUST_UNVERIFIED, which cannot use the
 * entries that a verified caller has stored.
 */

static enum idem_trust
ngx_http_idempotency_judge_unknown(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope)
{
    if (expression == conf->former_scope) {
        return (ctx->fallback || conf->scope->unverified)
               ? ngx_http_idempotency_distrust(ctx, expression, scope)
               : IDEM_TRUST_UNVERIFIED;
    }

    /*
     * After a login, the scope may be the logged-in caller's name.  So return
     * IDEM_TRUST_ANY, which can also use the records of verified callers from
     * other locations.  "nginx -t" can warn of this (IDEM_WARN_TRUST_UNKNOWN).
     * But if this location verifies no tokens, do not trust a scope that
     * imitates the caller's name from a token.
     */

    if (conf->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN
        && (conf->verifier
            || (ngx_http_idempotency_has_login(ctx->request)
                && ngx_http_idempotency_distrust(ctx, expression, scope)
                   != IDEM_TRUST_SUSPECT)))
    {
        return IDEM_TRUST_ANY;
    }

    /*
     * the client may have chosen the scope: it should come from a login such as
     * "auth_request", but the request has not passed that login
     */

    if (conf->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_AUTH
        || conf->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_ROUTE)
    {
        return ngx_http_idempotency_distrust(ctx, expression, scope);
    }

    return IDEM_TRUST_UNVERIFIED;
}


/*
 * Returns the trust level for a scope that the client may have chosen.  The
 * scope's entries in the store are marked as unverified only if the store also
 * has verified callers.  Otherwise they stay unmarked, so that they remain
 * usable if the scope becomes verified later.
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

        /*
         * When a token names the caller, the name contains the token's issuer
         * and a "#".  Return IDEM_TRUST_SUSPECT for a scope that imitates such
         * a name, unless the configured expression itself contains a "#".
         */

        if (conf->verifier && ngx_strchr(expression->text.data, '#') == NULL
            && idem_http_distrust_scope(ngx_http_idempotency_bytes(scope),
                          ngx_http_idempotency_bytes(&conf->verifier->issuer))
               == IDEM_TRUST_SUSPECT)
        {
            return IDEM_TRUST_SUSPECT;
        }

        trust = IDEM_TRUST_COMPETING;
    }

    return trust;
}


/*
 * Makes the scope's digest.  A record stores one for each internal redirect
 * that replays must repeat.  One bit is flipped for a verified scope, so that
 * its digest differs from that of an equal unverified scope.
 */

ngx_int_t
ngx_http_idempotency_scope_digest(ngx_str_t *scope, enum idem_trust trust,
    struct idem_fingerprint *digest)
{
    if (idem_fingerprint_make(ngx_http_idempotency_bytes(scope), NULL, digest)
        != IDEM_OK)
    {
        return NGX_ERROR;
    }

    digest->b[0] ^= (trust == IDEM_TRUST_VERIFIED);

    return NGX_OK;
}


/*
 * Compares a scope with a stored digest.  Returns NGX_DECLINED if the scopes
 * differ, or if the stored scope is verified and the argument "trust" is
 * neither IDEM_TRUST_VERIFIED nor IDEM_TRUST_ANY.
 */

ngx_int_t
ngx_http_idempotency_scope_matches(ngx_str_t *scope, enum idem_trust trust,
    struct idem_fingerprint *stored)
{
    struct idem_fingerprint  digest;

    if (ngx_http_idempotency_scope_digest(scope, IDEM_TRUST_ANY, &digest)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (trust == IDEM_TRUST_VERIFIED || trust == IDEM_TRUST_ANY) {
        digest.b[0] ^= (digest.b[0] ^ stored->b[0]) & 1;
    }

    return ngx_memcmp(&digest, stored, sizeof(digest)) ? NGX_DECLINED : NGX_OK;
}


/*
 * Tells whether both locations use the same store.  Stores with different names
 * count as the same if their URIs are equal.
 */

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


/*
 * Tells whether the variable with this name says where a request goes, rather
 * than who sends it.
 */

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
