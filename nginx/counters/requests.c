
/*
 * What becomes of requests, counted.
 */


#include "../module.h"
#include "../status/status.h"


char  *ngx_http_idempotency_ask_names[NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS] = {
    "executed",
    "not_executed",
    "unknown"
};


void
ngx_http_idempotency_count_claim(ngx_http_idempotency_ctx_t *ctx)
{
    ctx->counted = 1;

    ngx_http_idempotency_add(ctx->conf->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_RUNNING, 1);
}


void
ngx_http_idempotency_count_execution(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_add(ctx->conf->row,
                             (ctx->attempt > 1)
                             ? NGX_HTTP_IDEMPOTENCY_CELL_AGAIN
                             : NGX_HTTP_IDEMPOTENCY_CELL_FIRST, 1);
}


void
ngx_http_idempotency_count_ask(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_ask_e answer)
{
    ngx_http_idempotency_add(ctx->conf->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_ASKS + answer, 1);
}


/* Once, when it ends: with the result that is logged. */

void
ngx_http_idempotency_count_request(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t  cell;

    cell = ctx->conf->observe ? NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED
                              : NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS;

    ngx_http_idempotency_add(ctx->conf->row, cell + ctx->result, 1);

    if (ctx->counted) {
        ctx->counted = 0;

        ngx_http_idempotency_add(ctx->conf->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RUNNING, -1);
    }
}


/* A request that ended before a decision has no result in the log. */

ngx_str_t *
ngx_http_idempotency_shown_result(ngx_uint_t result)
{
    static ngx_str_t  none = ngx_string("none");

    return (result == NGX_HTTP_IDEMPOTENCY_NONE)
           ? &none : ngx_http_idempotency_result_name(result);
}
