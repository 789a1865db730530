
/*
 * Closes a keepalive connection to a backend if reusing it could make the next
 * request fail.
 *
 * nginx reads no body after HEAD, a 204 or a 304, and keeps the connection.
 * Some servers send a body anyway, as Django does on waitress and gunicorn.
 * The next request would be executed, but nginx would mistake that body for the
 * new response.
 *
 * uWSGI closes each connection without announcing it.  The request that follows
 * Idem's probe or question is sent before nginx has noticed the close, and
 * would end in doubt.
 *
 * uvicorn also closes unannounced, after the 500 that FastAPI sends for an
 * exception.  It first logs the exception, and meanwhile another client's
 * request may follow.
 *
 * Unguarded requests and subrequests share their connections with guarded
 * ones, and "error_page" hides a response from the filters.  So this file wraps
 * peer.free(), which gives a connection back to its "upstream" block.
 */


#include "request.h"


typedef struct {
    ngx_http_upstream_init_peer_pt  init;
    ngx_event_free_peer_pt          free;
    ngx_flag_t                      is_guarded;
    /* the upstream gets the subrequests of "ask=" or whoami */
    ngx_flag_t                      is_asked;
} ngx_http_idempotency_srv_conf_t;


static ngx_int_t ngx_http_idempotency_init_peer(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us);
static void ngx_http_idempotency_free_peer(ngx_peer_connection_t *pc,
    void *data, ngx_uint_t state);
static void ngx_http_idempotency_reset_at_close(ngx_connection_t *c);
static ngx_uint_t ngx_http_idempotency_body_may_follow(ngx_http_request_t *r,
    ngx_http_upstream_t *u);
static ngx_uint_t ngx_http_idempotency_close_may_follow(ngx_http_request_t *r,
    ngx_http_upstream_t *u);


void *
ngx_http_idempotency_create_srv_conf(ngx_conf_t *cf)
{
    return ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_srv_conf_t));
}


/* Notes that guarded requests go to this upstream, or with NULL, to any. */

void
ngx_http_idempotency_guard_upstream(ngx_conf_t *cf,
    ngx_http_upstream_srv_conf_t *us)
{
    ngx_http_idempotency_srv_conf_t   *scf;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (us == NULL) {
        mcf->guards_any_upstream = 1;

    } else if (us->srv_conf) {
        scf = ngx_http_conf_upstream_srv_conf(us, ngx_http_idempotency_module);
        scf->is_guarded = 1;
    }
}


void
ngx_http_idempotency_wrap_upstreams(ngx_conf_t *cf)
{
    ngx_uint_t                        i;
    ngx_http_upstream_srv_conf_t    **us;
    ngx_http_upstream_main_conf_t    *umcf;
    ngx_http_idempotency_srv_conf_t  *original;

    umcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_upstream_module);
    us = umcf->upstreams.elts;

    for (i = 0; i < umcf->upstreams.nelts; i++) {

        if (us[i]->srv_conf == NULL) {
            continue;  /* an address in "proxy_pass" keeps no connections */
        }

        original = ngx_http_conf_upstream_srv_conf(us[i],
                                                   ngx_http_idempotency_module);

        original->init = us[i]->peer.init;
        us[i]->peer.init = ngx_http_idempotency_init_peer;
    }
}


static ngx_int_t
ngx_http_idempotency_init_peer(ngx_http_request_t *r,
    ngx_http_upstream_srv_conf_t *us)
{
    ngx_int_t                          rc;
    ngx_http_upstream_t               *u;
    ngx_http_idempotency_ctx_t        *ctx;
    ngx_http_idempotency_srv_conf_t   *original;
    ngx_http_idempotency_main_conf_t  *mcf;

    original = ngx_http_conf_upstream_srv_conf(us, ngx_http_idempotency_module);

    rc = original->init(r, us);
    u = r->upstream;

    if (rc != NGX_OK || u->upstream != us || u->peer.free == NULL) {
        return rc;
    }

    if (!original->is_guarded) {
        mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
        ctx = ngx_http_idempotency_get_ctx(r);

        /*
         * decide at run time whether the upstream gets guarded requests or the
         * subrequests of "ask=" or whoami, because redirects and subrequests
         * can lead to any location
         */

        if (mcf->guards_any_upstream || (ctx && ctx->exec)) {
            original->is_guarded = 1;

        } else if (ctx && ctx->ask) {
            original->is_asked = 1;

        } else if (!original->is_asked) {
            return NGX_OK;
        }
    }

    if (original->free == NULL) {
        original->free = u->peer.free;
    }

    /*
     * Our wrapper always calls original->free, so do not wrap any other
     * function.  "keepalive" sets the same u->peer.free for every request, but
     * a balancer may not.
     */

    if (u->peer.free == original->free) {
        u->peer.free = ngx_http_idempotency_free_peer;
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_free_peer(ngx_peer_connection_t *pc, void *data,
    ngx_uint_t state)
{
    ngx_http_upstream_t              *u;
    ngx_http_idempotency_srv_conf_t  *original;

    u = (ngx_http_upstream_t *)
            ((u_char *) pc - offsetof(ngx_http_upstream_t, peer));

    if (u->keepalive && pc->connection
        && u->headers_in.status_n == NGX_HTTP_INTERNAL_SERVER_ERROR)
    {
        ngx_http_idempotency_reset_at_close(pc->connection);
        u->keepalive = 0;
    }

    if (u->keepalive && pc->connection
        && (ngx_http_idempotency_body_may_follow(pc->connection->data, u)
            || ngx_http_idempotency_close_may_follow(pc->connection->data, u)))
    {
        u->keepalive = 0;
    }

    original = ngx_http_conf_upstream_srv_conf(u->upstream,
                                               ngx_http_idempotency_module);
    original->free(pc, data, state);
}


/*
 * Makes the close a reset.  An orderly close blocks the local port for a
 * minute, so a storm of errors would use up all ports.
 */

static void
ngx_http_idempotency_reset_at_close(ngx_connection_t *c)
{
    struct linger  linger = { .l_onoff = 1, .l_linger = 0 };

    if (setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger))
        == -1)
    {
        ngx_log_error(NGX_LOG_ALERT, c->log, ngx_socket_errno,
                      "idempotency: setsockopt(SO_LINGER) failed");
    }
}


static ngx_uint_t
ngx_http_idempotency_body_may_follow(ngx_http_request_t *r,
    ngx_http_upstream_t *u)
{
    ngx_str_t  method;

    if (u->headers_in.content_length_n == 0) {
        return 0;
    }

    if (u->headers_in.status_n == NGX_HTTP_NO_CONTENT
        || u->headers_in.status_n == NGX_HTTP_NOT_MODIFIED)
    {
        /*
         * for a 204 or 304, a Content-Type alone also makes reuse unsafe:
         * gunicorn may send a body without a length, and uvicorn may close the
         * connection unannounced
         */

        return u->headers_in.content_length_n > 0 || u->headers_in.chunked
               || u->headers_in.content_type;
    }

    /* prefer u->method, because nginx's cache turns a HEAD into a GET */

    method = u->method.len ? u->method : ngx_http_idempotency_proxy_method(r);

    return ngx_http_idempotency_key_is(method, "HEAD");
}


/*
 * Tells whether the backend may be about to close the connection.  That is
 * assumed if its only request so far was a probe, or a subrequest of "ask=" or
 * whoami.  A second response would show that the backend keeps connections
 * open.
 *
 * Returns false for an upstream that gets no guarded requests, because closing
 * its connections needlessly would use up the local ports of a busy gateway.
 */

static ngx_uint_t
ngx_http_idempotency_close_may_follow(ngx_http_request_t *r,
    ngx_http_upstream_t *u)
{
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_srv_conf_t  *scf;

    scf = ngx_http_conf_upstream_srv_conf(u->upstream,
                                          ngx_http_idempotency_module);

    if (!scf->is_guarded || u->peer.connection->requests > 1) {
        return 0;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    return ngx_http_idempotency_is_probe(r)
           || (ctx && ctx->ask && ctx->ask->request == r);
}
