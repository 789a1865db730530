
/*
 * Captures the backend's response to an "ask=" subrequest (request/ask.c),
 * which asks whether a key was executed.  The response is not passed to the
 * next filters.
 */

#include "response.h"


static ngx_uint_t ngx_http_idempotency_ask_location_doubts(
    ngx_http_idempotency_exec_t *ask);
static ngx_uint_t ngx_http_idempotency_ask_redirected(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_ask_status(ngx_http_request_t *r);


/* Is r the "ask=" subrequest, or one of its own subrequests? */

ngx_uint_t
ngx_http_idempotency_is_question(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    for ( /* void */ ; ctx->ask && r != r->main; r = r->parent) {
        if (r == ctx->ask->request) {
            return 1;
        }
    }

    return 0;
}


ngx_int_t
ngx_http_idempotency_ask_header(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ask)
{
    ngx_uint_t  status;

    if (r != ask->request) {
        return NGX_OK;
    }

    status = r->headers_out.status;

    /*
     * only a 2xx or 404 from the backend itself can show whether the key was
     * executed
     */

    if (ask->state != NGX_HTTP_IDEMPOTENCY_TRYING
        || r->upstream == NULL || r->upstream->cleanup == NULL
#if (NGX_HTTP_CACHE)
        || r->cached
#endif
        || status != r->upstream->headers_in.status_n
        || (status == NGX_HTTP_NOT_FOUND
            && ngx_http_idempotency_ask_redirected(r))
        || ngx_http_idempotency_ask_status(r) != NGX_OK)
    {
        ask->end = NGX_HTTP_IDEMPOTENCY_CUT;
        return NGX_OK;
    }

    ngx_http_idempotency_watch_input(r->upstream, ask);

    return ngx_http_idempotency_receive_header(ask);
}


ngx_int_t
ngx_http_idempotency_ask_body(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ask, ngx_chain_t *in)
{
    if (r == ask->request
        && ngx_http_idempotency_receive_body(ask, in) != NGX_OK)
    {
        return NGX_ERROR;
    }

    ngx_http_idempotency_consume(in);

    return NGX_OK;
}


/* Judges the answer to "ask=" as if it were the execution's own response. */

void
ngx_http_idempotency_ask_judge(ngx_http_idempotency_exec_t *ask)
{
    ngx_http_upstream_t   *u;
    enum idem_http_found   found;

    u = ask->request->upstream;
    found = IDEM_HTTP_FOUND_DOUBT;

    ask->evidence.sent = 1;

    if (ask->end == NGX_HTTP_IDEMPOTENCY_COMPLETE) {
        ngx_http_idempotency_note_answer(ask, u, ask->response.status);
        ngx_http_idempotency_note_content(ask);

        if (ngx_http_idempotency_ask_location_doubts(ask)) {
            ask->evidence.configured = IDEM_JUDGED_UNKNOWN;
        }

        found = idem_http_judge_answer(&ask->conf->rules,
                                       u->headers_in.status_n, &ask->evidence);
    }

    ngx_http_idempotency_judge(ask);

    /*
     * judge an incomplete answer as "unknown": the backend can simply be asked
     * again
     */

    if (ask->end != NGX_HTTP_IDEMPOTENCY_COMPLETE) {
        ask->outcome = IDEM_JUDGED_UNKNOWN;
    }

    if (found == IDEM_HTTP_FOUND_UNPROVEN) {
        ask->outcome = IDEM_JUDGED_UNKNOWN;

        ngx_log_error(NGX_LOG_ERR, ask->request->connection->log, 0,
                      "idempotency: status %ui from \"ask=%V\" does not prove "
                      "that the request was executed; check that the route "
                      "looks the key up, and let it send "
                      "\"" IDEM_OUTCOME_FIELD ": executed\"",
                      u->headers_in.status_n, &ask->conf->ask.path);
    }

    if (ask->outcome == IDEM_JUDGED_NOT_EXECUTED
        && found != IDEM_HTTP_FOUND_DENIAL)
    {
        ask->outcome = IDEM_JUDGED_UNKNOWN;

        ngx_log_error(NGX_LOG_ERR, ask->request->connection->log, 0,
                      "idempotency: status %ui from \"ask=%V\" does not prove "
                      "that nothing was executed; check that the route exists, "
                      "and let it send "
                      "\"" IDEM_OUTCOME_FIELD ": not-executed\"",
                      (ngx_uint_t) ask->evidence.status, &ask->conf->ask.path);
    }
}


/*
 * Does the location of an "ask=" subrequest judge the backend's answer as
 * "unknown"? That subrequest asks whether a key was executed.
 */

static ngx_uint_t
ngx_http_idempotency_ask_location_doubts(ngx_http_idempotency_exec_t *ask)
{
    ngx_http_request_t               *r;
    enum idem_judgement               outcome;
    ngx_http_core_srv_conf_t         *cscf;
    ngx_http_idempotency_loc_conf_t  *conf, *server;

    r = ask->request;

    cscf = ngx_http_get_module_srv_conf(r, ngx_http_core_module);
    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);
    server = ngx_http_get_module_loc_conf(cscf->ctx,
                                          ngx_http_idempotency_module);

    if (ask->evidence.status == NGX_HTTP_NOT_FOUND && !ask->content_read
        && (ngx_http_idempotency_may_keep(conf, NGX_HTTP_NOT_FOUND)
            || ngx_http_idempotency_may_keep(ask->conf, NGX_HTTP_NOT_FOUND)))
    {
        return 1;
    }

    /*
     * ignore the settings that the "ask=" location inherits from its server
     * block, because the guarded location may have overridden them
     */

    outcome = (conf->outcome != server->outcome)
              ? ngx_http_idempotency_configured(ask, conf->outcome)
              : IDEM_JUDGED_NONE;

    if (outcome == IDEM_JUDGED_NONE
        && conf->outcome_rules.elts != server->outcome_rules.elts)
    {
        outcome = ngx_http_idempotency_content_means(ask, conf);
    }

    if (outcome == IDEM_JUDGED_NONE && conf->unknown != server->unknown) {
        outcome = ngx_http_idempotency_status_means(conf, ask->evidence.status);
    }

    return outcome == IDEM_JUDGED_UNKNOWN;
}


/*
 * Has the asked backend redirected the subrequest to another upstream, which
 * knows nothing of the key?  In r->upstream_states, an entry without a peer
 * separates the tries of two upstreams.
 */

static ngx_uint_t
ngx_http_idempotency_ask_redirected(ngx_http_request_t *r)
{
    ngx_uint_t                  i;
    ngx_http_upstream_state_t  *state;

    state = r->upstream_states->elts;

    for (i = 0; i < r->upstream_states->nelts; i++) {
        if (state[i].peer == NULL) {
            return 1;
        }
    }

    return 0;
}


/*
 * Replaces the answer's status by the value of "Idempotency-Status", if
 * present.  That field gives the status of the original response, such as 402.
 */

static ngx_int_t
ngx_http_idempotency_ask_status(ngx_http_request_t *r)
{
    ngx_uint_t          n, status;
    ngx_table_elt_t    *h;
    struct idem_bytes   value = { NULL, 0 };

    n = 0;

    ngx_http_idempotency_each_field(h, &r->headers_out.headers) {

        if (h->hash && ngx_http_idempotency_key_is(h->key, IDEM_STATUS_FIELD)) {
            h->hash = 0;
            value = ngx_http_idempotency_bytes(&h->value);
            n++;
        }
    }

    status = idem_http_read_answer_status(r->headers_out.status, n, value);

    if (status == 0) {
        return NGX_ERROR;
    }

    if (status != r->headers_out.status) {
        r->headers_out.status = status;
        ngx_str_null(&r->headers_out.status_line);
    }

    return NGX_OK;
}
