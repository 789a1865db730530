
/*
 * The variables $idempotency_log_*.  They also describe unguarded requests.
 */


#include "log.h"


typedef struct {
    ngx_str_t                       name;
    ngx_http_idempotency_logged_t  *get;
} ngx_http_idempotency_log_variable_t;


static ngx_int_t ngx_http_idempotency_log_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);

static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_mode;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_code;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_cause;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_route;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_caller;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_auth;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_credential;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_key;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_digest;
static ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_secret_id;


#define ngx_http_idempotency_log_var(name)                                    \
    { ngx_string("idempotency_log_" #name), ngx_http_idempotency_logged_##name }

static ngx_http_idempotency_log_variable_t  ngx_http_idempotency_log_vars[] = {
    ngx_http_idempotency_log_var(mode),
    ngx_http_idempotency_log_var(code),
    ngx_http_idempotency_log_var(cause),
    ngx_http_idempotency_log_var(route),
    ngx_http_idempotency_log_var(caller),
    ngx_http_idempotency_log_var(auth),
    ngx_http_idempotency_log_var(credential),
    ngx_http_idempotency_log_var(key),
    ngx_http_idempotency_log_var(digest),
    ngx_http_idempotency_log_var(secret_id),
    ngx_http_idempotency_log_var(host),
    ngx_http_idempotency_log_var(traits),
    ngx_http_idempotency_log_var(key_header),
    ngx_http_idempotency_log_var(failure),
    ngx_http_idempotency_log_var(warnings),
    ngx_http_idempotency_log_var(defaults),
    ngx_http_idempotency_log_var(store),
    { ngx_null_string, NULL }
};


/*
 * Adds the variables $idempotency_log_*, except those that the configuration
 * has already defined.
 */

ngx_int_t
ngx_http_idempotency_add_log_variables(ngx_conf_t *cf)
{
    ngx_http_variable_t                  *var;
    ngx_http_idempotency_log_variable_t  *v;

    for (v = ngx_http_idempotency_log_vars; v->name.len; v++) {

        if (ngx_http_idempotency_is_defined(cf, &v->name)) {
            continue;
        }

        var = ngx_http_add_variable(cf, &v->name, NGX_HTTP_VAR_NOCACHEABLE);
        if (var == NULL) {
            return NGX_ERROR;
        }

        var->get_handler = ngx_http_idempotency_log_variable;
        var->data = (uintptr_t) v;
    }

    return ngx_http_idempotency_init_log_secret(cf);
}


static ngx_int_t
ngx_http_idempotency_log_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_str_t                    value;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx && ctx->state == NGX_HTTP_IDEMPOTENCY_ROUTING) {
        ctx = NULL;
    }

    ngx_str_set(&value, "");

    if (((ngx_http_idempotency_log_variable_t *) data)->get(r->main, ctx,
                                                            &value)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    v->valid = 1;
    v->no_cacheable = 0;
    v->not_found = (value.len == 0);
    v->data = value.data;
    v->len = value.len;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_mode(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ctx) {
        ngx_http_idempotency_set_text(value,
                                      ctx->conf->observe ? "observe" : "guard");
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_code(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ctx && ctx->problem) {
        ngx_http_idempotency_set_text(value,
                                      idem_problem_name(ctx->problem->code));

    } else if (ctx && ctx->withheld) {
        ngx_http_idempotency_set_text(value, ctx->withheld);
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_cause(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ctx && ctx->exec && ctx->result == IDEM_RESULT_IN_DOUBT) {
        ngx_http_idempotency_set_text(value, ctx->exec->cause);
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_route(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    /* log the guarding location, not that of an error page */

    *value = ctx ? ctx->conf->watch->location : clcf->name;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_caller(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_str_t  scope;

    if (ngx_http_idempotency_logged_scope(ctx, &scope) != NGX_OK) {
        return NGX_ERROR;
    }

    return scope.len ? ngx_http_idempotency_pseudonym(r, 's', &scope, 1, value)
                     : NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_auth(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_str_t         start;
    ngx_table_elt_t  *h;

    h = ngx_http_idempotency_find_credential(r);
    if (h == NULL) {
        return NGX_OK;
    }

    value->data = h->lowcase_key;
    value->len = h->key.len;

    start = h->value;
    start.len = ngx_min(start.len, sizeof("Bearer eyJ") - 1);

    if (ngx_http_idempotency_key_is(start, "Bearer eyJ")) {
        ngx_str_set(value, "jwt");
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_logged_credential(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_table_elt_t  *h;

    h = ngx_http_idempotency_find_credential(r);

    return h ? ngx_http_idempotency_pseudonym(r, 'c', &h->value, 1, value)
             : NGX_OK;
}


/*
 * Logs a keyed hash of the idempotency key, and the key's length.  It does so
 * even if the key is invalid or the request is unguarded.
 */

static ngx_int_t
ngx_http_idempotency_logged_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_str_t         key, name, pseudonym;
    ngx_table_elt_t  *h;

    ngx_str_null(&key);
    ngx_str_set(&name, "idempotency_key");

    if (ctx && ctx->conf->key->early) {
        name = *(ngx_str_t *) ctx->conf->key->headers.elts;
    }

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        if (ngx_http_idempotency_is_field(h, &name)) {
            key = h->value;
        }
    }

    if (ctx && ctx->key.len && !idem_http_is_click(ctx->submit)) {
        key = ctx->key;

    } else if (key.data == NULL || (ctx && ctx->lacks_key)) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_pseudonym(r, 'k', &key, 1, &pseudonym) != NGX_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_format(r->pool, value,
                                       pseudonym.len + 1 + NGX_SIZE_T_LEN,
                                       "%V:%uz", &pseudonym, key.len);
}


/*
 * Logs a digest of the request.
 *
 * A reader of the log must not be able to test a guessed body by sending it and
 * comparing the digests.  So the digest includes something that only this
 * caller can send.  That is the first available of: a verified scope, the
 * credential, the client's address.  If the credential is a Cookie header with
 * session cookies, only those cookies count.
 */

static ngx_int_t
ngx_http_idempotency_logged_digest(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_table_elt_t          *h;
    ngx_uint_t                is_guest;
    struct idem_fingerprint   body, sessions;

    enum { SCOPE, SENDER, ADDRESS, AGENT, REQUEST };

    ngx_str_t  parts[] = {
        [REQUEST] = r->request_line, r->headers_in.server,
        { sizeof(body.b), body.b }
    };

    if (!ngx_http_idempotency_may_write(r) || (ctx && ctx->other_message)
        || ngx_http_idempotency_log_body(r, &body) != NGX_OK)
    {
        return NGX_OK;
    }

    if (ctx && ctx->has_call) {
        body = ctx->call;
    }

    /* leave out the HTTP version, because a retry may use another one */

    parts[REQUEST].len -= ngx_min(r->http_protocol.len, r->request_line.len);

    if (ngx_http_idempotency_logged_scope(ctx, &parts[SCOPE]) != NGX_OK) {
        return NGX_ERROR;
    }

    if (parts[SCOPE].len == 0
        || !ngx_http_idempotency_has_verified_scope(ctx->conf))
    {
        h = ngx_http_idempotency_find_credential(r);

        is_guest = (h == NULL || ngx_http_idempotency_key_is(h->key, "Cookie"));

        if (h) {
            parts[SENDER] = h->value;
        }

        if (h && is_guest
            && idem_http_digest_sessions(
                   ngx_http_idempotency_list_fields(r->pool,
                                                    &r->headers_in.headers),
                   &sessions))
        {
            parts[SENDER] = (ngx_str_t) { sizeof(sessions.b), sessions.b };

        } else if (is_guest) {
            parts[ADDRESS] = r->connection->addr_text;

            if (r->headers_in.user_agent) {
                parts[AGENT] = r->headers_in.user_agent->value;
            }
        }
    }

    return ngx_http_idempotency_pseudonym(r, 'd', parts,
                                          sizeof(parts) / sizeof(parts[0]),
                                          value);
}


static ngx_int_t
ngx_http_idempotency_logged_secret_id(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ngx_http_idempotency_pseudonym(r, 'i', NULL, 0, value) != NGX_OK) {
        return NGX_ERROR;
    }

    value->len /= 2;

    return NGX_OK;
}
