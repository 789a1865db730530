
/*
 * Refuses a scope that may have been computed before the token was verified.
 *
 * A "set" in the "server" block runs before nginx has chosen the location.
 * $idempotency_caller is still empty then, so all callers would get one scope.
 *
 * nginx does not track which variables were computed from which.  So if a
 * variable of the token was read that early, a scope is accepted in only two
 * cases: it contains that variable's verified value, or its variables have the
 * same values when computed again.
 */


#include "scope.h"
#include "../counters/counters.h"


#define ngx_http_idempotency_in_word(ch)                                      \
    (ngx_http_idempotency_is_name(ch) || (ch) == '.')


/* A token's variable that was read without its verified value. */
typedef struct {
    ngx_uint_t  index;
    /* no location has verified a token that gives the variable a value */
    ngx_uint_t  unverified;
    /* the variable was read only where "idempotency_token off" applies */
    ngx_uint_t  in_vain;
    /*
     * the request's arguments or headers have changed since the first read of
     * any variable of the token
     */
    ngx_uint_t  rewritten;
} ngx_http_idempotency_missed_t;


static ngx_int_t ngx_http_idempotency_find_missed(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_reads_t *reads,
    ngx_str_t *scope, ngx_http_idempotency_missed_t *missed);
static ngx_uint_t ngx_http_idempotency_ignores_jwt(ngx_http_request_t *r,
    ngx_str_t *scope);
static ngx_uint_t ngx_http_idempotency_has_word(ngx_str_t *text,
    ngx_str_t *word);
static ngx_int_t ngx_http_idempotency_find_stale(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_complex_value_t *expression,
    ngx_http_idempotency_missed_t *missed, ngx_uint_t *stale);
static ngx_uint_t ngx_http_idempotency_may_be_stale(ngx_http_request_t *r,
    ngx_http_variable_t *v, ngx_http_variable_value_t *used,
    ngx_http_variable_value_t *again, ngx_uint_t rewritten);


/*
 * Checks the value of a scope or namespace expression, right after its
 * evaluation.  The value must not depend on a skipped "set", or on a token's
 * variable that was read before the token was verified.  If it may, this logs
 * the reason and returns NGX_ERROR.  In observe mode it only logs, and returns
 * NGX_OK.
 */

ngx_int_t
ngx_http_idempotency_check_stale(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_str_t *scope)
{
    ngx_int_t                       rc;
    ngx_uint_t                      stale;
    ngx_http_request_t             *r;
    ngx_http_variable_t            *v;
    ngx_http_core_main_conf_t      *cmcf;
    ngx_http_idempotency_reads_t   *reads;
    ngx_http_idempotency_missed_t   missed;

    r = ctx->request;

    reads = ngx_http_idempotency_find_reads(r);
    if (reads == NULL) {
        return ngx_http_idempotency_check_skipped(ctx, expression);
    }

    rc = ngx_http_idempotency_find_missed(ctx, reads, scope, &missed);

    if (rc == NGX_OK) {
        rc = ngx_http_idempotency_find_stale(ctx, expression, &missed, &stale);
    }

    if (rc != NGX_OK) {
        return (rc == NGX_DECLINED)
               ? ngx_http_idempotency_check_skipped(ctx, expression)
               : NGX_ERROR;
    }

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    ngx_http_idempotency_warn_about(r, ctx->conf->watch,
                                    IDEM_WARN_TOKEN_READ_EARLY,
                                    &v[missed.index].name);

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: the scope is refused, because it depends on "
                  "$%V, and $%V was read before the token was verified",
                  &v[stale].name, &v[missed.index].name);

    return ngx_http_idempotency_refuse_scope(ctx);
}


/*
 * Searches for a variable of the token that was read too early, before
 * verification, so that the scope lacks its value.  Returns NGX_OK and fills in
 * *missed, or NGX_DECLINED if there is none.
 */

static ngx_int_t
ngx_http_idempotency_find_missed(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_reads_t *reads, ngx_str_t *scope,
    ngx_http_idempotency_missed_t *missed)
{
    ngx_str_t                          value;
    ngx_uint_t                         i, is_missed;
    ngx_http_request_t                *r;
    ngx_http_idempotency_read_t       *read;
    ngx_http_idempotency_verifier_t   *verifier;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    r = ctx->request;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;
    verifier = ngx_http_idempotency_current_verifier(r);

    for (i = 0; i < mcf->token_vars.nelts; i++) {
        read = &reads->each[i];

        /*
         * if this location verifies no token, use an earlier location's value
         */

        value = read->verified;

        if (verifier
            && ngx_http_idempotency_token_value(r, verifier, i, &value)
               != NGX_OK)
        {
            return NGX_ERROR;
        }

        if (value.len == 0) {
            is_missed = read->empty && verifier == NULL
                        && ngx_http_idempotency_ignores_jwt(r, scope);

        } else if (ngx_http_idempotency_equal(&read->verified, &value)) {
            is_missed = (read->empty || read->varied)
                        && !ngx_http_idempotency_has_word(scope, &value);

        } else {
            is_missed = read->empty || read->verified.len;
        }

        if (is_missed) {
            missed->index = var[i].index;
            missed->unverified = (value.len == 0);
            missed->in_vain = missed->unverified && !read->early;
            missed->rewritten = (reads->checksum
                                 != ngx_http_idempotency_request_checksum(r));
            return NGX_OK;
        }
    }

    return NGX_DECLINED;
}


/*
 * Tells whether the request has a JWT that the scope does not contain.  In a
 * location that verifies no token, a "map" may make the scope from an API key
 * or from the raw token.  But a caller who sends a JWT is identified by that
 * JWT, so the scope must contain it.
 */

static ngx_uint_t
ngx_http_idempotency_ignores_jwt(ngx_http_request_t *r, ngx_str_t *scope)
{
    ngx_str_t                           jwt, rest;
    ngx_uint_t                          i;
    ngx_http_idempotency_bearer_t       bearer;
    ngx_http_idempotency_verifier_t   **verifiers;
    ngx_http_idempotency_main_conf_t   *mcf;

    /* a verifier without sources looks for the token in "Authorization" */

    static ngx_http_idempotency_verifier_t  plain;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    verifiers = mcf->verifiers.elts;

    for (i = 0; i <= mcf->verifiers.nelts; i++) {
        bearer.verifier = (i < mcf->verifiers.nelts) ? verifiers[i] : &plain;

        /* "eyJ" is the base64url of a brace, a quote and a letter */

        if (ngx_http_idempotency_find_token(r, &bearer, &jwt)
            == NGX_HTTP_IDEMPOTENCY_JWT_OK
            && ngx_http_idempotency_after(&jwt, "eyJ", &rest)
            && !ngx_http_idempotency_has_word(scope, &jwt))
        {
            return 1;
        }
    }

    return 0;
}


/*
 * Tells whether the text contains "word" as a whole word.  Dots count as
 * letters, so the account "1" is not found in "127.0.0.1 ".
 */

static ngx_uint_t
ngx_http_idempotency_has_word(ngx_str_t *text, ngx_str_t *word)
{
    size_t  begin, end;

    for (begin = 0, end = word->len; end <= text->len; begin++, end++) {

        if ((begin == 0 || !ngx_http_idempotency_in_word(text->data[begin - 1]))
            && (end == text->len
                || !ngx_http_idempotency_in_word(text->data[end]))
            && ngx_memcmp(text->data + begin, word->data, word->len) == 0)
        {
            return 1;
        }
    }

    return 0;
}


/*
 * Searches for a variable that may have been computed before the token was
 * verified.  Returns NGX_OK and sets *stale to its index.  To see which
 * variables the expression reads, this clears all cached values and evaluates
 * the expression again.
 */

static ngx_int_t
ngx_http_idempotency_find_stale(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_idempotency_missed_t *missed,
    ngx_uint_t *stale)
{
    ngx_int_t                        rc;
    ngx_str_t                        value;
    ngx_log_t                       *log;
    ngx_uint_t                       i, level, is_stale;
    ngx_http_request_t              *r;
    ngx_http_variable_t             *v;
    ngx_http_variable_value_t       *used, *again;
    ngx_http_core_main_conf_t       *cmcf;
    ngx_http_idempotency_scratch_t   scratch;

    r = ctx->request;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    used = r->variables;

    if (ngx_http_idempotency_scratch_begin(r, &scratch) != NGX_OK) {
        return NGX_ERROR;
    }

    again = r->variables;
    ngx_memzero(again, cmcf->variables.nelts * sizeof(*again));

    /*
     * suppress nginx's warnings about uninitialized variables during this
     * evaluation
     */

    log = r->connection->log;
    level = log->log_level;
    log->log_level = ngx_min(level, NGX_LOG_ERR);

    rc = ngx_http_idempotency_expand(ctx, expression, &value);

    log->log_level = level;
    ngx_http_idempotency_scratch_end(r, &scratch);

    if (rc != NGX_OK) {
        return NGX_ERROR;
    }

    rc = NGX_DECLINED;

    for (i = 0; i < cmcf->variables.nelts; i++) {

        if (!again[i].valid && !again[i].not_found) {
            continue;
        }

        /*
         * accept the scope: no token was verified, but the scope uses variable
         * i, which nginx's access control has set
         */

        if (missed->unverified && !used[i].not_found && used[i].len
            && ngx_http_idempotency_is_from_login(r, &v[i]))
        {
            return NGX_DECLINED;
        }

        /*
         * Skip the other variables if missed->in_vain is set.  The token's
         * variable was then read only under "idempotency_token off", for
         * example by an inherited "limit_req".  Such a read does not count as
         * too early.
         */

        is_stale = (i == missed->index)
                   ? again[i].not_found
                   : !missed->in_vain
                     && ngx_http_idempotency_may_be_stale(r, &v[i], &used[i],
                                                 &again[i], missed->rewritten);
        if (is_stale) {
            *stale = i;
            rc = NGX_OK;
        }
    }

    return rc;
}


static ngx_uint_t
ngx_http_idempotency_may_be_stale(ngx_http_request_t *r, ngx_http_variable_t *v,
    ngx_http_variable_value_t *used, ngx_http_variable_value_t *again,
    ngx_uint_t rewritten)
{
    ngx_uint_t  same;

    if (ngx_http_idempotency_key_is(v->name, "uri")
        || ngx_http_idempotency_key_is(v->name, "document_uri"))
    {
        return r->internal;
    }

    same = used->valid && !used->not_found && !again->not_found
           && again->len == used->len
           && (used->len == 0
               || ngx_memcmp(again->data, used->data, used->len) == 0);

    if (v->flags & NGX_HTTP_VAR_PREFIX) {

        /*
         * a variable such as $http_x or $arg_x can have been computed before
         * the token was verified only if the request was rewritten, or if "set"
         * has replaced its value
         */

        return rewritten || (!same && !used->not_found && used->len);
    }

    if (!(v->flags & NGX_HTTP_VAR_CHANGEABLE)) {
        return 0;
    }

    /*
     * The value that the scope used is stale if it differs from the recomputed
     * one ("again").  Two empty values count as equal only if they point to the
     * same constant of a "map".  That is because a variable that only "set" or
     * a similar directive fills is always empty when recomputed.
     */

    return !same
           || (used->len == 0
               && (again->data != used->data
                   || again->data == ngx_http_variable_null_value.data));
}
