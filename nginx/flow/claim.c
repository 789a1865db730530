
/*
 * From a guarded request to its claim: the token, the key, the body.
 */

#include "flow.h"


static void ngx_http_idempotency_body_handler(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_stop(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc,
    ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_claim(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_nested_told(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_go_on_later(ngx_http_idempotency_ctx_t *ctx,
    ngx_int_t rc);


/*
 * Reads the body and makes the claim; go_on() is called after it, unless the
 * request is none of ours.
 */

void
ngx_http_idempotency_read(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t                       rc;
    ngx_http_idempotency_finding_t  found;

    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    rc = ngx_http_idempotency_check_token(r, ctx->conf, &found);

    if (rc == NGX_OK && ctx->conf->key && ctx->conf->key->early) {
        /* a request that will be refused need not send its body first */
        rc = ngx_http_idempotency_identify(r, ctx, &found);
    }

    if (rc == NGX_OK) {
        rc = ngx_http_idempotency_body_start(r, ctx);
    }

    if (rc != NGX_OK) {
        rc = ngx_http_idempotency_stop(r, ctx, rc, &found);
        ngx_http_idempotency_go_on_later(ctx, rc);
        return;
    }

    rc = ngx_http_read_client_request_body(r,
                                           ngx_http_idempotency_body_handler);

    if (rc >= NGX_HTTP_SPECIAL_RESPONSE) {
        ngx_http_idempotency_go_on_later(ctx, rc);
        return;
    }

    ngx_http_finalize_request(r, NGX_DONE);
}


static void
ngx_http_idempotency_body_handler(ngx_http_request_t *r)
{
    ngx_int_t                        rc;
    ngx_http_idempotency_ctx_t      *ctx;
    ngx_http_idempotency_finding_t   found;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    rc = ngx_http_idempotency_body_finish(r, ctx);

    if (rc == NGX_OK && !ctx->has_id) {
        rc = ngx_http_idempotency_identify(r, ctx, &found);
    }

    rc = (rc == NGX_OK) ? ngx_http_idempotency_claim(r, ctx)
                        : ngx_http_idempotency_stop(r, ctx, rc, &found);

    if (rc == NGX_DECLINED) {
        /* it is not guarded, and need not wait for those that are */
        ngx_http_idempotency_proceed(r, ctx, rc);
        return;
    }

    ngx_http_idempotency_go_on_later(ctx, rc);
}


/* A step has declined the request, or has failed. */

static ngx_int_t
ngx_http_idempotency_stop(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc,
    ngx_http_idempotency_finding_t *found)
{
    if (rc != NGX_DECLINED) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    if (found->result == NGX_HTTP_IDEMPOTENCY_BYPASS) {
        return ngx_http_idempotency_pass(ctx, found->result);
    }

    return ngx_http_idempotency_refuse(r, ctx, found->result, found->code,
                                       found->detail);
}


/* NGX_OK in the state CLAIMING: the guard has decided at once. */

static ngx_int_t
ngx_http_idempotency_claim(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    int                               rc;
    struct idem_fingerprint           fingerprint;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    rc = ngx_http_idempotency_store_open(conf->store, r->connection->log);

    if (rc == IDEM_OK) {
        rc = ngx_http_idempotency_nested(r, ctx,
                                         ngx_http_idempotency_nested_told);
    }

    if (rc == IDEM_PENDING) {
        ctx->state = NGX_HTTP_IDEMPOTENCY_CLAIMING;

        if (ngx_http_idempotency_park(r) == NGX_AGAIN) {
            return NGX_AGAIN;
        }

        ngx_http_idempotency_nested_end(ctx);
        ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    if (rc != IDEM_OK) {
        return ngx_http_idempotency_store_failed(r, ctx, rc);
    }

    if (ngx_http_idempotency_fingerprint(r, ctx, &fingerprint) != NGX_OK
        || ngx_http_idempotency_label(r, ctx) != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    rc = ngx_http_idempotency_new_guard(ctx, &fingerprint);
    if (rc != IDEM_OK) {
        return ngx_http_idempotency_store_failed(r, ctx, rc);
    }

    ctx->state = NGX_HTTP_IDEMPOTENCY_CLAIMING;

    ctx->counted = 1;
    ngx_http_idempotency_add(conf->row, NGX_HTTP_IDEMPOTENCY_CELL_RUNNING, 1);

    if (idem_guard_begin(ctx->guard) != IDEM_PENDING) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_park(r) == NGX_AGAIN) {
        return NGX_AGAIN;
    }

    /* nobody would hear of what it decides */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;
    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    return NGX_HTTP_INTERNAL_SERVER_ERROR;
}


/* The store has told whether there is a claim around this one. */

static void
ngx_http_idempotency_nested_told(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_set_log_request(r->connection->log, r);
    r->connection->log->action = NULL;

    ctx->state = NGX_HTTP_IDEMPOTENCY_READING;

    ngx_http_idempotency_go_on_later(ctx, ngx_http_idempotency_claim(r, ctx));
}


/* The request goes on later in this turn, or when the store calls back. */

static void
ngx_http_idempotency_go_on_later(ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc)
{
    if (rc == NGX_AGAIN && ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING) {
        return;
    }

    ctx->rc = rc;
    ctx->request->write_event_handler = ngx_http_request_empty_handler;

    ngx_http_idempotency_turn_join(ctx, NGX_HTTP_IDEMPOTENCY_TURN_GO_ON,
                                   ngx_http_idempotency_go_on);
}
