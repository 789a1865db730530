
/*
 * The bearer token of a request.  It is judged once, when the guard or a
 * variable first needs it, and the result lasts as long as the request: a token
 * that expires during an upload does not change the scope.
 */


#include "token.h"


typedef struct {
    ngx_http_idempotency_verifier_t  *verifier;
    ngx_http_idempotency_jwt_e        result;
    ngx_http_idempotency_verified_t   verified;
} ngx_http_idempotency_bearer_t;


static ngx_http_idempotency_bearer_t *ngx_http_idempotency_bearer(
    ngx_http_request_t *r, ngx_http_idempotency_verifier_t *verifier);
static void ngx_http_idempotency_bearer_mark(void *data);
static ngx_http_idempotency_jwt_e ngx_http_idempotency_bearer_verify(
    ngx_http_request_t *r, ngx_http_idempotency_verifier_t *verifier,
    ngx_http_idempotency_verified_t *verified);
static u_char *ngx_http_idempotency_bearer_value(
    ngx_http_idempotency_bearer_t *bearer, ngx_uint_t n);
static ngx_uint_t ngx_http_idempotency_bearer_fills(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_http_idempotency_key_t *scope);


static const char  *ngx_http_idempotency_jwt_details[] = {
    [NGX_HTTP_IDEMPOTENCY_JWT_ABSENT] =
        "The request has no bearer token.",
    [NGX_HTTP_IDEMPOTENCY_JWT_TOO_LONG] =
        "The token is longer than 16 kB.",
    [NGX_HTTP_IDEMPOTENCY_JWT_MALFORMED] =
        "The token is not a well-formed JWT, signed with RS, PS, ES or HS.",
    [NGX_HTTP_IDEMPOTENCY_JWT_EXPIRED] =
        "The token has expired. Get a new one, and retry with the same key.",
    [NGX_HTTP_IDEMPOTENCY_JWT_EARLY] =
        "The token is not valid yet.",
    [NGX_HTTP_IDEMPOTENCY_JWT_ISSUER] =
        "The token is from another issuer.",
    [NGX_HTTP_IDEMPOTENCY_JWT_AUDIENCE] =
        "The token is for another audience.",
    [NGX_HTTP_IDEMPOTENCY_JWT_ALGORITHM] =
        "The token names an algorithm that its signing key is not for.",
    [NGX_HTTP_IDEMPOTENCY_JWT_SIGNATURE] =
        "The token's signature is wrong.",
    [NGX_HTTP_IDEMPOTENCY_JWT_NO_CALLER] =
        "The token lacks the claim that names the caller.",
    [NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY] = NULL
};


/* NGX_OK; NGX_DECLINED, and *found says why; or NGX_ERROR. */

ngx_int_t
ngx_http_idempotency_check_token(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found)
{
    ngx_http_idempotency_jwt_e      result;
    ngx_http_idempotency_bearer_t  *bearer;

    if (conf->lacks_token && !conf->observe) {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the scope is taken from a token, but the "
                      "guarded location has no \"idempotency_token\"");
        return NGX_ERROR;
    }

    if (conf->verifier == NULL) {
        return NGX_OK;
    }

    bearer = ngx_http_idempotency_bearer(r, conf->verifier);
    if (bearer == NULL) {
        return NGX_ERROR;
    }

    result = bearer->result;

    if (result == NGX_HTTP_IDEMPOTENCY_JWT_OK) {

        if (ngx_http_idempotency_bearer_fills(r, bearer, conf->scope)) {
            return NGX_OK;
        }

        result = NGX_HTTP_IDEMPOTENCY_JWT_NO_CALLER;
    }

    found->result = (result == NGX_HTTP_IDEMPOTENCY_JWT_ABSENT)
                    ? NGX_HTTP_IDEMPOTENCY_MISSING
                    : NGX_HTTP_IDEMPOTENCY_INVALID;
    found->code = (result == NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY)
                  ? IDEM_PROBLEM_TOKEN_KEY_UNKNOWN
                  : IDEM_PROBLEM_TOKEN_INVALID;
    found->detail = ngx_http_idempotency_jwt_details[result];

    return NGX_DECLINED;
}


ngx_int_t
ngx_http_idempotency_token_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_bearer_t    *bearer;
    ngx_http_idempotency_loc_conf_t  *conf;

    /* the location that guards decides, also after an internal redirect */

    ctx = ngx_http_idempotency_get_ctx(r);

    conf = (ctx && ctx->conf->verifier)
           ? ctx->conf
           : ngx_http_get_module_loc_conf(r->main, ngx_http_idempotency_module);

    v->not_found = 1;

    if (conf->verifier == NULL) {
        return NGX_OK;
    }

    bearer = ngx_http_idempotency_bearer(r->main, conf->verifier);
    if (bearer == NULL) {
        return NGX_ERROR;
    }

    if (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        v->data = ngx_http_idempotency_bearer_value(bearer, data);
        v->len = ngx_strlen(v->data);
        v->valid = 1;
        v->no_cacheable = 0;
        v->not_found = (v->len == 0);
    }

    return NGX_OK;
}


/* Kept among the pool's cleanups, which internal redirects do not clear. */

static ngx_http_idempotency_bearer_t *
ngx_http_idempotency_bearer(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier)
{
    ngx_pool_cleanup_t             *cln;
    ngx_http_idempotency_bearer_t  *bearer;

    for (cln = r->pool->cleanup; cln; cln = cln->next) {
        bearer = cln->data;

        if (cln->handler == ngx_http_idempotency_bearer_mark
            && bearer->verifier == verifier)
        {
            return bearer;
        }
    }

    cln = ngx_pool_cleanup_add(r->pool, sizeof(ngx_http_idempotency_bearer_t));
    if (cln == NULL) {
        return NULL;
    }

    bearer = cln->data;

    bearer->verifier = verifier;
    bearer->result = ngx_http_idempotency_bearer_verify(r, verifier,
                                                        &bearer->verified);

    if (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_ERROR) {
        return NULL;
    }

    cln->handler = ngx_http_idempotency_bearer_mark;

    return bearer;
}


static void
ngx_http_idempotency_bearer_mark(void *data)
{
    /* void */
}


static ngx_http_idempotency_jwt_e
ngx_http_idempotency_bearer_verify(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier,
    ngx_http_idempotency_verified_t *verified)
{
    u_char                            digest[IDEM_SHA256_LEN];
    ngx_str_t                         token;
    ngx_table_elt_t                  *h;
    ngx_http_idempotency_jwt_e        rc;
    ngx_http_idempotency_verified_t  *cached;

    h = r->headers_in.authorization;

    if (h == NULL || h->value.len < 7
        || ngx_strncasecmp(h->value.data, (u_char *) "Bearer ", 7) != 0)
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_ABSENT;
    }

    token.data = h->value.data + 7;
    token.len = h->value.len - 7;

    while (token.len && token.data[0] == ' ') {
        token.data++;
        token.len--;
    }

    if (token.len > NGX_HTTP_IDEMPOTENCY_JWT_MAX) {
        return NGX_HTTP_IDEMPOTENCY_JWT_TOO_LONG;
    }

    if (!EVP_Digest(token.data, token.len, digest, NULL, verifier->sha256,
                    NULL))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
    }

    cached = ngx_http_idempotency_cache_find(&verifier->cache, digest);

    if (cached) {
        *verified = *cached;
        verified->values.data = ngx_pstrdup(r->pool, &cached->values);

        return verified->values.data ? NGX_HTTP_IDEMPOTENCY_JWT_OK
                                     : NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
    }

    rc = ngx_http_idempotency_jwt_verify(r, verifier, &token, verified);

    if (rc == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        ngx_http_idempotency_cache_add(&verifier->cache, digest, verified,
                                       r->connection->log);
    }

    return rc;
}


static u_char *
ngx_http_idempotency_bearer_value(ngx_http_idempotency_bearer_t *bearer,
    ngx_uint_t n)
{
    u_char  *p;

    for (p = bearer->verified.values.data; n; n--) {
        p += ngx_strlen(p) + 1;
    }

    return p;
}


/* All tokens that lack a claim of the scope would share their keys. */

static ngx_uint_t
ngx_http_idempotency_bearer_fills(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_http_idempotency_key_t *scope)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (ngx_http_idempotency_uses(scope, var[i].index)
            && *ngx_http_idempotency_bearer_value(bearer, i) == '\0')
        {
            return 0;
        }
    }

    return 1;
}
