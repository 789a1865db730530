
/*
 * A request that has claimed its key goes to the backend.
 */


#include "flow.h"


ngx_int_t
ngx_http_idempotency_execute(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->state == NGX_HTTP_IDEMPOTENCY_PASSING) {

        /* it is too late to record an observed duplicate's response */

        if (idem_guard_release(ctx->guard) != IDEM_E_INVALID) {
            ctx->result = IDEM_RESULT_EXECUTED;
        }

        idem_guard_free(ctx->guard);
        ctx->guard = NULL;

        return NGX_DECLINED;
    }

    ctx->exec = ctx->observed ? ctx->observed
                              : ngx_http_idempotency_create_exec(r, ctx);
    if (ctx->exec == NULL) {
        return NGX_ERROR;
    }

    ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_EXECUTING);

    ctx->attempt = idem_guard_attempt(ctx->guard);
    ctx->exec->began = ngx_current_msec;
    ctx->exec->evidence.earlier_doubt = (ctx->attempt > 1);
    ctx->result = IDEM_RESULT_EXECUTED;

    if (ctx->outer) {
        ctx->attempt += ctx->outer->attempt - 1;
    }

    ngx_http_idempotency_add(ctx->conf->row,
                             ctx->attempt > 1 ? NGX_HTTP_IDEMPOTENCY_CELL_AGAIN
                                              : NGX_HTTP_IDEMPOTENCY_CELL_FIRST,
                             1);

    /* a failure from here on finds nothing sent, and releases the key */

    return (ngx_http_idempotency_prepare_execution(r, ctx->exec) == NGX_OK)
           ? NGX_DECLINED : NGX_ERROR;
}
