
/*
 * Refuses a scope that may have been computed before the token was verified.
 *
 * A "set" in "server" runs before nginx has chosen the location, so it finds
 * $idempotency_caller empty, and all callers would get one scope.  nginx does
 * not tell where the value of a variable goes.  So after such an early read,
 * the scope must either contain the verified value all the same, or consist of
 * variables that come out the same when they are computed again.
 */


#include "scope.h"
#include "../counters/counters.h"


#define ngx_http_idempotency_in_word(ch)                                      \
    (ngx_http_idempotency_is_name(ch) || (ch) == '.')


static ngx_int_t ngx_http_idempotency_find_missed(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_reads_t *reads,
    ngx_str_t *scope, ngx_uint_t *missed);
static ngx_uint_t ngx_http_idempotency_ignores_jwt(ngx_http_request_t *r,
    ngx_str_t *scope);
static ngx_uint_t ngx_http_idempotency_has_word(ngx_str_t *text,
    ngx_str_t *word);
static ngx_int_t ngx_http_idempotency_find_stale(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_complex_value_t *expression,
    ngx_uint_t missed, ngx_uint_t rewritten, ngx_uint_t *stale);
static ngx_uint_t ngx_http_idempotency_is_reproduced(
    ngx_http_variable_value_t *used, ngx_http_variable_value_t *again);


/*
 * The expression was just evaluated.  It is a scope, or a namespace within
 * one.  Returns NGX_OK, or NGX_ERROR after it has logged why.
 */

ngx_int_t
ngx_http_idempotency_check_stale(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_str_t *scope)
{
    ngx_int_t                      rc;
    ngx_uint_t                     missed, stale, rewritten;
    ngx_http_request_t            *r;
    ngx_http_variable_t           *v;
    ngx_http_core_main_conf_t     *cmcf;
    ngx_http_idempotency_reads_t  *reads;

    r = ctx->request;

    reads = ngx_http_idempotency_find_reads(r);
    if (reads == NULL) {
        return NGX_OK;
    }

    rc = ngx_http_idempotency_find_missed(ctx, reads, scope, &missed);

    if (rc == NGX_OK) {
        rewritten = (reads->checksum
                     != ngx_http_idempotency_request_checksum(r));

        rc = ngx_http_idempotency_find_stale(ctx, expression, missed,
                                             rewritten, &stale);
    }

    if (rc != NGX_OK) {
        return (rc == NGX_DECLINED) ? NGX_OK : NGX_ERROR;
    }

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    ngx_http_idempotency_warn_about(r, ctx->conf->watch,
                                    NGX_HTTP_IDEMPOTENCY_TOKEN_READ_EARLY,
                                    &v[missed].name);

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: the scope is refused, because it depends on "
                  "$%V, and $%V was read before the token was verified",
                  &v[stale].name, &v[missed].name);

    return ctx->conf->observe ? NGX_OK : NGX_ERROR;
}


/*
 * NGX_OK: *missed is the index of a token's variable that was read without its
 * verified value, which the scope lacks.  NGX_DECLINED: there is none.
 */

static ngx_int_t
ngx_http_idempotency_find_missed(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_reads_t *reads, ngx_str_t *scope, ngx_uint_t *missed)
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

        if (!read->done) {
            continue;
        }

        if (ngx_http_idempotency_token_value(r, verifier, i, &value) != NGX_OK)
        {
            return NGX_ERROR;
        }

        if (verifier == NULL) {
            is_missed = !read->varied && read->last.len == 0
                        && ngx_http_idempotency_ignores_jwt(r, scope);

        } else if (value.len == 0) {
            is_missed = 0;

        } else if (ngx_http_idempotency_equal(&read->last, &value)) {
            is_missed = read->varied
                        && !ngx_http_idempotency_has_word(scope, &value);

        } else {
            is_missed = 1;
        }

        if (is_missed) {
            *missed = var[i].index;
            return NGX_OK;
        }
    }

    return NGX_DECLINED;
}


/*
 * Where no token is verified, a "map" may well fall back on an API key, a login
 * or the token itself.  Otherwise a request with a JWT has lost its caller.
 */

static ngx_uint_t
ngx_http_idempotency_ignores_jwt(ngx_http_request_t *r, ngx_str_t *scope)
{
    ngx_str_t         jwt;
    ngx_table_elt_t  *h;

    h = r->headers_in.authorization;

    if (h == NULL || ngx_http_idempotency_has_login(r)) {
        return 0;
    }

    /* the base64url of a brace, a quote and a letter */

    jwt.data = ngx_strnstr(h->value.data, " eyJ", h->value.len);
    if (jwt.data == NULL) {
        return 0;
    }

    jwt.data++;
    jwt.len = h->value.data + h->value.len - jwt.data;

    return !ngx_http_idempotency_has_word(scope, &jwt);
}


/* The account "1" is no word of "127.0.0.1 ". */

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
 * Evaluates the expression once more, without the values that nginx has cached,
 * and then puts those back.  A variable that has a value again was read.
 * NGX_OK: *stale is the index of one that may hold an early read's result.
 */

static ngx_int_t
ngx_http_idempotency_find_stale(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_uint_t missed,
    ngx_uint_t rewritten, ngx_uint_t *stale)
{
    size_t                      size;
    ngx_int_t                   rc;
    ngx_str_t                   value;
    ngx_uint_t                  i, is_stale;
    ngx_http_request_t         *r;
    ngx_http_variable_t        *v;
    ngx_http_variable_value_t  *used, *again;
    ngx_http_core_main_conf_t  *cmcf;

    r = ctx->request;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    size = cmcf->variables.nelts * sizeof(ngx_http_variable_value_t);

    again = ngx_pcalloc(r->pool, size);
    if (again == NULL) {
        return NGX_ERROR;
    }

    used = r->variables;

    r->variables = again;
    rc = ngx_http_idempotency_expand(ctx, expression, &value);
    r->variables = used;

    if (rc != NGX_OK) {
        return NGX_ERROR;
    }

    for (i = 0; i < cmcf->variables.nelts; i++) {

        if (!again[i].valid && !again[i].not_found) {
            continue;
        }

        if (i == missed) {
            is_stale = again[i].not_found;

        } else if (v[i].flags & NGX_HTTP_VAR_PREFIX) {

            /* such as $http_x and $arg_x, unless "set" has replaced them */

            is_stale = rewritten
                       || (used[i].valid && !used[i].not_found && used[i].len
                           && !ngx_http_idempotency_is_reproduced(&used[i],
                                                                  &again[i]));

        } else {
            is_stale = (v[i].flags & NGX_HTTP_VAR_CHANGEABLE)
                       && !ngx_http_idempotency_is_reproduced(&used[i],
                                                              &again[i]);
        }

        if (is_stale) {
            *stale = i;
            return NGX_OK;
        }
    }

    return NGX_DECLINED;
}


/* A variable that only gets its value from "set" or its like is empty again. */

static ngx_uint_t
ngx_http_idempotency_is_reproduced(ngx_http_variable_value_t *used,
    ngx_http_variable_value_t *again)
{
    return used->valid && !used->not_found && !again->not_found
           && again->len && again->len == used->len
           && ngx_memcmp(again->data, used->data, used->len) == 0;
}
