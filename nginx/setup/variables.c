
/*
 * $idempotency_result and its like, for logs and header fields.
 */

#include "setup.h"


/* get() returns NGX_OK, NGX_DECLINED (there is no value), or NGX_ERROR. */

typedef struct {
    ngx_str_t     name;
    ngx_int_t   (*get)(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);
    ngx_uint_t    yields;    /* to a configuration's own of that name */
} ngx_http_idempotency_variable_t;


static ngx_int_t ngx_http_idempotency_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);
static ngx_int_t ngx_http_idempotency_get_result(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_attempt(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_claim(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_id(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_expires(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_wait(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_store(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_seconds(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value, ngx_msec_t ms);
static ngx_int_t ngx_http_idempotency_get_sha256(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_label(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_get_retry_asks(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);


static ngx_http_idempotency_variable_t  ngx_http_idempotency_vars[] = {

    { ngx_string("idempotency_result"),
      ngx_http_idempotency_get_result, 0 },

    { ngx_string("idempotency_attempt"),
      ngx_http_idempotency_get_attempt, 0 },

    { ngx_string("idempotency_claim"),
      ngx_http_idempotency_get_claim, 0 },

    { ngx_string("idempotency_id"),
      ngx_http_idempotency_get_id, 0 },

    { ngx_string("idempotency_wait_time"),
      ngx_http_idempotency_get_wait, 0 },

    { ngx_string("idempotency_store_time"),
      ngx_http_idempotency_get_store, 0 },

    { ngx_string("idempotency_body_sha256"),
      ngx_http_idempotency_get_sha256, 0 },

    { ngx_string("idempotency_client_key"),
      ngx_http_idempotency_client_key, 1 },

    { ngx_string("idempotency_expires"),
      ngx_http_idempotency_get_expires, 1 },

    { ngx_string("idempotency_jsonrpc_id"),
      ngx_http_idempotency_call_id, 1 },

    { ngx_string("idempotency_label"),
      ngx_http_idempotency_get_label, 1 },

    { ngx_string("idempotency_retry_asks"),
      ngx_http_idempotency_get_retry_asks, 1 },

    { ngx_null_string, NULL, 0 }
};


/*
 * A variable that does not yield is added before the configuration is read.  A
 * new one must yield: it is added afterwards, if its name is still free.
 */

ngx_int_t
ngx_http_idempotency_add_variables(ngx_conf_t *cf, ngx_uint_t yielding)
{
    ngx_http_variable_t              *var;
    ngx_http_idempotency_variable_t  *v;

    for (v = ngx_http_idempotency_vars; v->name.len; v++) {

        if (v->yields != yielding
            || (yielding && ngx_http_idempotency_is_defined(cf, &v->name)))
        {
            continue;
        }

        var = ngx_http_add_variable(cf, &v->name, NGX_HTTP_VAR_NOCACHEABLE);
        if (var == NULL) {
            return NGX_ERROR;
        }

        var->get_handler = ngx_http_idempotency_variable;
        var->data = (uintptr_t) v;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_int_t                    rc;
    ngx_str_t                    value;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    rc = ctx ? ((ngx_http_idempotency_variable_t *) data)->get(ctx, &value)
             : NGX_DECLINED;

    if (rc != NGX_OK) {
        v->not_found = 1;
        return (rc == NGX_DECLINED) ? NGX_OK : NGX_ERROR;
    }

    v->valid = 1;
    v->no_cacheable = 0;
    v->not_found = 0;
    v->data = value.data;
    v->len = value.len;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_get_result(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    value->data = (u_char *) idem_result_names[ctx->result];
    value->len = ngx_strlen(value->data);

    return (ctx->result == IDEM_RESULT_NONE) ? NGX_DECLINED : NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_get_attempt(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    if (ctx->attempt == 0) {
        return NGX_DECLINED;
    }

    return ngx_http_idempotency_format(ctx->request->pool, value, NGX_INT32_LEN,
                                       "%uD", ctx->attempt);
}


/*
 * For the backend, which may finish the claim itself.  A location that only
 * observes hands none out: nobody would be told what was recorded.
 */

static ngx_int_t
ngx_http_idempotency_get_claim(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    char  text[IDEM_CLAIM_TEXT_LEN + 1];

    if (ctx->attempt && ctx->conf->store->keyring && !ctx->conf->observe) {
        ngx_log_error(NGX_LOG_ERR, ctx->request->connection->log, 0,
                      "idempotency store \"%V\" has \"key_file\", so "
                      "$idempotency_claim cannot be used: idem.finish() would "
                      "record responses in plain text",
                      &ctx->conf->store->name);

        /* not empty: a service would take the request for an unguarded one */

        ngx_str_set(value, "refused-by-key_file");
        return NGX_OK;
    }

    if (ngx_http_idempotency_encode_claim(ctx, text) != NGX_OK) {
        return NGX_DECLINED;
    }

    if (ctx->exec) {
        ngx_http_idempotency_note_claim(ctx->exec);
    }

    return ngx_http_idempotency_format(ctx->request->pool, value, sizeof(text),
                                       "%s", text);
}


static ngx_int_t
ngx_http_idempotency_get_id(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (!ctx->has_id) {
        return NGX_DECLINED;
    }

    return ngx_http_idempotency_format(ctx->request->pool, value,
                                       2 * IDEM_ID_LEN, "%*xs",
                                       sizeof(ctx->id.b), ctx->id.b);
}


/* Behind another guard, the client's record is that guard's. */

static ngx_int_t
ngx_http_idempotency_get_expires(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    if (ctx->expires == 0 || ctx->outer || (ctx->exec && ctx->exec->lost)
        || (ctx->result != IDEM_RESULT_EXECUTED
            && ctx->result != IDEM_RESULT_REPLAYED
            && ctx->result != IDEM_RESULT_NOT_KEPT))
    {
        return NGX_DECLINED;
    }

    value->data = ngx_pnalloc(ctx->request->pool,
                              sizeof("Mon, 28 Sep 1970 06:00:00 GMT"));
    if (value->data == NULL) {
        return NGX_ERROR;
    }

    value->len = ngx_http_time(value->data, ctx->expires) - value->data;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_get_wait(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    return ngx_http_idempotency_seconds(ctx, value, ctx->wait_time);
}


static ngx_int_t
ngx_http_idempotency_get_store(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    return ngx_http_idempotency_seconds(ctx, value, ctx->store_time);
}


static ngx_int_t
ngx_http_idempotency_seconds(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value,
    ngx_msec_t ms)
{
    if (!ctx->has_id) {
        return NGX_DECLINED;
    }

    return ngx_http_idempotency_format(ctx->request->pool, value,
                                       NGX_TIME_T_LEN + 4, "%M.%03M", ms / 1000,
                                       ms % 1000);
}


static ngx_int_t
ngx_http_idempotency_get_sha256(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    if (!ctx->body_hashed) {
        return NGX_DECLINED;
    }

    return ngx_http_idempotency_format(ctx->request->pool, value,
                                       2 * IDEM_SHA256_LEN, "%*xs",
                                       sizeof(ctx->body_sha256),
                                       ctx->body_sha256);
}


static ngx_int_t
ngx_http_idempotency_get_label(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    *value = ctx->label;

    return value->len ? NGX_OK : NGX_DECLINED;
}


/* Contracts tell their clients with this whether to retry outcome-unknown. */

static ngx_int_t
ngx_http_idempotency_get_retry_asks(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value)
{
    if (ctx->ask && idem_http_asks_strictly(&ctx->conf->rules)) {
        ngx_str_set(value, "true");

    } else {
        ngx_str_set(value, "false");
    }

    return NGX_OK;
}
