
/*
 * What the body of a response says about its execution.
 */


#include "response.h"


/*
 * How long, in milliseconds, a server-sent event may be held back to wait for
 * the end of its stream.
 */
#define NGX_HTTP_IDEMPOTENCY_WITHHOLD  1000


static ngx_uint_t ngx_http_idempotency_is_connect_429(
    ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_free_content(void *data);
static void ngx_http_idempotency_withheld_too_long(ngx_event_t *ev);
static void ngx_http_idempotency_note_unread(ngx_http_idempotency_exec_t *ex,
    int status);


/*
 * Prepares to parse the response body, if the body comes from the backend
 * itself and may affect the outcome.
 */

ngx_int_t
ngx_http_idempotency_open_content(ngx_http_idempotency_exec_t *ex)
{
    int                  status;
    struct idem_bytes    type, coding = { NULL, 0 };
    ngx_pool_cleanup_t  *cln;
    ngx_http_request_t  *r;

    r = ex->request;
    type = ngx_http_idempotency_bytes(&r->headers_out.content_type);

    /*
     * do not skip the body of a response to an "ask=" subrequest: that
     * subrequest's location may have its own rules for judging a body
     */

    if ((ex != ex->ctx->ask
         && !idem_content_matters(r->headers_out.status,
                                  ex->conf->outcome_rules.elts,
                                  ex->conf->outcome_rules.nelts)
         && !ngx_http_idempotency_is_connect_429(ex)
         && !idem_rpc_has_end_frame(idem_rpc_of_type(type)))
        || ex->body != NGX_HTTP_IDEMPOTENCY_KEPT || ex->tries.page
        || (!ex->upstreamed && (ex->upstream || r->err_status)))
    {
        return NGX_OK;
    }

    if (ex->coding) {
        coding = ngx_http_idempotency_bytes(&ex->coding->value);
    }

    cln = ngx_pool_cleanup_add(r->pool, 0);
    ex->withheld = ngx_pcalloc(r->pool, sizeof(ngx_event_t));

    if (cln == NULL || ex->withheld == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_free_content;
    cln->data = ex;

    ex->withheld->handler = ngx_http_idempotency_withheld_too_long;
    ex->withheld->data = ex->ctx;
    ex->withheld->log = r->connection->log;

    status = idem_content_new(type, coding, ex->conf->settings.max_response,
                              &ex->content);

    ngx_http_idempotency_note_unread(ex, status);

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_is_connect_429(ngx_http_idempotency_exec_t *ex)
{
    return ex->request->headers_out.status == NGX_HTTP_TOO_MANY_REQUESTS
           && ngx_http_idempotency_rpc(ex->request) == IDEM_RPC_CONNECT_UNARY;
}


static void
ngx_http_idempotency_free_content(void *data)
{
    ngx_http_idempotency_exec_t  *ex = data;

    idem_content_free(ex->content);
    ex->content = NULL;

    if (ngx_http_idempotency_withholds(ex)) {
        ngx_del_timer(ex->withheld);
    }
}


/*
 * Parses the next buffer of the body.  A server-sent event may tell the client
 * to repeat its call, which the client may do at once.  So such an event is
 * held back until the stream has ended and the store has answered, or until a
 * timer expires.
 */

void
ngx_http_idempotency_read_content(ngx_http_idempotency_exec_t *ex, ngx_buf_t *b)
{
    enum idem_judgement  outcome;

    if (ex->body != NGX_HTTP_IDEMPOTENCY_KEPT) {
        ngx_http_idempotency_free_content(ex);
        return;
    }

    idem_content_add(ex->content,
                     (struct idem_bytes) { b->pos, b->last - b->pos });

    outcome = ngx_http_idempotency_content_means(ex, ex->conf);

    if ((outcome == IDEM_JUDGED_NONE || outcome == IDEM_JUDGED_EXECUTED)
        && ngx_http_idempotency_read_round(ex) == IDEM_MCP_FINAL)
    {
        if (ex->withheld->timer_set) {
            ngx_del_timer(ex->withheld);
        }

    } else if (ex->events && !ex->conf->observe && !ex->withheld->timer_set) {
        ngx_add_timer(ex->withheld, NGX_HTTP_IDEMPOTENCY_WITHHOLD);
    }
}


static void
ngx_http_idempotency_withheld_too_long(ngx_event_t *ev)
{
    ngx_http_idempotency_ctx_t  *ctx = ev->data;

    ngx_connection_t  *c;

    if (ctx->exec->end != NGX_HTTP_IDEMPOTENCY_OPEN
        || ctx->exec->delivery != NGX_HTTP_IDEMPOTENCY_STREAM)
    {
        return;
    }

    c = ctx->request->connection;

    if (ngx_http_idempotency_stream_body(ctx->exec) == NGX_ERROR) {
        c->error = 1;
    }

    /* let the request's write handler continue */

    ngx_post_event(c->write, &ngx_posted_events);
}


/* Adds the outcome that the complete body indicates to ex->evidence. */

void
ngx_http_idempotency_note_content(ngx_http_idempotency_exec_t *ex)
{
    int                  status;
    enum idem_judgement  outcome;

    if (ex->content == NULL || ex->content_noted) {
        return;
    }

    ex->content_noted = 1;
    ex->content_read = ngx_http_idempotency_proven(ex);

    status = idem_content_end(ex->content, ex->content_read, &ex->evidence);

    ngx_http_idempotency_note_unread(ex, status);

    if (ngx_http_idempotency_is_connect_429(ex)
        && idem_content_last(ex->content))
    {
        idem_rpc_note_unary_error(idem_content_last(ex->content),
                                  &ex->evidence);
    }

    ex->content_read &= (status == IDEM_OK);
    outcome = ngx_http_idempotency_content_means(ex, ex->conf);
    outcome = ngx_http_idempotency_judge_round(ex, outcome);

    /*
     * in a response to an "ask=" subrequest, trust a body that says
     * "not-executed" only if the status is 404; otherwise the body, like a 429,
     * may describe the subrequest, not the original request
     */

    if (ex == ex->ctx->ask && outcome == IDEM_JUDGED_NOT_EXECUTED
        && ex->request->upstream->headers_in.status_n != NGX_HTTP_NOT_FOUND)
    {
        outcome = IDEM_JUDGED_UNKNOWN;
    }

    if (ex->evidence.configured == IDEM_JUDGED_NONE
        || (ex->content_due && ex->content_read))
    {
        ex->evidence.configured = outcome;
    }
}


enum idem_judgement
ngx_http_idempotency_content_means(ngx_http_idempotency_exec_t *ex,
    ngx_http_idempotency_loc_conf_t *conf)
{
    return ex->content ? idem_content_judge(ex->content, ex->response.status,
                                            conf->outcome_rules.elts,
                                            conf->outcome_rules.nelts)
                       : IDEM_JUDGED_NONE;
}


static void
ngx_http_idempotency_note_unread(ngx_http_idempotency_exec_t *ex, int status)
{
    static time_t  logged;

    if (status == IDEM_OK
        || (ex == ex->ctx->ask && ex->conf->outcome_rules.nelts == 0))
    {
        return;
    }

    /* the status alone judges a body that is too large, packed or not */

    if (status != IDEM_E_FULL) {
        ex->content_failed = idem_content_matters(
                                              ex->request->headers_out.status,
                                              ex->conf->outcome_rules.elts,
                                              ex->conf->outcome_rules.nelts);
    }

    if (!ngx_http_idempotency_log_due(&logged)) {
        return;
    }

    ngx_log_error(NGX_LOG_ERR, ex->request->connection->log, 0,
                  "idempotency: the outcome of a response is judged without "
                  "its body, because %s",
                  (status == IDEM_E_FULL)
                  ? "it is too large when unpacked; raise "
                    "\"idempotency_max_response\""
                  : (status == IDEM_E_INVALID)
                    ? "it cannot be unpacked; let the backend compress with "
                      "gzip, or not at all"
                    : "the worker is out of memory");
}
