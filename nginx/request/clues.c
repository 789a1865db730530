
/*
 * Collects a request's key, caller, request id and trace id.  Operators see
 * these clues if the request ends in doubt.
 */


#include "request.h"


/* The words of "idempotency_doubt_caller". */

typedef enum {
    NGX_HTTP_IDEMPOTENCY_CALLERS_OFF = 0,
    NGX_HTTP_IDEMPOTENCY_CALLERS_AUTO,
    NGX_HTTP_IDEMPOTENCY_CALLERS_ON
} ngx_http_idempotency_kept_callers_e;


/* A shorter id is no credential, and can equal a header by chance. */
#define NGX_HTTP_IDEMPOTENCY_CREDENTIAL_MIN  8


static ngx_int_t ngx_http_idempotency_name_caller(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *name);
static ngx_uint_t ngx_http_idempotency_echoes_field(ngx_http_request_t *r,
    ngx_str_t *user);
static ngx_int_t ngx_http_idempotency_find_ids(ngx_http_idempotency_ctx_t *ctx,
    struct idem_clues *clues);
static ngx_int_t ngx_http_idempotency_sent_field(ngx_http_request_t *r,
    ngx_str_t name, ngx_http_complex_value_t *replacement,
    struct idem_bytes *value);
static ngx_int_t ngx_http_idempotency_keep_variables(ngx_http_request_t *r,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *trial);
static ngx_uint_t ngx_http_idempotency_reveals_credential(ngx_http_request_t *r,
    struct idem_bytes scope);


ngx_int_t
ngx_http_idempotency_find_clues(ngx_http_idempotency_ctx_t *ctx,
    struct idem_clues *clues)
{
    ngx_str_t          key, name;
    struct idem_bytes  caller;

    ngx_memzero(clues, sizeof(struct idem_clues));

    if (ngx_http_idempotency_name_caller(ctx, &name) != NGX_OK) {
        return NGX_ERROR;
    }

    caller = ngx_http_idempotency_bytes(&name);

    if (caller.len
        && !ngx_http_idempotency_reveals_credential(ctx->request, caller))
    {
        clues->caller = caller;
    }

    if (ctx->conf->settings.request_ids == NGX_HTTP_IDEMPOTENCY_IDS_OFF) {
        return NGX_OK;
    }

    key = ctx->key;

    if (ngx_http_idempotency_recode(ctx, &key) != NGX_OK) {
        return NGX_ERROR;
    }

    clues->key = ngx_http_idempotency_bytes(&key);

    return ngx_http_idempotency_find_ids(ctx, clues);
}


/* The name is empty if "idempotency_doubt_caller" allows none. */

static ngx_int_t
ngx_http_idempotency_name_caller(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *name)
{
    uint64_t                           kept;
    ngx_http_request_t                *r;
    ngx_http_idempotency_main_conf_t  *mcf;

    r = ctx->request;
    kept = ctx->conf->settings.kept_callers;

    ngx_str_null(name);

    if (kept == NGX_HTTP_IDEMPOTENCY_CALLERS_OFF
        || ctx->trust != IDEM_TRUST_VERIFIED || ctx->refused)
    {
        return NGX_OK;
    }

    if (kept == NGX_HTTP_IDEMPOTENCY_CALLERS_ON) {
        *name = ctx->scope;
        return NGX_OK;
    }

    /*
     * take only what Idem has verified, because the rest of a scope, such as a
     * tenant's header, may be a secret
     */

    if (ctx->fallback) {
        return NGX_OK;
    }

    if (ctx->user.len) {

        if (!ngx_http_idempotency_echoes_field(r, &ctx->user)) {
            *name = ctx->user;
        }

        return NGX_OK;
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    return ctx->conf->verifier
           ? ngx_http_complex_value(r, mcf->caller->value, name) : NGX_OK;
}


/*
 * Tells whether whoami has answered with a word of one of the request's
 * headers.  That may be a credential, whatever the header's name.
 */

static ngx_uint_t
ngx_http_idempotency_echoes_field(ngx_http_request_t *r, ngx_str_t *user)
{
    u_char           *word, *end;
    ngx_table_elt_t  *h;

    static char  borders[] = " ;,=:\"";

    if (user->len < NGX_HTTP_IDEMPOTENCY_CREDENTIAL_MIN) {
        return 0;
    }

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        word = memmem(h->value.data, h->value.len, user->data, user->len);
        end = h->value.data + h->value.len;

        if (word
            && (word == h->value.data || ngx_strchr(borders, word[-1]))
            && (word + user->len == end
                || ngx_strchr(borders, word[user->len])))
        {
            return 1;
        }
    }

    return 0;
}


static ngx_int_t
ngx_http_idempotency_find_ids(ngx_http_idempotency_ctx_t *ctx,
    struct idem_clues *clues)
{
    struct idem_bytes                 id, trace;
    ngx_http_request_t               *r;
    ngx_http_variable_value_t        *vv;
    ngx_http_idempotency_loc_conf_t  *here;

    static ngx_str_t  id_field = ngx_string("X-Request-Id");
    static ngx_str_t  id_param = ngx_string("x_request_id");
    static ngx_str_t  trace_field = ngx_string("traceparent");
    static ngx_str_t  own = ngx_string("request_id");

    r = ctx->request;
    here = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    if (ngx_http_idempotency_sent_field(r, id_field, here->sent_request_id, &id)
        != NGX_OK
        || ngx_http_idempotency_sent_field(r, trace_field,
                                           here->sent_traceparent, &trace)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ctx->conf->settings.request_ids == NGX_HTTP_IDEMPOTENCY_IDS_ADD
        && !ctx->conf->observe && here->sent_request_id == NULL
        && ngx_http_idempotency_count_fields(r, &id_param) == 0)
    {
        vv = ngx_http_get_variable(r, &own, ngx_hash_key(own.data, own.len));
        if (vv == NULL || vv->not_found) {
            return NGX_ERROR;
        }

        ctx->added_id.data = vv->data;
        ctx->added_id.len = vv->len;

        id = ngx_http_idempotency_bytes(&ctx->added_id);
    }

    clues->request_id = idem_http_read_request_id(id);
    clues->trace_id = idem_http_read_trace_id(trace);

    return NGX_OK;
}


/* The value that the backend will get.  It is empty if that is not known. */

static ngx_int_t
ngx_http_idempotency_sent_field(ngx_http_request_t *r, ngx_str_t name,
    ngx_http_complex_value_t *replacement, struct idem_bytes *value)
{
    ngx_int_t                       rc;
    ngx_str_t                       text;
    ngx_http_variable_value_t      *trial;
    ngx_http_idempotency_scratch_t  scratch;

    if (replacement == NULL) {
        *value = ngx_http_idempotency_single_field(r, name);
        return NGX_OK;
    }

    if (ngx_http_idempotency_scratch_begin(r, &scratch) != NGX_OK) {
        return NGX_ERROR;
    }

    rc = ngx_http_complex_value(r, replacement, &text);
    trial = r->variables;

    ngx_http_idempotency_scratch_end(r, &scratch);

    if (rc != NGX_OK) {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_keep_variables(r, replacement, trial) != NGX_OK) {
        text.len = 0;
    }

    *value = ngx_http_idempotency_bytes(&text);

    return NGX_OK;
}


/*
 * Copies the variable values in "trial", which come from a trial evaluation of
 * the expression, into the request.  Thus the backend gets the same values,
 * such as $request_id.  Copies nothing and returns NGX_DECLINED if the
 * expression has read, even through a "map", a variable that may change before
 * the request is sent, such as $msec or $proxy_host.
 */

static ngx_int_t
ngx_http_idempotency_keep_variables(ngx_http_request_t *r,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *trial)
{
    ngx_uint_t                  i, *index;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);

    for (index = expression->flushes;
         index && *index != (ngx_uint_t) -1;
         index++)
    {
        if (trial[*index].no_cacheable) {
            return NGX_DECLINED;
        }
    }

    for (i = 0; i < cmcf->variables.nelts; i++) {
        if (trial[i].no_cacheable
            && ngx_memcmp(&trial[i], &r->variables[i], sizeof(*trial)) != 0)
        {
            return NGX_DECLINED;
        }
    }

    ngx_memcpy(r->variables, trial, cmcf->variables.nelts * sizeof(*trial));

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_reveals_credential(ngx_http_request_t *r,
    struct idem_bytes scope)
{
    ngx_table_elt_t    *h;
    struct idem_field   field;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        field.name = ngx_http_idempotency_bytes(&h->key);
        field.value = ngx_http_idempotency_bytes(&h->value);

        if (idem_http_reveals_field(scope, field)) {
            return 1;
        }
    }

    return idem_http_reveals_target(scope,
                                 ngx_http_idempotency_bytes(&r->unparsed_uri));
}
