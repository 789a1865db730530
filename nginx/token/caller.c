
/*
 * The bearer token of a request.  It is judged once, when the guard or a
 * variable first needs it, and the result lasts as long as the request: a token
 * that expires during an upload does not change the scope.
 */


#include "token.h"


static ngx_http_idempotency_loc_conf_t *ngx_http_idempotency_token_conf(
    ngx_http_request_t *r);
static void ngx_http_idempotency_bearer_mark(void *data);
static u_char *ngx_http_idempotency_bearer_value(
    ngx_http_idempotency_bearer_t *bearer, ngx_uint_t n);
static const char *ngx_http_idempotency_bearer_lacks(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_http_idempotency_key_t *scope);


/* NGX_OK; NGX_DECLINED, and *found says why; or NGX_ERROR. */

ngx_int_t
ngx_http_idempotency_check_token(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found)
{
    ngx_http_idempotency_bearer_t  *bearer;

    if (conf->lacks_token && !conf->observe) {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the scope is taken from a token, but the "
                      "guarded location has no \"idempotency_token\" to verify "
                      "that token");
        return NGX_ERROR;
    }

    if (conf->verifier == NULL) {
        return NGX_OK;
    }

    bearer = ngx_http_idempotency_bearer(r, conf->verifier);
    if (bearer == NULL) {
        return NGX_ERROR;
    }

    found->detail = bearer->detail;

    if (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        found->detail =
                  bearer->verified.other_purpose
                  ? "The token's typ says that it is not an access token."
                  : ngx_http_idempotency_bearer_lacks(r, bearer, conf->scope);

        if (found->detail == NULL) {
            return NGX_OK;
        }
    }

    found->result = (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_ABSENT)
                    ? IDEM_RESULT_MISSING
                    : IDEM_RESULT_INVALID;
    found->code = (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY)
                  ? IDEM_PROBLEM_TOKEN_KEY_UNKNOWN
                  : IDEM_PROBLEM_TOKEN_INVALID;

    return NGX_DECLINED;
}


/*
 * 1: the location verifies tokens, and the request has no credential or one
 * that is no JWT.  0: it has a JWT, good or bad, or none is verified.  Or
 * NGX_ERROR.
 */

ngx_int_t
ngx_http_idempotency_lacks_jwt(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_idempotency_bearer_t  *bearer;

    if (conf->verifier == NULL) {
        return 0;
    }

    bearer = ngx_http_idempotency_bearer(r, conf->verifier);
    if (bearer == NULL) {
        return NGX_ERROR;
    }

    return bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_ABSENT
           || bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_OPAQUE;
}


/* Returns what idem_jwt_tenants() has found in the verified token, if any. */

struct idem_bytes
ngx_http_idempotency_token_tenants(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    u_char                            *p, *last;
    ngx_http_idempotency_bearer_t     *bearer;
    ngx_http_idempotency_main_conf_t  *mcf;

    bearer = ngx_http_idempotency_bearer(r, conf->verifier);

    if (bearer == NULL || bearer->result != NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        return (struct idem_bytes) { NULL, 0 };
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    p = ngx_http_idempotency_bearer_value(bearer, mcf->token_vars.nelts);
    last = bearer->verified.values.data + bearer->verified.values.len;

    return (struct idem_bytes) { p, p ? last - p : 0 };
}


ngx_int_t
ngx_http_idempotency_token_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_str_t                         value;
    ngx_http_idempotency_verifier_t  *verifier;

    r = r->main;
    verifier = ngx_http_idempotency_current_verifier(r);

    if (ngx_http_idempotency_token_value(r, verifier, data, &value) != NGX_OK
        || ngx_http_idempotency_note_read(r, verifier, data, &value) != NGX_OK)
    {
        return NGX_ERROR;
    }

    v->data = value.data;
    v->len = value.len;
    v->valid = 1;
    v->no_cacheable = 0;
    v->not_found = (value.len == 0);

    return NGX_OK;
}


ngx_http_idempotency_verifier_t *
ngx_http_idempotency_current_verifier(ngx_http_request_t *r)
{
    return ngx_http_idempotency_token_conf(r)->verifier;
}


/* The location that guards decides, also after an internal redirect. */

static ngx_http_idempotency_loc_conf_t *
ngx_http_idempotency_token_conf(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_loc_conf_t  *conf;

    ctx = ngx_http_idempotency_get_ctx(r);
    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    return (ctx && ctx->conf->verifier) ? ctx->conf : conf;
}


/* Of the n-th of mcf->token_vars.  Empty without a verifier or a good token. */

ngx_int_t
ngx_http_idempotency_token_value(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier, ngx_uint_t n, ngx_str_t *value)
{
    ngx_http_idempotency_bearer_t  *bearer;

    ngx_str_set(value, "");

    if (verifier == NULL) {
        return NGX_OK;
    }

    bearer = ngx_http_idempotency_bearer(r, verifier);
    if (bearer == NULL) {
        return NGX_ERROR;
    }

    if (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_OK
        && !bearer->verified.other_purpose)
    {
        value->data = ngx_http_idempotency_bearer_value(bearer, n);
        value->len = (*value->data == NGX_HTTP_IDEMPOTENCY_UNUSABLE)
                     ? 0 : ngx_strlen(value->data);
    }

    return NGX_OK;
}


/* Kept among the pool's cleanups, which internal redirects do not clear. */

ngx_http_idempotency_bearer_t *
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
    bearer->detail = NULL;
    bearer->result = ngx_http_idempotency_find_token(r, bearer, &bearer->token);

    if (bearer->result == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        bearer->result = ngx_http_idempotency_verify_token(r, bearer,
                                                           &bearer->token);
    }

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


/* NULL: there are not so many. */

static u_char *
ngx_http_idempotency_bearer_value(ngx_http_idempotency_bearer_t *bearer,
    ngx_uint_t n)
{
    u_char  *p, *last;

    p = bearer->verified.values.data;
    last = p + bearer->verified.values.len;

    for ( /* void */ ; n && p < last; n--) {
        p += ngx_strlen(p) + 1;
    }

    return (p < last) ? p : NULL;
}


/*
 * All tokens that lack a claim of the scope would share their keys.  A claim
 * may be optional only beside another one, which is not the issuer.  Returns
 * what is wrong, or NULL.
 */

static const char *
ngx_http_idempotency_bearer_lacks(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_http_idempotency_key_t *scope)
{
    u_char                             first;
    ngx_uint_t                         i, present, absent;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    static const char  lacks[] =
        "The token lacks the claim that names the caller.";

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;

    present = 0;
    absent = 0;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (!ngx_http_idempotency_uses(scope, var[i].index)) {
            continue;
        }

        first = *ngx_http_idempotency_bearer_value(bearer, i);

        if (first == NGX_HTTP_IDEMPOTENCY_UNUSABLE) {
            return "The token lacks the claim that names the caller as one "
                   "string or integer, without control characters.";
        }

        if (first == '\0' && !var[i].optional) {
            return lacks;
        }

        present |= (first != '\0' && !var[i].issuer);
        absent |= (first == '\0');
    }

    return (absent && !present) ? lacks : NULL;
}
