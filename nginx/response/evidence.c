
/*
 * What nginx saw of an execution: which tries were sent, and what the backend
 * answered.  The fields are read from the upstream, not from the response that
 * "error_page" or "X-Accel-Redirect" may have put in its place.
 */


#include "response.h"
#include "../../src/base/utf8.h"

#include <idem/postgres.h>


static void ngx_http_idempotency_next_try(ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_note_fields(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex, ngx_list_t *fields);
static void ngx_http_idempotency_log_word(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *word, char *source);


/* Notes that the backend is given the claim. */

void
ngx_http_idempotency_note_claim(ngx_http_idempotency_exec_t *ex)
{
    if (ex->has_claim) {
        return;
    }

    ex->has_claim = 1;
    ex->schema = idem_postgres_schema_version(ex->conf->store->env.store);
    ex->evidence.claim_sent = 1;
}


/* The tries of ex->upstream, up to the first n of r->upstream_states. */

void
ngx_http_idempotency_note_tries(ngx_http_idempotency_exec_t *ex, ngx_uint_t n)
{
    ngx_uint_t                  status;
    ngx_connection_t           *c;
    ngx_http_upstream_t        *u;
    ngx_http_upstream_state_t  *state;

    u = ex->upstream;

    while (ex->noted < n) {
        state = ex->request->upstream_states->elts;
        state += ex->noted++;

        if (state->peer == NULL) {
            continue;  /* it separates the tries of two locations */
        }

        ngx_http_idempotency_next_try(ex);

        ex->last_try = ex->noted;

        /*
         * A request is sent once the kernel has accepted a byte of it.  nginx
         * sets u->request_sent before the first write, which can still fail.
         */

        ex->evidence.sent = state->bytes_sent > 0
                            && !(ex->noted == ex->refused_try
                                 && ex->refusal_counts);

        /* a timeout in a buffered body has the status of a reset */

        c = u->peer.connection;
        ex->timed_out = (c && (c->read->timedout || c->write->timedout));

        if (state->header_time == (ngx_msec_t) -1) {
            continue;
        }

        ex->evidence.sent = 1;

        /*
         * nginx before 1.29 takes an interim answer for the final one; later
         * versions leave its status in the state.
         */

        status = u->headers_in.status_n;

        if (status >= NGX_HTTP_OK || status == NGX_HTTP_SWITCHING_PROTOCOLS) {
            ngx_http_idempotency_note_answer(ex, u, status);
        }
    }
}


/* An upstream is noted when it ends, unless the judgement comes first. */

void
ngx_http_idempotency_note_live_try(ngx_http_idempotency_exec_t *ex)
{
    if (ex->upstream && ex->upstream->cleanup) {
        ngx_http_idempotency_note_tries(ex,
                                        ex->request->upstream_states->nelts);
        ex->evidence.sent = 1;
    }
}


/* The number of the latest try that may have been executed, or 0. */

ngx_uint_t
ngx_http_idempotency_find_suspect(ngx_http_idempotency_exec_t *ex)
{
    enum idem_judgement  outcome;

    outcome = idem_http_judge_last_try(&ex->conf->rules, &ex->evidence);

    return (outcome == IDEM_JUDGED_EXECUTED || outcome == IDEM_JUDGED_UNKNOWN)
           ? ex->last_try : ex->suspect_try;
}


/* The evidence describes the last try.  Earlier ones leave only a doubt. */

static void
ngx_http_idempotency_next_try(ngx_http_idempotency_exec_t *ex)
{
    enum idem_judgement  last;

    ex->suspect_try = ngx_http_idempotency_find_suspect(ex);
    ex->last_try = 0;

    last = idem_judge(&ex->conf->rules.outcomes, &ex->evidence);

    ex->evidence = (struct idem_evidence) {
        .claim_sent = ex->evidence.claim_sent,
        .earlier_doubt = (last == IDEM_JUDGED_EXECUTED
                          || last == IDEM_JUDGED_UNKNOWN)
    };
}


/* At the header, notes the location's own answer, unless it is only a page. */

void
ngx_http_idempotency_note_handler(ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t           executes;
    ngx_http_request_t  *r;

    r = ex->request;

    executes = ngx_http_idempotency_tries_handler_executes(&ex->tries,
                           r->method == NGX_HTTP_GET, r->headers_out.status);

    if (ex->upstream) {

        if (!executes) {
            return;
        }

        ngx_http_idempotency_next_try(ex);

    } else if (!ex->tries.handled
               && r->err_status >= NGX_HTTP_INTERNAL_SERVER_ERROR)
    {
        return;  /* nginx has failed before any handler ran */
    }

    ngx_http_idempotency_note_answer(ex, NULL, r->headers_out.status);

    if (executes) {
        ngx_http_idempotency_keep_hop(ex);
    }
}


/* The answer of an upstream, or with NULL, of the location itself. */

void
ngx_http_idempotency_note_answer(ngx_http_idempotency_exec_t *ex,
    ngx_http_upstream_t *u, ngx_uint_t status)
{
    ngx_http_request_t   *r = ex->request;
    enum idem_judgement   outcome;

    ex->evidence.sent = 1;
    ex->evidence.answered = 1;
    ex->evidence.whole = 1;
    ex->evidence.status = status;

    if (u) {
        ngx_http_idempotency_note_fields(r, ex, &u->headers_in.headers);
        ngx_http_idempotency_note_fields(r, ex, &u->headers_in.trailers);

        idem_http_note_status_line(
                        ngx_http_idempotency_bytes(&u->headers_in.status_line),
                        &ex->evidence);

        if (u->headers_in.trailers.part.nelts && ex->received) {
            idem_rpc_note_message(&ex->evidence);
        }

    } else {
        ngx_http_idempotency_note_fields(r, ex, &r->headers_out.headers);
    }

    /* the lists of statuses cover Connect's other errors */

    if (status == NGX_HTTP_CLIENT_CLOSED_REQUEST
        && ngx_http_idempotency_rpc(r) == IDEM_RPC_CONNECT_UNARY)
    {
        ex->evidence.grpc = 1;
        ex->evidence.grpc_status = 1;  /* CANCELLED */
    }

    if (ex->conf->outcome) {
        ex->evidence.configured = ngx_http_idempotency_configured(ex,
                                                            ex->conf->outcome);
    }

    /* the status releases no key before a body that may keep it is read */

    outcome = (u && ex->evidence.configured == IDEM_JUDGED_NONE
               && ngx_http_idempotency_may_keep(ex->conf, status))
              ? idem_judge(&ex->conf->rules.outcomes, &ex->evidence)
              : IDEM_JUDGED_NONE;

    ex->content_due = (outcome == IDEM_JUDGED_NOT_EXECUTED
                       || outcome == IDEM_JUDGED_REFUSED);

    if (ex->content_due) {
        ex->evidence.configured = IDEM_JUDGED_UNKNOWN;
    }
}


static void
ngx_http_idempotency_note_fields(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex, ngx_list_t *fields)
{
    ngx_table_elt_t    *h;
    struct idem_bytes   message = { NULL, 0 };
    struct idem_field   field;

    ngx_http_idempotency_each_field(h, fields) {

        if (h->hash == 0 || h->value.len == 0) {
            continue;
        }

        field.name = ngx_http_idempotency_bytes(&h->key);
        field.value = ngx_http_idempotency_bytes(&h->value);

        if (!idem_http_note_field(&ex->conf->rules, field, &ex->evidence)) {
            ngx_http_idempotency_log_word(r, ex->conf, &h->value,
                                          IDEM_OUTCOME_FIELD);
        }

        if (ngx_http_idempotency_key_is(h->key,
                                        NGX_HTTP_IDEMPOTENCY_BODY_FIELD))
        {
            ex->said_unproven = 1;
        }

        if (ngx_http_idempotency_key_is(h->key, "grpc-message")) {
            message = field.value;
        }
    }

    idem_rpc_note_text(message, &ex->evidence);
}


/*
 * "idempotency_outcome", for each answer anew: $status is that of the answer,
 * and the value of a "map" is not remembered for the next try.
 */

enum idem_judgement
ngx_http_idempotency_configured(ngx_http_idempotency_exec_t *ex,
    ngx_http_complex_value_t *outcome)
{
    ngx_int_t                        rc;
    ngx_str_t                        word;
    ngx_uint_t                       err_status;
    ngx_http_request_t              *r;
    enum idem_judgement              judgement;
    ngx_http_idempotency_scratch_t   scratch;

    r = ex->request;

    if (ngx_http_idempotency_scratch_begin(r, &scratch) != NGX_OK) {
        return IDEM_JUDGED_UNKNOWN;
    }

    err_status = r->err_status;
    r->err_status = ex->evidence.status;

    rc = ngx_http_complex_value(r, outcome, &word);

    r->err_status = err_status;

    ngx_http_idempotency_scratch_end(r, &scratch);

    if (rc != NGX_OK) {
        return IDEM_JUDGED_UNKNOWN;
    }

    judgement = idem_judgement_parse(ngx_http_idempotency_bytes(&word));

    if (judgement == IDEM_JUDGED_NONE && word.len) {
        ngx_http_idempotency_log_word(r, ex->conf, &word,
                                      "idempotency_outcome");
    }

    return judgement;
}


/* Logs an unknown word, once for each location and worker. */

static void
ngx_http_idempotency_log_word(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *word, char *source)
{
    char  *quote, shown[33];

    if (conf->watch->word_logged) {
        return;
    }

    conf->watch->word_logged = 1;

    (void) idem_utf8_show(ngx_http_idempotency_bytes(word), shown,
                          sizeof(shown));

    while ((quote = strchr(shown, '"')) != NULL) {
        *quote = '?';
    }

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: the word \"%s\" of \"%s\" is ignored, it must "
                  "be \"executed\", \"refused\", \"not-executed\" or "
                  "\"unknown\"", shown, source);
}
