
/*
 * Signs in an execution that its retries will go wrong: they will have another
 * scope, callers share one, or a replay will sign a user in again.  They are
 * found in the scope's value, so a "map" hides none.
 */


#include "response.h"


/* "Often" is 10 of a worker's 100 executions in a row. */
#define NGX_HTTP_IDEMPOTENCY_WINDOW  100
#define NGX_HTTP_IDEMPOTENCY_OFTEN   10

/* After the first window, one scope of so many is searched. */
#define NGX_HTTP_IDEMPOTENCY_SAMPLE  61

/* A shorter cookie may be part of a scope by chance. */
#define NGX_HTTP_IDEMPOTENCY_COOKIE_MIN  8


static ngx_uint_t ngx_http_idempotency_watch_scope(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_uint_t ngx_http_idempotency_scope_signed(ngx_str_t *scope);
static ngx_uint_t ngx_http_idempotency_scope_expires(ngx_str_t *scope,
    ngx_msec_t ttl);
static ngx_uint_t ngx_http_idempotency_renews(ngx_http_request_t *r,
    ngx_str_t *set_cookie, ngx_str_t *scope);


/*
 * Called with the header of an execution's response.  Only requests that the
 * backend has accepted count, so that strangers cannot raise a warning.
 */

void
ngx_http_idempotency_watch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                        scoped;
    ngx_table_elt_t                  *h;
    ngx_http_idempotency_loc_conf_t  *conf;

    if (r->headers_out.status >= NGX_HTTP_BAD_REQUEST) {
        return;
    }

    ngx_http_idempotency_watch_tenants(r, ctx);

    conf = ctx->conf;

    scoped = !ctx->refused && ngx_http_idempotency_watch_scope(r, ctx);

    ngx_http_idempotency_each_field(h, &r->headers_out.headers) {

        if (!h->hash || !ngx_http_idempotency_key_is(h->key, "Set-Cookie")) {
            continue;
        }

        if (scoped && ngx_http_idempotency_renews(r, &h->value, &ctx->scope)) {
            ngx_http_idempotency_warn(r, conf->watch,
                                      NGX_HTTP_IDEMPOTENCY_SCOPE_RENEWED);
        }

        if (!conf->watch->session_logged
            && !idem_http_is_hidden(&conf->rules,
                                    ngx_http_idempotency_bytes(&h->key))
            && idem_http_is_session_cookie(
                   ngx_http_idempotency_bytes(&h->value)))
        {
            conf->watch->session_logged = 1;

            ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                          "idempotency: a guarded response sets a session "
                          "cookie, and a replay would undo a logout; do not "
                          "guard logins, or use \"idempotency_hide_header "
                          "Set-Cookie\"");
        }
    }
}


/* Returns 0 if the scope names no caller. */

static ngx_uint_t
ngx_http_idempotency_watch_scope(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                     n;
    ngx_http_idempotency_watch_t  *watch;

    static ngx_str_t  cookie = ngx_string("cookie");

    watch = ctx->conf->watch;
    n = watch->executions++;

    if (n % NGX_HTTP_IDEMPOTENCY_WINDOW == 0) {
        watch->empty = 0;
    }

    if (!ctx->fallback
        && ngx_http_idempotency_scope_empty(r, ctx->conf->scope))
    {

        /* where the body is part of the key, only its sender can repeat it */

        if (!ctx->conf->key_space_body
            && (++watch->empty == NGX_HTTP_IDEMPOTENCY_OFTEN
                || ngx_http_idempotency_count_fields(r, &cookie)))
        {
            ngx_http_idempotency_warn(r, watch,
                                      NGX_HTTP_IDEMPOTENCY_SCOPE_EMPTY);
        }

        return 0;
    }

    if (n >= NGX_HTTP_IDEMPOTENCY_WINDOW && n % NGX_HTTP_IDEMPOTENCY_SAMPLE) {
        return 1;
    }

    if (ngx_http_idempotency_scope_signed(&ctx->scope)) {
        ngx_http_idempotency_warn(r, watch, NGX_HTTP_IDEMPOTENCY_SCOPE_SIGNED);

    } else if (ngx_http_idempotency_scope_expires(&ctx->scope, ctx->conf->ttl))
    {
        ngx_http_idempotency_warn(r, watch, NGX_HTTP_IDEMPOTENCY_SCOPE_EXPIRES);
    }

    return 1;
}


/*
 * All variables that could name a caller are empty, as in "$host $account".  A
 * scope without such variables is shared on purpose.
 */

ngx_uint_t
ngx_http_idempotency_scope_empty(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *scope)
{
    ngx_uint_t                        *index, empty;
    ngx_http_variable_value_t         *value;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    empty = 0;

    for (index = scope->value->flushes;
         index && *index != (ngx_uint_t) -1;
         index++)
    {
        if ((ngx_int_t) *index == mcf->host
            || (ngx_int_t) *index == mcf->server_name)
        {
            continue;
        }

        value = ngx_http_get_indexed_variable(r, *index);

        if (value && !value->not_found && value->len) {
            return 0;
        }

        empty = 1;
    }

    return empty;
}


/*
 * It has a parameter that changes with each request, as in SigV4, OAuth 1,
 * Digest and Hawk.  In base64, nothing but "=" follows a "=".
 */

static ngx_uint_t
ngx_http_idempotency_scope_signed(ngx_str_t *scope)
{
    u_char     *p, *last;
    ngx_str_t  *name;

    static ngx_str_t  names[] = {
        ngx_string("signature="), ngx_string("nonce="), ngx_null_string
    };

    last = scope->data + scope->len;

    for (name = names; name->len && scope->len; name++) {
        p = ngx_strlcasestrn(scope->data, last, name->data, name->len - 1);

        if (p && p + name->len < last && p[name->len] != '=') {
            return 1;
        }
    }

    return 0;
}


/* A JWT begins with "eyJ", the base64url of a brace, a quote and a letter. */

static ngx_uint_t
ngx_http_idempotency_scope_expires(ngx_str_t *scope, ngx_msec_t ttl)
{
    ngx_str_t  text;

    text.data = scope->len ? memmem(scope->data, scope->len, "eyJ", 3) : NULL;
    if (text.data == NULL) {
        return 0;
    }

    text.len = scope->data + scope->len - text.data;

    return ngx_http_idempotency_jwt_expires(&text)
           < ngx_time() + (time_t) (ttl / 1000);
}


/* The field gives a new value to a cookie whose old value is in the scope. */

static ngx_uint_t
ngx_http_idempotency_renews(ngx_http_request_t *r, ngx_str_t *set_cookie,
    ngx_str_t *scope)
{
    u_char                     *p, *last, *equals, buf[128];
    ngx_str_t                   name, value;
    ngx_http_variable_value_t  *old;

    p = set_cookie->data;

    last = ngx_strlchr(p, p + set_cookie->len, ';');
    if (last == NULL) {
        last = p + set_cookie->len;
    }

    equals = ngx_strlchr(p, last, '=');

    /* an empty value ends a session */

    if (equals == NULL || equals + 1 == last) {
        return 0;
    }

    value.data = equals + 1;
    value.len = last - value.data;

    name.data = buf;
    name.len = ngx_snprintf(buf, sizeof(buf), "cookie_%*s", equals - p, p)
               - buf;

    old = ngx_http_get_variable(r, &name, ngx_hash_strlow(buf, buf, name.len));

    if (old == NULL || old->not_found || old->len > scope->len
        || old->len < NGX_HTTP_IDEMPOTENCY_COOKIE_MIN)
    {
        return 0;
    }

    return ngx_memn2cmp(old->data, value.data, old->len, value.len) != 0
           && memmem(scope->data, scope->len, old->data, old->len) != NULL;
}
