
/*
 * Shuts down an HTTP/2 or HTTP/3 connection that is blocked by cancelled
 * requests.
 *
 * In this file, an "orphan" is a request that still executes after its client
 * has cancelled the stream.  nginx still counts that stream against the
 * connection's limit on streams, which bounds the work that one connection can
 * start.  The client does not count it, so nginx would refuse or delay the
 * client's new requests.
 *
 * So a connection that has an orphan and no free stream is shut down
 * gracefully, as for a reload.  Its streams go on, and the client opens another
 * connection.
 */


#include "base.h"

#if (NGX_HTTP_V2)
#include <ngx_http_v2_module.h>
#endif


/*
 * Counts a connection's cancelled requests that still run.  It is allocated
 * from the connection's pool when first needed.
 */
typedef struct {
    ngx_uint_t         count;
    ngx_event_t        event;
    ngx_connection_t  *connection;
    void             (*shutdown)(ngx_connection_t *c);
} ngx_http_idempotency_orphans_t;


static ngx_connection_t *ngx_http_idempotency_shared_connection(
    ngx_http_request_t *r);
static ngx_http_idempotency_orphans_t *ngx_http_idempotency_find_orphans(
    ngx_connection_t *c);
static ngx_uint_t ngx_http_idempotency_is_full(ngx_http_request_t *r,
    ngx_http_idempotency_orphans_t *orphans);
static void ngx_http_idempotency_orphans_event(ngx_event_t *ev);
#if (NGX_HTTP_V2)
static void ngx_http_idempotency_shutdown_http2(ngx_connection_t *c);
#endif
#if (NGX_HTTP_V3)
static void ngx_http_idempotency_shutdown_http3(ngx_connection_t *c);
#endif
static void ngx_http_idempotency_cleanup_orphan(void *data);
static void ngx_http_idempotency_cleanup_orphans(void *data);


/*
 * The HTTP/2 and HTTP/3 modules are looked up by name, so that this module also
 * loads into an nginx that lacks them.
 */
static ngx_module_t  *ngx_http_idempotency_http2;
static ngx_module_t  *ngx_http_idempotency_http3;


void
ngx_http_idempotency_orphans_init(ngx_module_t *http2, ngx_module_t *http3)
{
    ngx_http_idempotency_http2 = http2;
    ngx_http_idempotency_http3 = http3;
}


/* Counts r as an orphan until it ends. */

ngx_int_t
ngx_http_idempotency_add_orphan(ngx_http_request_t *r)
{
    ngx_connection_t                *c;
    ngx_pool_cleanup_t              *cln;
    ngx_http_idempotency_orphans_t  *orphans;

    c = ngx_http_idempotency_shared_connection(r);
    if (c == NULL) {
        return NGX_OK;
    }

    orphans = ngx_http_idempotency_find_orphans(c);

    if (orphans == NULL) {
        cln = ngx_pool_cleanup_add(c->pool,
                                   sizeof(ngx_http_idempotency_orphans_t));
        if (cln == NULL) {
            return NGX_ERROR;
        }

        orphans = cln->data;
        ngx_memzero(orphans, sizeof(ngx_http_idempotency_orphans_t));

        orphans->connection = c;
        orphans->event.handler = ngx_http_idempotency_orphans_event;
        orphans->event.data = orphans;
        orphans->event.log = c->log;

        cln->handler = ngx_http_idempotency_cleanup_orphans;
    }

    cln = ngx_pool_cleanup_add(r->pool, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_cleanup_orphan;
    cln->data = orphans;

    orphans->count++;

    (void) ngx_http_idempotency_check_orphans(r);

    return NGX_OK;
}


/*
 * Schedules the shutdown of a connection that has an orphan (a cancelled
 * request that still runs) and no free stream.  This also runs in nginx's first
 * phase, because any new request may take the last stream.
 */

ngx_int_t
ngx_http_idempotency_check_orphans(ngx_http_request_t *r)
{
    ngx_connection_t                *c;
    ngx_http_idempotency_orphans_t  *orphans;

    c = ngx_http_idempotency_shared_connection(r);
    orphans = c ? ngx_http_idempotency_find_orphans(c) : NULL;

    if (orphans && orphans->count && orphans->shutdown == NULL
        && ngx_http_idempotency_is_full(r, orphans))
    {
        /*
         * shut down later, because nginx is still processing this connection's
         * frames
         */
        ngx_post_event(&orphans->event, &ngx_posted_events);
    }

    return NGX_DECLINED;
}


/* The connection that carries the stream of r; NULL for HTTP/1. */

static ngx_connection_t *
ngx_http_idempotency_shared_connection(ngx_http_request_t *r)
{
#if (NGX_HTTP_V2)
    if (r->stream) {
        return r->stream->connection->connection;
    }
#endif

#if (NGX_HTTP_V3)
    if (r->connection->quic) {
        return r->connection->quic->parent;
    }
#endif

    return NULL;
}


static ngx_http_idempotency_orphans_t *
ngx_http_idempotency_find_orphans(ngx_connection_t *c)
{
    return ngx_http_idempotency_find_cleanup(c->pool,
                                          ngx_http_idempotency_cleanup_orphans);
}


/*
 * Tells whether the connection has reached its limit on streams, and if so,
 * sets orphans->shutdown.  The limit comes from the default server.
 */

static ngx_uint_t
ngx_http_idempotency_is_full(ngx_http_request_t *r,
    ngx_http_idempotency_orphans_t *orphans)
{
#if (NGX_HTTP_V2)
    if (r->stream) {
        ngx_http_v2_srv_conf_t    *h2scf;
        ngx_http_v2_connection_t  *h2c;

        h2c = r->stream->connection;
        h2scf = ngx_http_get_module_srv_conf(h2c->http_connection->conf_ctx,
                                             (*ngx_http_idempotency_http2));

        if (h2c->processing >= h2scf->concurrent_streams) {
            orphans->shutdown = ngx_http_idempotency_shutdown_http2;
        }
    }
#endif

#if (NGX_HTTP_V3)
    if (r->connection->quic) {
        ngx_http_v3_srv_conf_t  *h3scf;

        h3scf = ngx_http_v3_get_module_srv_conf(r->connection,
                                                (*ngx_http_idempotency_http3));

        if (ngx_http_v3_get_session(r->connection)->nrequests
            >= h3scf->max_concurrent_streams)
        {
            orphans->shutdown = ngx_http_idempotency_shutdown_http3;
        }
    }
#endif

    return orphans->shutdown != NULL;
}


static void
ngx_http_idempotency_orphans_event(ngx_event_t *ev)
{
    ngx_http_idempotency_orphans_t  *orphans = ev->data;

    if (orphans->count == 0 || orphans->connection->error) {
        orphans->shutdown = NULL;
        return;
    }

    ngx_log_error(NGX_LOG_INFO, ev->log, 0,
                  "idempotency: closing a connection gracefully, because %ui "
                  "cancelled requests are still being executed and the "
                  "connection has no free stream left", orphans->count);

    orphans->shutdown(orphans->connection);
}


#if (NGX_HTTP_V2)

/*
 * Makes nginx's read handler send a GOAWAY, in the same way as
 * ngx_close_idle_connections().
 */

static void
ngx_http_idempotency_shutdown_http2(ngx_connection_t *c)
{
    c->close = 1;
    c->read->handler(c->read);
}

#endif


#if (NGX_HTTP_V3)

static void
ngx_http_idempotency_shutdown_http3(ngx_connection_t *c)
{
    ngx_http_v3_session_t   *h3c;
    ngx_http_v3_srv_conf_t  *h3scf;

    h3c = ngx_http_v3_get_session(c);
    h3scf = ngx_http_v3_get_module_srv_conf(c, (*ngx_http_idempotency_http3));

    /* without a control stream, the connection is closing already */

    if (h3c->known_streams[NGX_HTTP_V3_STREAM_SERVER_CONTROL]) {
        h3scf->quic.shutdown(c);
    }
}

#endif


static void
ngx_http_idempotency_cleanup_orphan(void *data)
{
    ngx_http_idempotency_orphans_t  *orphans = data;

    orphans->count--;
}


static void
ngx_http_idempotency_cleanup_orphans(void *data)
{
    ngx_http_idempotency_orphans_t  *orphans = data;

    if (orphans->event.posted) {
        ngx_delete_posted_event(&orphans->event);
    }
}
