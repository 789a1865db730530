
/*
 * The client of an execution.  nginx ends a request in many places if its
 * client has gone: while an upstream works, while a file is read, when a
 * subrequest ends.  An execution must finish, for the retry.  So the client's
 * events come here, and nginx hears of its departure only after the settlement.
 *
 * "proxy_ignore_client_abort" would need configuration, does not cover gRPC,
 * and is not enough for HTTP/2.
 */


#include "base.h"


#define NGX_HTTP_IDEMPOTENCY_SHUTDOWN_POLL    500
#define NGX_HTTP_IDEMPOTENCY_OBSERVED_LINGER  1000


static void ngx_http_idempotency_client_event(ngx_event_t *ev);
static ngx_msec_t ngx_http_idempotency_linger(ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_client_timer(ngx_event_t *ev);
static ngx_int_t ngx_http_idempotency_early_hints_filter(ngx_http_request_t *r);


static ngx_http_output_header_filter_pt  ngx_http_next_early_hints_filter;


void
ngx_http_idempotency_client_init(void)
{
    ngx_http_idempotency_filter_early_hints(
                                    ngx_http_idempotency_early_hints_filter,
                                    &ngx_http_next_early_hints_filter);
}


/* Once more on the way to an error page, where nginx resets its handlers. */

void
ngx_http_idempotency_ignore_client(ngx_http_idempotency_exec_t *ex)
{
    ngx_connection_t  *c;

    c = ex->request->connection;

    if (c->read->handler == ngx_http_idempotency_client_event) {
        return;
    }

    ex->read_handler = c->read->handler;
    ex->write_handler = c->write->handler;

    c->read->handler = ngx_http_idempotency_client_event;
    c->write->handler = ngx_http_idempotency_client_event;
}


void
ngx_http_idempotency_heed_client(ngx_http_idempotency_exec_t *ex)
{
    ngx_connection_t  *c;

    if (ex->read_handler == NULL) {
        return;
    }

    c = ex->request->connection;

    c->read->handler = ex->read_handler;
    c->write->handler = ex->write_handler;

    ex->read_handler = NULL;

    if (ex->timer && ex->timer->timer_set) {
        ngx_del_timer(ex->timer);
    }

    c->error |= (ex->client == NGX_HTTP_IDEMPOTENCY_GONE);

    ex->ctx->client_left = c->error || c->read->pending_eof;
}


static void
ngx_http_idempotency_client_event(ngx_event_t *ev)
{
    ngx_connection_t             *c;
    ngx_http_request_t           *r;
    ngx_http_idempotency_ctx_t   *ctx;
    ngx_http_idempotency_exec_t  *ex;

    c = ev->data;
    r = c->data;  /* a subrequest, if one is at work */
    ctx = ngx_http_idempotency_get_ctx(r);
    ex = ctx->exec ? ctx->exec : ctx->observed;

    if (c->close && (c->error || !ngx_http_idempotency_is_quic_stream(c))) {

        /* the worker ends, or the stream has lingered long enough */

        ngx_http_idempotency_heed_client(ex);
        ev->handler(ev);
        return;
    }

    if (ex->delivery == NGX_HTTP_IDEMPOTENCY_STREAM
        && ev->write && ev->timedout && !ev->delayed)
    {
        ngx_log_error(NGX_LOG_INFO, c->log, NGX_ETIMEDOUT, "client timed out");
        ev->timedout = 0;
        c->error = 1;
    }

    ngx_http_idempotency_check_client(ex);

    if (ev->write && ex->flush_answer && r == r->main
        && ex->client == NGX_HTTP_IDEMPOTENCY_CONNECTED)
    {
        ev->delayed &= !ev->timedout;
        ev->timedout = 0;

        ex->flush_answer(r);
    }

    if (ev->write) {
        /* others use this event, too: the timer of "limit_req", say */
        ex->write_handler(ev);

    } else {
        ngx_http_block_reading(r->main);
    }
}


/* Notes that the client has left, and hides that from nginx. */

void
ngx_http_idempotency_check_client(ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t         streams;
    ngx_connection_t  *c;

    c = ex->request->connection;

    streams = (ex->delivery == NGX_HTTP_IDEMPOTENCY_STREAM
               && ex->end == NGX_HTTP_IDEMPOTENCY_OPEN);

    if (ngx_http_idempotency_is_quic_stream(c)
        && (c->close || c->write->error))
    {
        c->close = 0;
        c->write->error = 0;
        c->error = 1;
    }

    if (c->error) {

        if (ex->client != NGX_HTTP_IDEMPOTENCY_GONE
            && ngx_http_idempotency_add_orphan(ex->request) != NGX_OK)
        {
            return;
        }

        ex->client = NGX_HTTP_IDEMPOTENCY_GONE;
        c->error = 0;

        if (streams) {
            /* the source of the stream may be waiting to write */
            c->buffered = 0;
            c->write->ready = 1;
            ngx_post_event(c->write, &ngx_posted_events);
        }

    } else if (ex->client == NGX_HTTP_IDEMPOTENCY_CONNECTED) {

        if (!streams || !c->read->pending_eof
            || ex->request->http_version > NGX_HTTP_VERSION_11)
        {
            return;
        }

        ex->client = NGX_HTTP_IDEMPOTENCY_HALF_CLOSED;
    }

    if (streams && ex->linger_end == 0) {
        ex->linger_end = (ngx_current_msec + ngx_http_idempotency_linger(ex))
                         | 1;

        /* this client was sent away, and promised the response */

        if (ex->early_status && !ex->conf->observe
            && (ngx_msec_int_t) (ex->late_end - ex->linger_end) > 0)
        {
            ex->linger_end = ex->late_end;
        }
    }

    if (ex->timer == NULL) {
        ex->timer = ngx_pcalloc(ex->request->pool, sizeof(ngx_event_t));
        if (ex->timer == NULL) {
            c->error = 1;
            return;
        }

        ex->timer->handler = ngx_http_idempotency_client_timer;
        ex->timer->data = ex;
        ex->timer->log = c->log;
        ex->timer->cancelable = 1;
    }

    ngx_add_timer(ex->timer, 1);
}


/*
 * How long a streamed response may go on without its client.  While Idem only
 * observes, the backend of a stream must still hear of the disconnect.  Any
 * body without a length may be a stream, so it gets only a moment to end.
 */

static ngx_msec_t
ngx_http_idempotency_linger(ngx_http_idempotency_exec_t *ex)
{
    if (!ex->conf->observe) {
        return ex->conf->settings.linger_ms;
    }

    if (ex->events) {
        return 0;
    }

    return (ex->length == -1)
           ? NGX_HTTP_IDEMPOTENCY_OBSERVED_LINGER
           : ngx_max(ex->conf->settings.linger_ms,
                     NGX_HTTP_IDEMPOTENCY_OBSERVED_LINGER);
}


/*
 * Ends an execution without a client after "linger", or when the worker must
 * end.  To HTTP/2 and HTTP/3, "worker_shutdown_timeout" looks like a client
 * that has left; only the upstream's connection is marked.
 */

static void
ngx_http_idempotency_client_timer(ngx_event_t *ev)
{
    ngx_http_idempotency_exec_t  *ex = ev->data;

    ngx_msec_int_t        left;
    ngx_connection_t     *c;
    ngx_http_upstream_t  *u;

    static time_t  logged;

    c = ex->request->connection;
    u = ex->request->upstream;

    if (ngx_exiting && ex->late_end && ngx_http_idempotency_log_due(&logged)) {
        ngx_log_error(NGX_LOG_WARN, c->log, 0,
                      "idempotency: a stopping worker waits for a late "
                      "response, until \"idempotency_late\" or "
                      "\"worker_shutdown_timeout\" expires");
    }

    left = NGX_HTTP_IDEMPOTENCY_SHUTDOWN_POLL;

    if (ex->linger_end && ex->end == NGX_HTTP_IDEMPOTENCY_OPEN) {
        left = ngx_min(left,
                       (ngx_msec_int_t) (ex->linger_end - ngx_current_msec));
    }

    if (left <= 0 && ex->conf->observe) {
        ex->cut_by_observing = (ex->conf->settings.linger_ms || !ex->events);

    } else if (left <= 0) {
        ngx_log_error(NGX_LOG_WARN, c->log, 0,
                      "idempotency: a stream is cut off, because its client "
                      "has left and the \"linger\" time of "
                      "\"idempotency_stream\" has expired");

    } else if (!(u && u->peer.connection && u->peer.connection->close)) {
        ngx_add_timer(ev, (ngx_msec_t) left);
        return;
    }

    c->close = 1;
    c->error = 1;
    c->read->handler(c->read);
}


/* They go by no other filter, and whoever has gone would end the execution. */

static ngx_int_t
ngx_http_idempotency_early_hints_filter(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    return (ctx && ctx->exec && ctx->exec->read_handler)
           ? NGX_OK : ngx_http_next_early_hints_filter(r);
}
