
/*
 * "idem_serve_keep_streams on": keeps an unguarded event stream or WebSocket
 * open while it is quiet, by putting off its read timeout.  An exiting worker
 * lets that timeout expire, or a quiet stream would keep the worker for ever.
 *
 * TCP's keepalive takes over the timeout's other job, which is to notice a peer
 * that has vanished.
 */


#include "gateway.h"
#include "../../src/base/ascii.h"


/*
 * TCP's keepalive: the seconds of silence before the first probe, the seconds
 * between probes, and how many probes may go unanswered.
 */
#define NGX_HTTP_IDEM_SERVE_PROBE_IDLE      60
#define NGX_HTTP_IDEM_SERVE_PROBE_INTERVAL  10
#define NGX_HTTP_IDEM_SERVE_PROBES          6


typedef struct {
    ngx_event_t           timer;     /* must be first */
    ngx_http_upstream_t  *upstream;
} ngx_http_idem_serve_stream_t;


static ngx_int_t ngx_http_idem_serve_stream_filter(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idem_serve_is_unguarded_stream(
    ngx_http_request_t *r);
static ngx_int_t ngx_http_idem_serve_keep_stream(ngx_http_request_t *r);
static ngx_int_t ngx_http_idem_serve_probe_peer(ngx_connection_t *c,
    struct sockaddr *peer);
static void ngx_http_idem_serve_put_off_timeout(ngx_event_t *ev);
static void ngx_http_idem_serve_forget_stream(void *data);


static ngx_http_output_header_filter_pt  ngx_http_next_header_filter;


/* The filter is added even if it is not used, as cors.c explains. */

void
ngx_http_idem_serve_init_streams(void)
{
    ngx_http_next_header_filter = ngx_http_top_header_filter;
    ngx_http_top_header_filter = ngx_http_idem_serve_stream_filter;
}


static ngx_int_t
ngx_http_idem_serve_stream_filter(ngx_http_request_t *r)
{
    ngx_http_idem_serve_loc_conf_t  *slcf;

    slcf = ngx_http_get_module_loc_conf(r, ngx_http_idem_serve_module);

    if (slcf->keep_streams && ngx_http_idem_serve_is_unguarded_stream(r)
        && ngx_http_idem_serve_keep_stream(r) != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_next_header_filter(r);
}


static ngx_uint_t
ngx_http_idem_serve_is_unguarded_stream(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    if (r != r->main || r->upstream == NULL
        || r->upstream->peer.connection == NULL)
    {
        return 0;
    }

    if (r->headers_out.status == NGX_HTTP_SWITCHING_PROTOCOLS) {
        return 1;
    }

    /*
     * with "proxy_ignore_client_abort", only the timeout ends a stream whose
     * client has left
     */

    if (r->upstream->conf->ignore_client_abort
        || !idem_ascii_is_type(
                       ngx_http_idempotency_bytes(&r->headers_out.content_type),
                       "text/event-stream"))
    {
        return 0;
    }

    ctx = ngx_http_idempotency_get_ctx(r);

    return ctx == NULL || ctx->exec == NULL || ctx->conf->observe;
}


static ngx_int_t
ngx_http_idem_serve_keep_stream(ngx_http_request_t *r)
{
    ngx_http_cleanup_t            *cln;
    ngx_peer_connection_t         *api;
    ngx_http_idem_serve_stream_t  *stream;

    api = &r->upstream->peer;

    if (ngx_http_idem_serve_probe_peer(r->connection, r->connection->sockaddr)
        != NGX_OK
        || ngx_http_idem_serve_probe_peer(api->connection, api->sockaddr)
           != NGX_OK)
    {
        return NGX_OK;  /* the timeout remains */
    }

    cln = ngx_http_cleanup_add(r, sizeof(ngx_http_idem_serve_stream_t));
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idem_serve_forget_stream;

    stream = cln->data;
    ngx_memzero(stream, sizeof(ngx_http_idem_serve_stream_t));

    stream->upstream = r->upstream;
    stream->timer.handler = ngx_http_idem_serve_put_off_timeout;
    stream->timer.data = r->connection;
    stream->timer.log = r->connection->log;
    stream->timer.cancelable = 1;

    ngx_http_idem_serve_put_off_timeout(&stream->timer);

    return NGX_OK;
}


/* Turns TCP's keepalive on.  A Unix socket and QUIC need none. */

static ngx_int_t
ngx_http_idem_serve_probe_peer(ngx_connection_t *c, struct sockaddr *peer)
{
    ngx_uint_t  i;

    static const struct {
        int  level, name, value;
    } options[] = {
        { IPPROTO_TCP, TCP_KEEPIDLE, NGX_HTTP_IDEM_SERVE_PROBE_IDLE },
        { IPPROTO_TCP, TCP_KEEPINTVL, NGX_HTTP_IDEM_SERVE_PROBE_INTERVAL },
        { IPPROTO_TCP, TCP_KEEPCNT, NGX_HTTP_IDEM_SERVE_PROBES },
        { SOL_SOCKET, SO_KEEPALIVE, 1 }
    };

    if (peer->sa_family == AF_UNIX
        || (c->listening && c->listening->type != SOCK_STREAM))
    {
        return NGX_OK;
    }

    for (i = 0; i < sizeof(options) / sizeof(options[0]); i++) {

        if (setsockopt(c->fd, options[i].level, options[i].name,
                       &options[i].value, sizeof(int))
            == -1)
        {
            ngx_log_error(NGX_LOG_ERR, c->log, ngx_socket_errno,
                          "idempotency: cannot turn on TCP's keepalive, so "
                          "this stream is closed if it stays quiet");
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static void
ngx_http_idem_serve_put_off_timeout(ngx_event_t *ev)
{
    ngx_msec_t            timeout;
    ngx_connection_t     *c;
    ngx_http_upstream_t  *u;

    u = ((ngx_http_idem_serve_stream_t *) ev)->upstream;
    c = u->peer.connection;

    if (ngx_exiting || c == NULL) {
        return;
    }

    timeout = u->conf->read_timeout;

    /* a delayed event's timer is that of "proxy_limit_rate" */

    if (c->read->timer_set && !c->read->delayed) {

        /* ngx_add_timer() alone ignores a change of less than 300 ms */

        ngx_del_timer(c->read);
        ngx_add_timer(c->read, timeout);
    }

    ngx_add_timer(ev, timeout / 2 + 1);
}


static void
ngx_http_idem_serve_forget_stream(void *data)
{
    ngx_http_idem_serve_stream_t *stream = data;

    if (stream->timer.timer_set) {
        ngx_del_timer(&stream->timer);
    }
}
