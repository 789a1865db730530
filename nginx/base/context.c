
/*
 * The context of a request, which outlives internal redirects.
 */

#include "base.h"


static void ngx_http_idempotency_cleanup_ctx(void *data);


ngx_http_idempotency_ctx_t *
ngx_http_idempotency_create_ctx(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_pool_cleanup_t          *pcln;
    ngx_http_idempotency_ctx_t  *ctx;

    static ngx_str_t  attempt = ngx_string("idempotency_attempt");

    pcln = ngx_pool_cleanup_add(r->pool, sizeof(ngx_http_idempotency_ctx_t));
    if (pcln == NULL) {
        return NULL;
    }

    ctx = pcln->data;
    ngx_memzero(ctx, sizeof(ngx_http_idempotency_ctx_t));

    /*
     * set by ngx_memzero():
     *
     *     ctx->state = NGX_HTTP_IDEMPOTENCY_ROUTING;
     *     ctx->result = IDEM_RESULT_NONE;
     *     ctx->body = NULL;
     *     ctx->guard = NULL;
     *     ctx->exec = NULL;
     */

    ctx->request = r;
    ctx->conf = conf;
    ctx->relayed = (ngx_http_idempotency_count_fields(r, &attempt) > 0);

    pcln->handler = ngx_http_idempotency_cleanup_ctx;

    ngx_http_set_ctx(r, ctx, ngx_http_idempotency_module);

    return ctx;
}


ngx_http_idempotency_ctx_t *
ngx_http_idempotency_get_ctx(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    r = r->main;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    if (ctx || !(r->internal || r->filter_finalize || r->error_page)) {
        return ctx;
    }

    /* an internal redirect has cleared the contexts of all modules */

    ctx = ngx_http_idempotency_find_cleanup(r->pool,
                                            ngx_http_idempotency_cleanup_ctx);
    ngx_http_set_ctx(r, ctx, ngx_http_idempotency_module);

    return ctx;
}


/*
 * Runs when the request's pool is destroyed, after the request is logged and
 * its last HTTP/2 frame is sent.  This handler's address also lets
 * ngx_http_idempotency_get_ctx() find the context among the pool's cleanups.
 */

static void
ngx_http_idempotency_cleanup_ctx(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    idem_body_free(ctx->body);

    idem_guard_free(ctx->guard);
}


/* r is the main request, or the subrequest of "ask=". */

ngx_http_idempotency_exec_t *
ngx_http_idempotency_create_exec(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_exec_t  *ex;

    ex = ngx_pcalloc(r->pool, sizeof(ngx_http_idempotency_exec_t));

    if (ex) {
        ex->request = r;
        ex->ctx = ctx;
        ex->conf = ctx->conf;
    }

    return ex;
}


/* Returns the execution of r.  The caller must know that r has one. */

ngx_http_idempotency_exec_t *
ngx_http_idempotency_get_exec(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    return (r == r->main) ? ctx->exec : ctx->ask;
}


/*
 * Tells whether a location that the request reaches after the guarding location
 * sets its own scope.  A scope that is set in the guarding location, or in a
 * block around it, does not count.
 */

ngx_uint_t
ngx_http_idempotency_has_own_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *later)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    for (conf = ctx->conf; conf; conf = conf->parent) {
        if (conf->scope_owner == later->scope_owner) {
            return 0;
        }
    }

    return later->scope_owner != NULL;
}


/*
 * Evaluates an expression with the method that the client has sent.  If the
 * expression belongs to the location ctx->first, it also gets the URI and
 * arguments from that location, because a redirect may have replaced them.
 */

ngx_int_t
ngx_http_idempotency_expand(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_str_t *value)
{
    ngx_int_t            rc;
    ngx_str_t            method, uri, args;
    ngx_http_request_t  *r;

    r = ctx->request;

    method = r->method_name;
    uri = r->uri;
    args = r->args;

    r->method_name = ctx->method;

    if (expression == ctx->first->fingerprint
        || expression == ctx->first->label
        || expression == ctx->first->key_space
        || expression == ctx->first->scope->value
        || (ctx->first->fallback_scope
            && expression == ctx->first->fallback_scope->value)
        || (ctx->first->former_scope
            && expression == ctx->first->former_scope->value)
        || (ctx->first->former_key
            && expression == ctx->first->former_key->value)
        || ngx_http_idempotency_is_of_key(ctx->first->key, expression))
    {
        r->uri = ctx->uri;
        r->args = ctx->args;
    }

    rc = ngx_http_complex_value(r, expression, value);

    r->method_name = method;
    r->uri = uri;
    r->args = args;

    return rc;
}


/*
 * Like ngx_http_idempotency_expand(), but avoids copying the value if the
 * expression is a single $http_ variable.
 */

ngx_int_t
ngx_http_idempotency_evaluate(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *value)
{
    ngx_http_variable_value_t  *vv;

    if (!expression->early) {
        return ngx_http_idempotency_expand(ctx, expression->value, value);
    }

    vv = ngx_http_get_flushed_variable(ctx->request, expression->index);
    if (vv == NULL) {
        return NGX_ERROR;
    }

    value->data = vv->data;
    value->len = vv->not_found ? 0 : vv->len;

    return NGX_OK;
}


/* See request/try.c. */

void
ngx_http_idempotency_unpause(ngx_http_idempotency_exec_t *ex)
{
    if (ex->paused) {
        ex->paused = 0;
        ex->request->aio = 0;
    }
}


/* Notes that the request passes unguarded, and returns NGX_DECLINED. */

ngx_int_t
ngx_http_idempotency_bypass(ngx_http_idempotency_finding_t *found)
{
    found->result = IDEM_RESULT_BYPASS;

    return NGX_DECLINED;
}


ngx_int_t
ngx_http_idempotency_decline(ngx_http_idempotency_finding_t *found,
    enum idem_problem_code code, const char *detail)
{
    found->result = idem_result_of_problem(code);
    found->code = code;
    found->detail = detail;

    return NGX_DECLINED;
}


/*
 * Calls the handler as nginx calls an event handler: sets up the log first, and
 * runs posted requests afterwards.
 */

void
ngx_http_idempotency_run(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_handler_pt handler)
{
    ngx_connection_t  *c;

    c = ctx->request->connection;

    ngx_http_set_log_request(c->log, ctx->request);
    c->log->action = NULL;

    handler(ctx->request, ctx);

    ngx_http_run_posted_requests(c);
}
