
/*
 * Where nginx gives up on a backend too roughly for a guard: when a write fails
 * although the answer has come, and when a body is malformed.
 */


#include "response.h"


static ngx_int_t ngx_http_idempotency_init_peer(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us);
static ngx_int_t ngx_http_idempotency_write_request(void *data, ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_input_init(void *data);
static ngx_int_t ngx_http_idempotency_input(void *data, ssize_t bytes);
static ngx_int_t ngx_http_idempotency_pipe_input(ngx_event_pipe_t *p,
    ngx_buf_t *buf);


/* In an "upstream" block it holds the balancer's own peer.init. */

void *
ngx_http_idempotency_create_srv_conf(ngx_conf_t *cf)
{
    return ngx_pcalloc(cf->pool, sizeof(ngx_http_upstream_init_peer_pt));
}


/*
 * On a kept connection or a Unix socket, nginx writes before the content
 * handler returns.  peer.init is the last call before that.
 */

void
ngx_http_idempotency_watch_upstreams(ngx_conf_t *cf)
{
    ngx_uint_t                       i;
    ngx_http_upstream_srv_conf_t   **us;
    ngx_http_upstream_main_conf_t   *umcf;
    ngx_http_upstream_init_peer_pt  *original;

    umcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_upstream_module);
    us = umcf->upstreams.elts;

    for (i = 0; i < umcf->upstreams.nelts; i++) {

        if (us[i]->srv_conf) {
            original = us[i]->srv_conf[ngx_http_idempotency_module.ctx_index];
            *original = us[i]->peer.init;

        } else if (us[i]->peer.init != ngx_http_upstream_init_round_robin_peer)
        {
            continue;
        }

        us[i]->peer.init = ngx_http_idempotency_init_peer;
    }
}


static ngx_int_t
ngx_http_idempotency_init_peer(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us)
{
    ngx_http_idempotency_ctx_t      *ctx;
    ngx_http_upstream_init_peer_pt  *original;

    ctx = ngx_http_get_module_ctx(r, ngx_http_idempotency_module);

    if (ctx && r == r->main && ctx->state == NGX_HTTP_IDEMPOTENCY_EXECUTING
        && !ctx->conf->observe)
    {
        ngx_http_idempotency_watch_output(r->upstream);
    }

    if (us->srv_conf == NULL) {
        return ngx_http_upstream_init_round_robin_peer(r, us);
    }

    original = us->srv_conf[ngx_http_idempotency_module.ctx_index];

    return (*original)(r, us);
}


/* HTTP/2 has its own writer, and refuses an upload without closing. */

void
ngx_http_idempotency_watch_output(ngx_http_upstream_t *u)
{
    if (u->output.output_filter == ngx_chain_writer) {
        u->output.output_filter = ngx_http_idempotency_write_request;
    }
}


/*
 * Many servers refuse an upload at once, and close.  If their answer is in the
 * socket, the write only seems to block, and the read event takes over.
 */

static ngx_int_t
ngx_http_idempotency_write_request(void *data, ngx_chain_t *in)
{
    ngx_chain_writer_ctx_t  *writer = data;

    u_char             byte;
    ngx_int_t          rc;
    ngx_connection_t  *c;

    c = writer->connection;

    if (!c->write->error) {
        rc = ngx_chain_writer(writer, in);

        if (rc != NGX_ERROR || !c->write->error
            || recv(c->fd, &byte, 1, MSG_PEEK) != 1)
        {
            return rc;
        }

        /* the write has taken the error, so the read will see a clean end */

        ngx_http_idempotency_get_ctx(c->data)->reset = 1;
    }

    c->write->ready = 0;

    return NGX_AGAIN;
}


/*
 * For a malformed body nginx closes the client's connection, as it has sent the
 * header.  We have held it, so the body is made to end like a cut one.
 */

void
ngx_http_idempotency_watch_input(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (u->input_filter == NULL || u->input_filter_init == NULL) {
        return;
    }

    ctx->input.init = u->input_filter_init;
    u->input_filter_init = ngx_http_idempotency_input_init;

    if (u->buffering) {
        ctx->input.data = u->pipe->input_ctx;
        u->pipe->input_ctx = ctx;

    } else {
        ctx->input.data = u->input_filter_ctx;
        u->input_filter_ctx = ctx;
    }
}


static ngx_int_t
ngx_http_idempotency_input_init(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_int_t             rc;
    ngx_http_upstream_t  *u;

    u = ctx->request->upstream;

    if (u->buffering) {
        u->pipe->input_ctx = ctx->input.data;
        rc = ctx->input.init(ctx->input.data);

        ctx->input.pipe = u->pipe->input_filter;
        u->pipe->input_filter = ngx_http_idempotency_pipe_input;

    } else {
        u->input_filter_ctx = ctx->input.data;
        rc = ctx->input.init(ctx->input.data);

        ctx->input.filter = u->input_filter;
        u->input_filter = ngx_http_idempotency_input;
        u->input_filter_ctx = ctx;
    }

    return rc;
}


static ngx_int_t
ngx_http_idempotency_input(void *data, ssize_t bytes)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_int_t  rc;

    if (ctx->malformed) {
        return NGX_OK;
    }

    rc = ctx->input.filter(ctx->input.data, bytes);

    if (rc != NGX_ERROR || ctx->state != NGX_HTTP_IDEMPOTENCY_CAPTURING) {
        return rc;
    }

    ctx->malformed = 1;

    ctx->request->upstream->keepalive = 0;
    ctx->request->upstream->error = 1;
    ctx->request->upstream->length = 1;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_pipe_input(ngx_event_pipe_t *p, ngx_buf_t *buf)
{
    ngx_int_t                    rc;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(p->output_ctx);

    if (ctx->malformed) {
        return NGX_OK;
    }

    rc = ctx->input.pipe(p, buf);

    if (rc != NGX_ERROR || ctx->state != NGX_HTTP_IDEMPOTENCY_CAPTURING) {
        return rc;
    }

    ctx->malformed = 1;

    ctx->request->upstream->keepalive = 0;

    p->upstream_done = 0;
    p->upstream_error = 1;
    p->length = 1;

    return NGX_OK;
}
