
/*
 * Takes a request out of nginx's phases while it waits, and hands it back.
 */


#include "flow.h"


/*
 * Suspends the request until a callback resumes it.  Nothing has been executed
 * yet, so the request simply ends if its client leaves.
 */

ngx_int_t
ngx_http_idempotency_park(ngx_http_request_t *r)
{
    ngx_connection_t  *c;

    c = r->connection;

    if (ngx_handle_read_event(c->read, 0) != NGX_OK) {
        return NGX_ERROR;
    }

    r->read_event_handler = ngx_http_test_reading;
    r->write_event_handler = ngx_http_idempotency_parked;

    if (c->read->ready) {
        ngx_post_event(c->read, &ngx_posted_events);
    }

    c->log->action = "waiting for idempotency store";

    return NGX_AGAIN;
}


void
ngx_http_idempotency_parked(ngx_http_request_t *r)
{
    ngx_log_debug0(NGX_LOG_DEBUG_HTTP, r->connection->log, 0,
                   "idempotency: still waiting");

    if (ngx_handle_write_event(r->connection->write, 0) != NGX_OK) {
        ngx_http_finalize_request(r, NGX_ERROR);
    }
}


/* Hands the request back to nginx; flow.h says what rc means. */

void
ngx_http_idempotency_resume(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc)
{
    if (rc == NGX_AGAIN
        && (ctx->state == NGX_HTTP_IDEMPOTENCY_CLAIMING
            || ctx->state == NGX_HTTP_IDEMPOTENCY_ASKING))
    {
        return;
    }

    if (rc == NGX_DECLINED) {
        r->read_event_handler = ngx_http_block_reading;
        r->write_event_handler = ngx_http_core_run_phases;
        ngx_http_core_run_phases(r);
        return;
    }

    ngx_http_finalize_request(r, rc);
}
