
/*
 * What nginx saw of an execution: which tries were sent, and what the backend
 * answered.  The fields are read from the upstream, not from the response that
 * "error_page" or "X-Accel-Redirect" may have put in its place.
 */


#include "response.h"


static ngx_int_t ngx_http_idempotency_reinit_request(ngx_http_request_t *r);
static void ngx_http_idempotency_note_tries(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t n);
static off_t ngx_http_idempotency_bytes_sent(ngx_http_request_t *r,
    ngx_http_upstream_state_t *state);
static void ngx_http_idempotency_note_fields(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_list_t *fields);
static enum idem_judgement ngx_http_idempotency_configured(
    ngx_http_request_t *r, ngx_http_idempotency_ctx_t *ctx);
static enum idem_judgement ngx_http_idempotency_word(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *word, char *source);


/* ngx_http_upstream_reinit() drops the fields of a try before the next one. */

void
ngx_http_idempotency_watch_tries(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (u->reinit_request != ngx_http_idempotency_reinit_request) {
        ctx->reinit_request = u->reinit_request;
        u->reinit_request = ngx_http_idempotency_reinit_request;
    }
}


static ngx_int_t
ngx_http_idempotency_reinit_request(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    ngx_http_idempotency_note_tries(r, ctx, r->upstream_states->nelts - 1);

    return ctx->reinit_request(r);
}


/* Before another location replaces r->upstream, and before the judgement. */

void
ngx_http_idempotency_note_upstream(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (r->upstream && r->upstream_states) {
        ngx_http_idempotency_note_tries(r, ctx, r->upstream_states->nelts);
    }
}


/*
 * One entry of r->upstream_states is one try; entries without a peer only
 * separate internal redirects.  The evidence describes the last try.
 */

static void
ngx_http_idempotency_note_tries(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t n)
{
    ngx_uint_t                  doubt, status, claim_sent;
    struct idem_evidence       *e;
    ngx_http_upstream_state_t  *state;

    e = &ctx->evidence;

    while (!ctx->page && ctx->tries < n) {

        state = (ngx_http_upstream_state_t *) r->upstream_states->elts
                + ctx->tries++;

        if (state->peer == NULL) {
            continue;
        }

        switch (idem_judge(&ctx->conf->outcomes, e)) {

        case IDEM_JUDGED_NOT_EXECUTED:
        case IDEM_JUDGED_REFUSED:
            doubt = 0;
            break;

        default:
            doubt = 1;
        }

        claim_sent = e->claim_sent;

        ngx_memzero(e, sizeof(struct idem_evidence));

        e->claim_sent = claim_sent;
        e->earlier_doubt = doubt;
        e->sent = (ngx_http_idempotency_bytes_sent(r, state) > 0);

        if (state->header_time == (ngx_msec_t) -1) {
            continue;
        }

        e->sent = 1;

        /*
         * nginx before 1.29 takes an interim answer for the final one; later
         * versions leave its status in the state.
         */

        status = r->upstream->headers_in.status_n;

        if (status >= NGX_HTTP_OK || status == NGX_HTTP_SWITCHING_PROTOCOLS) {
            ngx_http_idempotency_note_answer(r, ctx, status);
        }
    }
}


/*
 * What the kernel accepted.  nginx notes it when a try ends; until then the
 * connection has it.
 */

static off_t
ngx_http_idempotency_bytes_sent(ngx_http_request_t *r,
    ngx_http_upstream_state_t *state)
{
    ngx_http_upstream_t  *u;

    u = r->upstream;

    if (u->peer.connection && state == u->state) {
        return ngx_max(state->bytes_sent, u->peer.connection->sent);
    }

    return state->bytes_sent;
}


/* The answer of r->upstream, or of a location that is its own backend. */

void
ngx_http_idempotency_note_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t status)
{
    ngx_http_upstream_t  *u;

    u = r->upstream;

    ctx->evidence.sent = 1;
    ctx->evidence.answered = 1;
    ctx->evidence.whole = 1;
    ctx->evidence.status = status;

    if (u) {
        ngx_http_idempotency_note_fields(r, ctx, &u->headers_in.headers);
        ngx_http_idempotency_note_fields(r, ctx, &u->headers_in.trailers);

    } else {
        ngx_http_idempotency_note_fields(r, ctx, &r->headers_out.headers);
    }

    if (ctx->conf->outcome) {
        ctx->evidence.configured = ngx_http_idempotency_configured(r, ctx);
    }
}


static void
ngx_http_idempotency_note_fields(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_list_t *fields)
{
    ngx_int_t              status;
    ngx_table_elt_t       *h;
    enum idem_judgement    word;
    struct idem_evidence  *e;

    e = &ctx->evidence;

    ngx_http_idempotency_each_field(h, fields) {

        if (h->hash == 0 || h->value.len == 0) {
            continue;
        }

        if (ngx_http_idempotency_key_is(h->key, IDEM_OUTCOME_FIELD)) {
            word = ngx_http_idempotency_word(r, ctx->conf, &h->value,
                                             IDEM_OUTCOME_FIELD);
            e->said = idem_judgement_join(e->said, word);

        } else if (ngx_http_idempotency_key_is(h->key,
                                          NGX_HTTP_IDEMPOTENCY_BODY_FIELD))
        {
            ctx->said_unproven = 1;

        } else if (ngx_http_idempotency_key_is(h->key, "Retry-After")) {
            e->retry_after = 1;

        } else if (ngx_http_idempotency_key_is(h->key, "grpc-status")) {
            status = ngx_atoi(h->value.data, h->value.len);

            e->grpc = (status != NGX_ERROR && status < NGX_MAX_INT32_VALUE);
            e->grpc_status = status;
        }
    }
}


/*
 * "idempotency_outcome", for each answer anew: $status is that of the answer,
 * and the value of a "map" is not remembered for the next try.
 */

static enum idem_judgement
ngx_http_idempotency_configured(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    size_t                      size;
    ngx_int_t                   rc;
    ngx_str_t                   word;
    ngx_uint_t                  err_status;
    ngx_http_variable_value_t  *variables, *copy;
    ngx_http_core_main_conf_t  *cmcf;
#if (NGX_PCRE)
    int                        *captures;
    u_char                     *captures_data;
    ngx_uint_t                  ncaptures, realloc_captures;
#endif

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);

    size = cmcf->variables.nelts * sizeof(ngx_http_variable_value_t);

    copy = ngx_palloc(r->pool, size);
    if (copy == NULL) {
        return IDEM_JUDGED_UNKNOWN;
    }

    ngx_memcpy(copy, r->variables, size);

    variables = r->variables;
    err_status = r->err_status;

    r->variables = copy;
    r->err_status = ctx->evidence.status;

#if (NGX_PCRE)

    /* a "map" must leave $1 to the location that is about to use it */

    captures = r->captures;
    captures_data = r->captures_data;
    ncaptures = r->ncaptures;
    realloc_captures = r->realloc_captures;

    r->realloc_captures = 1;

#endif

    rc = ngx_http_complex_value(r, ctx->conf->outcome, &word);

#if (NGX_PCRE)
    r->captures = captures;
    r->captures_data = captures_data;
    r->ncaptures = ncaptures;
    r->realloc_captures = realloc_captures;
#endif

    r->variables = variables;
    r->err_status = err_status;

    if (rc != NGX_OK) {
        return IDEM_JUDGED_UNKNOWN;
    }

    return ngx_http_idempotency_word(r, ctx->conf, &word,
                                     "idempotency_outcome");
}


/* An unknown word counts as none.  A worker logs one for each location. */

static enum idem_judgement
ngx_http_idempotency_word(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *word, char *source)
{
    u_char               ch, shown[33];
    ngx_uint_t           i;
    enum idem_judgement  judgement;

    judgement = idem_judgement_parse(ngx_http_idempotency_bytes(word));

    if (judgement != IDEM_JUDGED_NONE || word->len == 0 || conf->word_logged) {
        return judgement;
    }

    conf->word_logged = 1;

    for (i = 0; i < word->len && i < sizeof(shown) - 1; i++) {
        ch = word->data[i];
        shown[i] = (ch < ' ' || ch > '~' || ch == '"') ? '?' : ch;
    }

    shown[i] = '\0';

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: the word \"%s\" of \"%s\" is ignored, it must "
                  "be \"executed\", \"refused\", \"not-executed\" or "
                  "\"unknown\"", shown, source);

    return IDEM_JUDGED_NONE;
}
