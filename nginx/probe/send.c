
/*
 * Sends a probe.  The worker writes the request into one end of a socket pair,
 * and accepts the other end as a client's connection.  So the probe reaches the
 * backend like any request, with the upstream's TLS, balancing and keepalive
 * connections.  Unlike a subrequest, it carries no client's data, and blocks no
 * client if it hangs.
 */


#include "probe.h"


/*
 * The status PASSED of limit_req and limit_conn.  Those modules do not export
 * their constants.
 */
#define NGX_HTTP_IDEMPOTENCY_LIMIT_PASSED  1


/* A probe whose status is known, and whose body is still being read. */

typedef struct {
    ngx_socket_t  socket;
    ngx_event_t   timeout;
} ngx_http_idempotency_drain_t;


static ngx_int_t ngx_http_idempotency_connect_probe(
    ngx_http_idempotency_prober_t *prober);
static ngx_int_t ngx_http_idempotency_accept_probe(
    ngx_http_idempotency_prober_t *prober, ngx_socket_t s);
static ngx_http_idempotency_prober_t *ngx_http_idempotency_get_prober(
    ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_drain_probe(ngx_http_request_t *r,
    ngx_http_idempotency_prober_t *prober);
static void ngx_http_idempotency_abort_drain(ngx_event_t *ev);
static void ngx_http_idempotency_end_drain(void *data);
static void ngx_http_idempotency_end_probe(ngx_event_t *ev);


/*
 * nginx's count of active connections, which exists only with "stub_status".
 * Closing a connection decrements it, so a probe must increment it.
 */
extern ngx_atomic_t  *ngx_stat_active __attribute__((weak));

/* Both ends of a probe's connection claim to have this address. */
static struct sockaddr_in  ngx_http_idempotency_loopback;


void
ngx_http_idempotency_init_sender(ngx_http_idempotency_prober_t *prober,
    ngx_http_core_srv_conf_t *cscf)
{
    ngx_http_idempotency_loopback.sin_family = AF_INET;
    ngx_http_idempotency_loopback.sin_addr.s_addr = htonl(INADDR_LOOPBACK);

    prober->address.conf.default_server = cscf;

    prober->port.addrs = &prober->address;
    prober->port.naddrs = 1;

    prober->listening.fd = (ngx_socket_t) -1;
    prober->listening.type = SOCK_STREAM;
    prober->listening.sockaddr = (void *) &ngx_http_idempotency_loopback;
    prober->listening.socklen = sizeof(struct sockaddr_in);
    prober->listening.servers = &prober->port;
    ngx_str_set(&prober->listening.addr_text, "idempotency_probe");

    prober->socket = (ngx_socket_t) -1;

    prober->end.handler = ngx_http_idempotency_end_probe;
    prober->end.data = prober;
    prober->end.log = prober->wake.log;
}


/* Starts a probe.  If the probe cannot be sent, it counts as failed. */

void
ngx_http_idempotency_send_probe(ngx_http_idempotency_prober_t *prober)
{
    prober->sent = ngx_current_msec;
    prober->status = 0;

    if (ngx_http_idempotency_connect_probe(prober) == NGX_OK) {
        ngx_add_timer(&prober->end, IDEM_PROBE_TIMEOUT_MS);

    } else {
        ngx_post_event(&prober->end, &ngx_posted_events);
    }
}


static ngx_int_t
ngx_http_idempotency_connect_probe(ngx_http_idempotency_prober_t *prober)
{
    ngx_str_t     *request;
    ngx_socket_t   ends[2];

    request = &prober->probe->request;

    if (socketpair(AF_UNIX, SOCK_STREAM|SOCK_NONBLOCK|SOCK_CLOEXEC, 0, ends)
        == -1)
    {
        ngx_log_error(NGX_LOG_ALERT, ngx_cycle->log, ngx_errno,
                      "idempotency: socketpair() for a probe failed");
        return NGX_ERROR;
    }

    prober->socket = ends[0];

    if (send(ends[0], request->data, request->len, 0) != (ssize_t) request->len)
    {
        ngx_log_error(NGX_LOG_ALERT, ngx_cycle->log, ngx_socket_errno,
                      "idempotency: send() of a probe failed");

        (void) ngx_close_socket(ends[1]);
        return NGX_ERROR;
    }

    return ngx_http_idempotency_accept_probe(prober, ends[1]);
}


/*
 * Creates a client connection for the socket s, as ngx_event_accept() does.
 * The caller must not close s, even after an error.
 */

static ngx_int_t
ngx_http_idempotency_accept_probe(ngx_http_idempotency_prober_t *prober,
    ngx_socket_t s)
{
    ngx_log_t         *log;
    ngx_pool_t        *pool;
    ngx_connection_t  *c;

    pool = ngx_create_pool(1024, ngx_cycle->log);
    log = pool ? ngx_palloc(pool, sizeof(ngx_log_t)) : NULL;
    c = log ? ngx_get_connection(s, ngx_cycle->log) : NULL;

    if (c == NULL) {

        if (pool) {
            ngx_destroy_pool(pool);
        }

        (void) ngx_close_socket(s);
        return NGX_ERROR;
    }

    *log = *ngx_cycle->log;

    c->pool = pool;
    c->log = c->read->log = c->write->log = pool->log = log;

    c->type = SOCK_STREAM;
    c->listening = &prober->listening;
    c->sockaddr = c->local_sockaddr = prober->listening.sockaddr;
    c->socklen = c->local_socklen = prober->listening.socklen;
    ngx_str_set(&c->addr_text, "127.0.0.1");

    c->recv = ngx_recv;
    c->send = ngx_send;
    c->recv_chain = ngx_recv_chain;
    c->send_chain = ngx_send_chain;

    c->tcp_nodelay = NGX_TCP_NODELAY_DISABLED;
    c->tcp_nopush = NGX_TCP_NOPUSH_DISABLED;
    c->write->ready = 1;

    c->start_time = ngx_current_msec;
    c->number = ngx_atomic_fetch_add(ngx_connection_counter, 1);

    prober->number = c->number;

    if (&ngx_stat_active) {
        (void) ngx_atomic_fetch_add(ngx_stat_active, 1);
    }

    ngx_http_init_connection(c);

    return NGX_OK;
}


ngx_uint_t
ngx_http_idempotency_is_probe(ngx_http_request_t *r)
{
    return r->connection->local_sockaddr
           == (struct sockaddr *) &ngx_http_idempotency_loopback;
}


/*
 * A handler of nginx's post-read phase.  It lets a probe use "internal"
 * locations, and exempts it from limit_req and limit_conn.  It also sets
 * $scheme to "https", so that the probe is not redirected to HTTPS.
 */

ngx_int_t
ngx_http_idempotency_mark_probe(ngx_http_request_t *r)
{
    static ngx_http_variable_value_t  https = ngx_http_variable("https");

    if (ngx_http_idempotency_is_probe(r)) {
        r->internal = 1;
        r->logged = 1;
        r->limit_req_status = NGX_HTTP_IDEMPOTENCY_LIMIT_PASSED;
        r->limit_conn_status = NGX_HTTP_IDEMPOTENCY_LIMIT_PASSED;
        r->variables[ngx_http_idempotency_get_prober(r)->scheme] = https;
    }

    return NGX_DECLINED;
}


static ngx_http_idempotency_prober_t *
ngx_http_idempotency_get_prober(ngx_http_request_t *r)
{
    return (ngx_http_idempotency_prober_t *)
               ((u_char *) r->connection->listening
                - offsetof(ngx_http_idempotency_prober_t, listening));
}


/*
 * Notes the probe's status when the response's header arrives.  If the response
 * comes from nginx itself or its cache, and not from the backend, the status is
 * 0.
 */

ngx_int_t
ngx_http_idempotency_probe_answered(ngx_http_request_t *r)
{
    ngx_http_idempotency_prober_t  *prober;

    prober = ngx_http_idempotency_get_prober(r);

    if (prober->socket == (ngx_socket_t) -1
        || prober->number != r->connection->number)
    {
        return NGX_ERROR;  /* the probe has timed out */
    }

    prober->status = r->upstream ? r->upstream->headers_in.status_n : 0;

#if (NGX_HTTP_CACHE)
    if (r->cached) {
        prober->status = 0;
    }
#endif

    ngx_post_event(&prober->end, &ngx_posted_events);

    return ngx_http_idempotency_drain_probe(r, prober);
}


/*
 * Lets nginx read the body of the probe's response, without delaying the
 * requests that waited for the probe.  If nginx closed the connection instead,
 * the backend would log a broken pipe.
 */

static ngx_int_t
ngx_http_idempotency_drain_probe(ngx_http_request_t *r,
    ngx_http_idempotency_prober_t *prober)
{
    ngx_pool_cleanup_t            *cln;
    ngx_http_idempotency_drain_t  *drain;

    cln = ngx_pool_cleanup_add(r->pool, sizeof(ngx_http_idempotency_drain_t));
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_end_drain;

    drain = cln->data;
    ngx_memzero(drain, sizeof(ngx_http_idempotency_drain_t));

    drain->socket = prober->socket;
    prober->socket = (ngx_socket_t) -1;

    drain->timeout.handler = ngx_http_idempotency_abort_drain;
    drain->timeout.data = r->connection;
    drain->timeout.log = r->connection->log;

    ngx_add_timer(&drain->timeout, IDEM_PROBE_TIMEOUT_MS);

    return NGX_OK;
}


static void
ngx_http_idempotency_abort_drain(ngx_event_t *ev)
{
    ngx_connection_t  *c = ev->data;

    c->error = 1;

    ngx_http_finalize_request(c->data, NGX_ERROR);
    ngx_http_run_posted_requests(c);
}


static void
ngx_http_idempotency_end_drain(void *data)
{
    ngx_http_idempotency_drain_t  *drain = data;

    if (drain->timeout.timer_set) {
        ngx_del_timer(&drain->timeout);
    }

    (void) ngx_close_socket(drain->socket);
}


/*
 * Ends the probe, and notes its result.  If the probe still waits for the
 * backend, closing the socket looks to nginx like a client that has left.
 */

static void
ngx_http_idempotency_end_probe(ngx_event_t *ev)
{
    ngx_http_idempotency_prober_t  *prober = ev->data;

    enum idem_probe_fault           fault;
    ngx_http_idempotency_warning_t  warning = { .log = ev->log };

    if (ev->timer_set) {
        ngx_del_timer(ev);
    }

    if (ev->posted) {
        ngx_delete_posted_event(ev);
    }

    if (prober->socket != (ngx_socket_t) -1) {
        (void) ngx_close_socket(prober->socket);
        prober->socket = (ngx_socket_t) -1;
    }

    fault = idem_probe_end(&prober->state, prober->sent, ngx_current_msec,
                           prober->status);

    if (fault != IDEM_PROBE_NO_FAULT) {
        warning.kind = (fault == IDEM_PROBE_FAILS_WRONGLY)
                       ? IDEM_WARN_PROBE_WRONG : IDEM_WARN_PROBE_BLIND;

        ngx_http_idempotency_raise(prober->watch->warnings, &warning);
    }

    ngx_post_event(&prober->wake, &ngx_posted_events);
}
