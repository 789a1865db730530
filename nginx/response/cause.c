
/*
 * Finds out why an execution leaves its key in doubt, and describes that cause
 * for the store and the log.
 */


#include "response.h"


static const char *ngx_http_idempotency_name_failure(
    ngx_http_idempotency_exec_t *ex, ngx_http_upstream_state_t *state);


/* Returns the name that identifies this worker in its claims and doubts. */

const char *
ngx_http_idempotency_name_gateway(void)
{
    static char  name[IDEM_GATEWAY_SIZE];

    if (name[0] == '\0') {
        idem_doubt_name_gateway(name);
    }

    return name;
}


void
ngx_http_idempotency_describe_doubt(ngx_http_idempotency_exec_t *ex,
    struct idem_doubt *note)
{
    ngx_uint_t                  n;
    ngx_time_t                 *tp;
    ngx_http_request_t         *r;
    ngx_http_upstream_state_t  *state;

    r = ex->request;
    tp = ngx_timeofday();

    ngx_memzero(note, sizeof(struct idem_doubt));

    note->since_ms = (uint64_t) tp->sec * 1000 + tp->msec;
    note->sent_ms = (uint64_t) r->start_sec * 1000 + r->start_msec;

    n = ngx_http_idempotency_find_suspect(ex);
    state = NULL;

    if (n) {
        state = (ngx_http_upstream_state_t *) r->upstream_states->elts + n - 1;

        (void) ngx_snprintf((u_char *) note->backend, IDEM_BACKEND_SIZE - 1,
                            "%V", state->peer);
    }

    if (ex->no_result) {
        ngx_memcpy(note->cause, IDEM_CAUSE_NO_RESULT,
                   sizeof(IDEM_CAUSE_NO_RESULT));
        return;
    }

    idem_http_name_cause(&ex->conf->rules, &ex->evidence,
                         ngx_http_idempotency_name_failure(ex, state),
                         note->cause);
}


/*
 * Returns the reason why no complete response arrived.  The result is unused if
 * the response was complete.
 */

static const char *
ngx_http_idempotency_name_failure(ngx_http_idempotency_exec_t *ex,
    ngx_http_upstream_state_t *state)
{
    ngx_connection_t  *c;

    c = ex->request->connection;

    if (ex->timed_out) {
        return IDEM_CAUSE_TIMEOUT;
    }

    if (ngx_terminate || (ngx_exiting && c->close)) {
        return IDEM_CAUSE_GATEWAY_STOPPED;
    }

    if (ex->evidence.answered) {
        return IDEM_CAUSE_TRUNCATED;
    }

    /*
     * the backend sent an invalid response; header_time is set even then,
     * because nginx treats bytes without a status line as HTTP/0.9
     */

    if (state && state->header_time != (ngx_msec_t) -1 && ex->failure == 0) {
        return IDEM_CAUSE_BAD_RESPONSE;
    }

    if (state == NULL || ex->failure < NGX_HTTP_INTERNAL_SERVER_ERROR) {
        return IDEM_CAUSE_GATEWAY_STOPPED;
    }

    if (ex->last_try == ex->refused_try) {
        return IDEM_CAUSE_REFUSED_STREAM;
    }

    /*
     * an HTTP/2 server also sends control frames, so received bytes do not
     * prove that a response has begun
     */

    return (ex->failure != NGX_HTTP_BAD_GATEWAY
            || (state->bytes_received && ex->frames == NULL))
           ? IDEM_CAUSE_BAD_RESPONSE : IDEM_CAUSE_RESET;
}


void
ngx_http_idempotency_log_doubt(ngx_http_idempotency_exec_t *ex)
{
    char               *why, *cure;
    char                id[IDEM_ID_TEXT_LEN + IDEM_CHECKOUT_NAME_SIZE];
    struct idem_doubt   note;

    if (idem_http_judge_last_try(&ex->conf->rules, &ex->evidence)
        == IDEM_JUDGED_NOT_EXECUTED)
    {
        why = "was not executed, but an earlier try may have been";

    } else if (ex->evidence.answered && ex->evidence.whole) {
        why = "got an answer that does not say whether it was executed";

    } else {
        why = "was sent, but got no complete answer";
    }

    idem_id_text(&ex->ctx->id, id);
    ngx_http_idempotency_describe_doubt(ex, &note);

    if (idem_is_checkout(&ex->conf->settings)) {
        idem_name_checkout(ngx_http_idempotency_bytes(&ex->ctx->label),
                           id + ngx_strlen(id));
    }

    if (ex->conf->settings.is_repeatable) {
        ngx_log_error(NGX_LOG_NOTICE, ex->request->connection->log, 0,
                      "idempotency: attempt %uD of key %s has failed (%s), so "
                      "its next retry runs", ex->ctx->attempt, id, note.cause);
        return;
    }

    cure = idem_lacks_retry_after(&ex->conf->rules, &ex->evidence)
           ? "; if nothing ran, let the API send Retry-After with its 503" : "";

    ngx_log_error(NGX_LOG_ERR, ex->request->connection->log, 0,
                  "idempotency: key %s is in doubt: attempt %uD %s "
                  "(cause %s, backend %s)%s", id, ex->ctx->attempt, why,
                  note.cause, note.backend[0] ? note.backend : "-", cure);
}
