
/*
 * Treats a malformed body from the backend as truncated.  Otherwise nginx would
 * close the client's connection, because it assumes that the response header
 * has been sent.  But this module may still be holding the header back.
 */


#include "response.h"


static ngx_int_t ngx_http_idempotency_input_init(void *data);
static ngx_int_t ngx_http_idempotency_input(void *data, ssize_t bytes);
static ngx_int_t ngx_http_idempotency_pipe_input(ngx_event_pipe_t *p,
    ngx_buf_t *buf);


void
ngx_http_idempotency_watch_input(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex)
{
    if (u->input_filter == NULL || u->input_filter_init == NULL) {
        return;
    }

    ex->original.input_init = u->input_filter_init;
    u->input_filter_init = ngx_http_idempotency_input_init;

    if (u->buffering) {
        ex->original.input_data = u->pipe->input_ctx;
        u->pipe->input_ctx = ex;

    } else {
        ex->original.input_data = u->input_filter_ctx;
        u->input_filter_ctx = ex;
    }
}


static ngx_int_t
ngx_http_idempotency_input_init(void *data)
{
    ngx_http_idempotency_exec_t  *ex = data;

    ngx_int_t             rc;
    ngx_http_upstream_t  *u;

    u = ex->request->upstream;

    if (u->buffering) {
        u->pipe->input_ctx = ex->original.input_data;
        rc = ex->original.input_init(ex->original.input_data);

        ex->original.pipe_input = u->pipe->input_filter;
        u->pipe->input_filter = ngx_http_idempotency_pipe_input;

    } else {
        u->input_filter_ctx = ex->original.input_data;
        rc = ex->original.input_init(ex->original.input_data);

        ex->original.input = u->input_filter;
        u->input_filter = ngx_http_idempotency_input;
        u->input_filter_ctx = ex;
    }

    return rc;
}


static ngx_int_t
ngx_http_idempotency_input(void *data, ssize_t bytes)
{
    ngx_http_idempotency_exec_t  *ex = data;

    ngx_int_t  rc;

    if (ex->malformed) {
        return NGX_OK;
    }

    rc = ex->original.input(ex->original.input_data, bytes);

    if (rc != NGX_ERROR) {
        return rc;
    }

    ex->malformed = 1;

    ex->request->upstream->keepalive = 0;
    ex->request->upstream->error = 1;
    ex->request->upstream->length = 1;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_pipe_input(ngx_event_pipe_t *p, ngx_buf_t *buf)
{
    ngx_int_t                     rc;
    ngx_http_idempotency_exec_t  *ex;

    ex = ngx_http_idempotency_get_exec(p->output_ctx);

    if (ex->malformed) {
        return NGX_OK;
    }

    rc = ex->original.pipe_input(p, buf);

    if (rc != NGX_ERROR) {
        return rc;
    }

    ex->malformed = 1;

    ex->request->upstream->keepalive = 0;

    p->upstream_done = 0;
    p->upstream_error = 1;
    p->length = 1;

    return NGX_OK;
}
