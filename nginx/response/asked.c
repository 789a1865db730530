
/*
 * The response of a backend that was asked about a key (request/ask.c).  It is
 * captured here, and goes nowhere else.
 */

#include "response.h"


static ngx_http_idempotency_ctx_t *ngx_http_idempotency_ask_ctx(
    ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_ask_redirected(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_ask_status(
    ngx_http_idempotency_ctx_t *ask);


/* Of a subrequest that asks, and of those that it makes itself; or NULL. */

static ngx_http_idempotency_ctx_t *
ngx_http_idempotency_ask_ctx(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL || ctx->ask == NULL) {
        return NULL;
    }

    for ( /* void */ ; r != r->main; r = r->parent) {
        if (r == ctx->ask->request) {
            return ctx->ask;
        }
    }

    return NULL;
}


/* NGX_DECLINED: this is not what was asked for. */

ngx_int_t
ngx_http_idempotency_ask_header(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ask;

    ask = ngx_http_idempotency_ask_ctx(r);

    if (ask == NULL) {
        return NGX_DECLINED;
    }

    if (r != ask->request) {
        return NGX_OK;
    }

    ngx_http_idempotency_discard_own(&r->headers_out.headers, ask);

    /* a second header replaces a response that has begun */

    ask->cut = (ask->state == NGX_HTTP_IDEMPOTENCY_CAPTURING);
    ask->state = NGX_HTTP_IDEMPOTENCY_CAPTURING;

    /* a page of nginx's own comes when the upstream has ended */

    ask->upstreamed = (r->upstream && r->upstream->cleanup);

    if (r->headers_out.content_length_n > (off_t) ask->conf->max_response) {
        ask->not_kept = 1;
    }

    r->allow_ranges = 0;
    r->main_filter_need_in_memory = 1;

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_ask_body(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_buf_t                   *b;
    ngx_http_idempotency_ctx_t  *ask;

    ask = ngx_http_idempotency_ask_ctx(r);

    if (ask == NULL) {
        return NGX_DECLINED;
    }

    for ( /* void */ ; in; in = in->next) {
        b = in->buf;

        if (r == ask->request) {

            if (ask->held_len + ngx_buf_size(b) > ask->conf->max_response) {
                ask->not_kept = 1;
            }

            if (!ask->not_kept && !ask->last_seen
                && ngx_http_idempotency_hold(r, ask, b) != NGX_OK)
            {
                return NGX_ERROR;
            }

            /* a subrequest's last buffer has this flag alone */

            ask->last_seen |= b->last_in_chain;
        }

        b->pos = b->last;
        b->file_pos = b->file_last;
    }

    return NGX_OK;
}


/* Only a whole answer of the backend itself tells anything. */

ngx_http_idempotency_ask_e
ngx_http_idempotency_ask_understand(ngx_http_idempotency_ctx_t *ask)
{
    ngx_http_request_t  *r;

    r = ask->request;

    if (ask->state != NGX_HTTP_IDEMPOTENCY_CAPTURING || ask->cut
        || !ask->last_seen || !ask->upstreamed
        || !ngx_http_idempotency_whole(r, ask))
    {
        return NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN;
    }

#if (NGX_HTTP_CACHE)

    if (r->cached) {
        return NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN;
    }

#endif

    if (r->headers_out.status == NGX_HTTP_NOT_FOUND) {
        ngx_http_idempotency_note_answer(r, ask, NGX_HTTP_NOT_FOUND);

        return (ngx_http_idempotency_ask_redirected(r)
                || ask->evidence.said == IDEM_JUDGED_EXECUTED
                || ask->evidence.said == IDEM_JUDGED_UNKNOWN)
               ? NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN
               : NGX_HTTP_IDEMPOTENCY_ASK_NEVER;
    }

    /* a part is not the response, though nobody has asked for a range */

    if (r->headers_out.status < NGX_HTTP_OK
        || r->headers_out.status >= NGX_HTTP_SPECIAL_RESPONSE
        || r->headers_out.status == NGX_HTTP_PARTIAL_CONTENT
        || ngx_http_idempotency_ask_status(ask) != NGX_OK)
    {
        return NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN;
    }

    /* the response is the execution's, and the same rules are for it */

    ask->status = r->headers_out.status;

    ngx_http_idempotency_note_answer(r, ask, ask->status);

    switch (idem_judge(&ask->conf->outcomes, &ask->evidence)) {

    case IDEM_JUDGED_EXECUTED:
    case IDEM_JUDGED_REFUSED:

        if (!ask->not_kept && !ngx_http_idempotency_proven(r, ask)) {
            ask->not_kept = 1;
            ask->unproven = 1;
        }

        return NGX_HTTP_IDEMPOTENCY_ASK_DONE;

    case IDEM_JUDGED_NOT_EXECUTED:
        return NGX_HTTP_IDEMPOTENCY_ASK_NEVER;

    default: /* IDEM_JUDGED_UNKNOWN */
        return NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN;
    }
}


/*
 * Who was asked has sent us on to another upstream, which knows nothing of the
 * key.  nginx parts their attempts by one without a peer.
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


/* "Idempotency-Status: 402": the response had this status, and not that. */

static ngx_int_t
ngx_http_idempotency_ask_status(ngx_http_idempotency_ctx_t *ask)
{
    ngx_int_t            status;
    ngx_uint_t           n;
    ngx_table_elt_t     *h;
    ngx_http_request_t  *r;

    n = 0;
    status = NGX_ERROR;
    r = ask->request;

    ngx_http_idempotency_each_field(h, &r->headers_out.headers) {

        if (h->hash == 0
            || !ngx_http_idempotency_key_is(h->key,
                                            "Idempotency-Status"))
        {
            continue;
        }

        h->hash = 0;
        status = (h->value.len == 3)
                 ? ngx_atoi(h->value.data, 3) : NGX_ERROR;
        n++;
    }

    if (n == 0) {
        return NGX_OK;
    }

    if (n > 1 || status < NGX_HTTP_OK || status > 599) {
        return NGX_ERROR;
    }

    if ((ngx_uint_t) status != r->headers_out.status) {
        r->headers_out.status = status;
        ngx_str_null(&r->headers_out.status_line);
    }

    return NGX_OK;
}
