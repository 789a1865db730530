
/*
 * "idempotency_late": an execution gets extra time after the backend's timeout.
 *
 * This file intercepts the events of the backend's connection, and hides the
 * timeout from nginx until the extra time is over.  At the first timeout, the
 * client is told to retry.  The execution then continues as if its client had
 * left; see base/client.c.
 *
 * For "max_fails" and "max_conns", the request ends at the first timeout.
 * "limit_conn" and HTTP/2's limit of streams count the request until the
 * execution ends.  If "add_after_body" applies to the 504, the client does not
 * get that 504.
 */


#include "response.h"


/*
 * The most executions that may continue after their backend's timeout.  Each
 * holds two connections, so together they take at most a quarter of a worker's
 * connections.
 */
#define ngx_http_idempotency_late_max()  (ngx_cycle->connection_n / 8)


#if (NGX_HTTP_V3)
/* The module must also load into an nginx without HTTP/3. */
#pragma weak ngx_quic_shutdown_stream
#endif


static ngx_int_t ngx_http_idempotency_late_output(void *data, ngx_chain_t *in);
static void ngx_http_idempotency_backend_event(ngx_event_t *ev);
static ngx_uint_t ngx_http_idempotency_keeps_timeout(
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_begin_late(
    ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_cleanup_late(void *data);
static void ngx_http_idempotency_fail_peer(ngx_http_upstream_t *u);
static void ngx_http_idempotency_answer_early(ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_send_in_progress(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_flush_answer(ngx_http_request_t *r);
static void ngx_http_idempotency_check_answer(ngx_http_idempotency_exec_t *ex,
    ngx_int_t rc);


static ngx_uint_t  ngx_http_idempotency_late_count;


/*
 * Hooks the upstream's output filter, so that the backend's timeouts can be
 * intercepted.  Call it after u->create_request() has run and
 * u->output.output_filter is set.
 */

void
ngx_http_idempotency_watch_timeouts(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex)
{
    if (ex->conf->settings.late_ms == 0) {
        return;
    }

    ex->original.output = u->output.output_filter;
    ex->original.output_data = u->output.filter_ctx;

    u->output.output_filter = ngx_http_idempotency_late_output;
    u->output.filter_ctx = ex;
}


/*
 * Installs our event handlers on the backend's connection, and then writes.
 * nginx resets the handlers for each try and after a TLS handshake, so each
 * write checks them.
 */

static ngx_int_t
ngx_http_idempotency_late_output(void *data, ngx_chain_t *in)
{
    ngx_http_idempotency_exec_t  *ex = data;

    ngx_connection_t  *c;

    c = ex->upstream->peer.connection;

    if (c->read->handler == c->write->handler
        && c->read->handler != ngx_http_idempotency_backend_event)
    {
        ex->original.backend_event = c->read->handler;

        c->read->handler = ngx_http_idempotency_backend_event;
        c->write->handler = ngx_http_idempotency_backend_event;
    }

    return ex->original.output(ex->original.output_data, in);
}


static void
ngx_http_idempotency_backend_event(ngx_event_t *ev)
{
    ngx_uint_t                    first;
    ngx_msec_int_t                left;
    ngx_connection_t             *c, *backend;
    ngx_http_request_t           *r;
    ngx_http_idempotency_exec_t  *ex;

    backend = ev->data;
    r = backend->data;
    c = r->connection;
    ex = ngx_http_idempotency_get_exec(r);

    ngx_http_set_log_request(c->log, r);

    first = (ex->late_end == 0);
    left = 0;

    if (ev->timedout && !ev->delayed && backend->sent && !ex->lost
        && ex->state < NGX_HTTP_IDEMPOTENCY_JUDGED
        && !ngx_http_idempotency_keeps_timeout(ex)
        && (!first || ngx_http_idempotency_begin_late(ex) == NGX_OK))
    {
        left = (ngx_msec_int_t) (ex->late_end - ngx_current_msec);
    }

    if (left <= 0) {

        if (r->upstream->header_sent) {
            ngx_http_idempotency_end_answer(ex);
        }

        ex->original.backend_event(ev);
        return;
    }

    ev->timedout = 0;
    ngx_add_timer(ev, (ngx_msec_t) left);

    ngx_http_idempotency_fail_peer(r->upstream);

    /*
     * Send no early 504 to the client of a stream, which already has a status.
     * Nor send it to an Idem in front of this one: any answer would leave that
     * Idem's key in doubt, and it has its own timeout.  Both keep waiting.
     */

    if (first && ex->delivery == NGX_HTTP_IDEMPOTENCY_HOLD && !ex->ctx->relayed
        && ex->client == NGX_HTTP_IDEMPOTENCY_CONNECTED)
    {
        ngx_http_idempotency_answer_early(ex);
        ngx_http_run_posted_requests(c);
    }
}


/*
 * Must nginx handle this timeout as usual, without extra time?  In "observe"
 * mode, a request must time out as it would without Idem.  So in that mode,
 * extra time is given only if nginx would simply answer 504.
 */

static ngx_uint_t
ngx_http_idempotency_keeps_timeout(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_request_t  *r;

    r = ex->request;

    if (!ex->conf->observe || ex->late_end) {
        return 0;
    }

    ex->cut_by_observing |= ex->state != NGX_HTTP_IDEMPOTENCY_TRYING
                            || ex->error_page || ex->ctx->relayed
                            || !(r->method & (NGX_HTTP_POST|NGX_HTTP_PATCH))
                            || (r->upstream->conf->next_upstream
                                & NGX_HTTP_UPSTREAM_FT_NON_IDEMPOTENT);

    return ex->cut_by_observing;
}


static ngx_int_t
ngx_http_idempotency_begin_late(ngx_http_idempotency_exec_t *ex)
{
    char                 id[IDEM_ID_TEXT_LEN];
    ngx_log_t           *log;
    ngx_http_cleanup_t  *cln;

    static time_t  logged;

    log = ex->request->connection->log;

    if (ngx_http_idempotency_late_count >= ngx_http_idempotency_late_max()) {

        if (ngx_http_idempotency_log_due(&logged)) {
            ngx_log_error(NGX_LOG_ERR, log, 0,
                          "idempotency: %ui executions are waiting for a late "
                          "response, which is the limit (an eighth of "
                          "\"worker_connections\"); further executions end in "
                          "doubt at their timeout",
                          ngx_http_idempotency_late_count);
        }

        return NGX_BUSY;
    }

    cln = ngx_http_cleanup_add(ex->request, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_cleanup_late;
    cln->data = ex;

    ngx_http_idempotency_late_count++;

    ngx_http_idempotency_add(ex->conf->row, NGX_HTTP_IDEMPOTENCY_CELL_LATE, 1);
    ngx_http_idempotency_add(ex->conf->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_LATE_RUNNING, 1);

    ex->late_end = (ngx_current_msec + ex->conf->settings.late_ms) | 1;

    idem_id_text(&ex->ctx->id, id);

    ngx_log_error(NGX_LOG_ERR, log, 0,
                  "idempotency: upstream timed out for key %s, and gets %M ms "
                  "more for a late response", id,
                  (ngx_msec_t) ex->conf->settings.late_ms);

    return NGX_OK;
}


static void
ngx_http_idempotency_cleanup_late(void *data)
{
    ngx_http_idempotency_exec_t  *ex = data;

    ngx_http_idempotency_late_count--;

    ngx_http_idempotency_add(ex->conf->row,
                             NGX_HTTP_IDEMPOTENCY_CELL_LATE_RUNNING, -1);

    if (ex->early_status) {
        /* the access log shows the status that the client got */
        ex->request->err_status = ex->early_status;
    }
}


/*
 * Reports the server's failure to the load balancer now, as
 * ngx_http_upstream_next() would.  Otherwise a server that hangs would keep
 * getting new requests during the extra time.
 */

static void
ngx_http_idempotency_fail_peer(ngx_http_upstream_t *u)
{
    if (u->header_sent || u->peer.sockaddr == NULL) {
        return;
    }

    /*
     * set bytes_sent here, or the request would seem unsent:
     * ngx_http_upstream_next() does not set it if peer.sockaddr is NULL
     */

    u->state->bytes_sent = u->peer.connection->sent;

#if (NGX_HTTP_SSL)
    if (u->peer.connection->ssl) {
        u->peer.connection->ssl->save_session = NULL;
    }
#endif

    u->peer.free(&u->peer, u->peer.data, NGX_PEER_FAILED);
    u->peer.sockaddr = NULL;

    /*
     * drop the callback: before the backend answers, its entry may be removed
     * from the upstream's shared memory zone
     */

    u->peer.notify = NULL;
#if (NGX_HTTP_UPSTREAM_SID)
    u->peer.sid = NULL;
#endif
}


/*
 * Sends the client a 504 while the execution continues.  Then restores the
 * request's state, which the backend's response will need.
 */

static void
ngx_http_idempotency_answer_early(ngx_http_idempotency_exec_t *ex)
{
    ngx_int_t                        rc;
    ngx_http_request_t              *r, before;
    ngx_http_idempotency_scratch_t   scratch;

    r = ex->request;
    before = *r;

    rc = ngx_http_idempotency_scratch_begin(r, &scratch);

    if (rc == NGX_OK) {
        ex->ctx->result = IDEM_RESULT_IN_PROGRESS;
        ex->answering = 1;

        rc = ngx_http_idempotency_send_in_progress(r, ex->ctx);

        ex->answering = 0;
        ngx_http_idempotency_scratch_end(r, &scratch);
    }

    if (r->filter_finalize) {
        /* a filter has rejected the 504, and cleared the upstream's context */
        ngx_http_finalize_request(r, NGX_ERROR);
        return;
    }

    ex->early_status = r->headers_out.status;
    ex->flush_answer = ngx_http_idempotency_flush_answer;

    r->headers_out = before.headers_out;
    r->err_status = before.err_status;
    r->header_sent = before.header_sent;
    r->header_only = before.header_only;
    r->expect_trailers = before.expect_trailers;

    ngx_http_idempotency_check_answer(ex, rc);
}


static ngx_int_t
ngx_http_idempotency_send_in_progress(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t     rc;
    ngx_chain_t  *out;

    static u_char      page[] = "<h1>504 Gateway Time-out</h1>" CRLF;
    static const char  detail[] = "The request is taking longer than usual, "
        "and is still running. Retry with the same key to get its response.";

    /* use 504 instead of 409, because many clients never retry a 409 */

    struct idem_problem  problem = {
        .code = IDEM_PROBLEM_IN_PROGRESS,
        .status = NGX_HTTP_GATEWAY_TIME_OUT,
        .detail = { detail, sizeof(detail) - 1 }
    };

    ngx_http_clean_header(r);

    r->err_status = 0;
    r->allow_ranges = 0;
    r->expect_trailers = 0;

    /*
     * disable keepalive: nginx would not read the connection's next request
     * until this execution has ended
     */

    r->keepalive = 0;

    if (ngx_list_init(&r->headers_out.headers, r->pool, 8,
                      sizeof(ngx_table_elt_t))
        != NGX_OK
        || ngx_list_init(&r->headers_out.trailers, r->pool, 1,
                         sizeof(ngx_table_elt_t))
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ctx->conf->observe) {
        ctx->withheld = idem_problem_name(problem.code);

        ngx_http_idempotency_set_content(r, problem.status, "text/html",
                                         sizeof(page) - 1);

        out = ngx_http_idempotency_chain(r, page, sizeof(page) - 1);

    } else if (ngx_http_idempotency_problem(r, ctx, &problem, &out) != NGX_OK) {
        out = NULL;
    }

    if (out == NULL) {
        return NGX_ERROR;
    }

    rc = ngx_http_idempotency_send_header(r);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only || r->filter_finalize)
    {
        return rc;
    }

    return ngx_http_idempotency_next_body_filter(r, out);
}


static void
ngx_http_idempotency_flush_answer(ngx_http_request_t *r)
{
    ngx_http_idempotency_check_answer(ngx_http_idempotency_get_exec(r),
                               ngx_http_idempotency_next_body_filter(r, NULL));
}


static void
ngx_http_idempotency_check_answer(ngx_http_idempotency_exec_t *ex, ngx_int_t rc)
{
    ngx_connection_t  *c;

    c = ex->request->connection;

    if (rc == NGX_ERROR || !c->buffered
        || ngx_handle_write_event(c->write, 0) != NGX_OK)
    {
        ngx_http_idempotency_end_answer(ex);
    }
}


/*
 * Ends any unfinished writing of the 504 that the client gets when the backend
 * times out.  If the backend's response arrives first, the 504 is cut short, so
 * that a slow client cannot delay that response.
 */

void
ngx_http_idempotency_end_answer(ngx_http_idempotency_exec_t *ex)
{
    ngx_connection_t  *c;

    if (ex->flush_answer == NULL) {
        return;
    }

    ex->flush_answer = NULL;

    c = ex->request->connection;

    /* ignore errors: a shutdown fails only if the client has left */

    if (ex->request->http_version <= NGX_HTTP_VERSION_11) {
        (void) ngx_shutdown_socket(c->fd, NGX_WRITE_SHUTDOWN);
    }

#if (NGX_HTTP_V3)
    if (c->quic && !c->buffered) {
        (void) ngx_quic_shutdown_stream(c, NGX_WRITE_SHUTDOWN);
    }
#endif

    if (c->write->timer_set) {
        ngx_del_timer(c->write);
    }

    c->buffered = 0;
    c->write->delayed = 0;
    c->write->ready = 1;
    c->error = 1;

    ngx_http_idempotency_check_client(ex);
}
