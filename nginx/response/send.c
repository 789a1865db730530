
/*
 * The store has answered.  The client gets what was withheld, or what must take
 * its place.
 */


#include "response.h"


static void ngx_http_idempotency_note_withheld(ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_end_stream(
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_choose_response(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_send_held(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_cut_range(ngx_http_request_t *r, ngx_buf_t *b);
static ngx_int_t ngx_http_idempotency_write_later(ngx_http_request_t *r);
static void ngx_http_idempotency_write(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_replace_by_record(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_save_hidden(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex, ngx_array_t *fields);
static ngx_int_t ngx_http_idempotency_replace_by_problem(
    ngx_http_idempotency_exec_t *ex, struct idem_problem problem);
static void ngx_http_idempotency_drop_response(ngx_http_idempotency_exec_t *ex);


extern ngx_module_t  ngx_http_range_body_filter_module;


/* The request's write handler calls the body filter, which then delivers. */

void
ngx_http_idempotency_wake_writer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t          rc;
    ngx_connection_t  *c;

    c = r->connection;

    c->write->delayed = 0;

    r->main->count++;

    r->write_event_handler(r);

    if (ctx->exec->state == NGX_HTTP_IDEMPOTENCY_SETTLED
        && ctx->exec->delivery != NGX_HTTP_IDEMPOTENCY_FORWARD)
    {
        /* its handler has more to do after the response */

        rc = ngx_http_idempotency_deliver(ctx->exec);
        c->error |= (rc == NGX_ERROR || rc > NGX_OK);
    }

    if (r->main->count == 1 && c->buffered) {

        /* it could not wait to write the rest, and nothing may follow */

        r->keepalive = 0;
    }

    ngx_http_finalize_request(r, NGX_DONE);
}


ngx_int_t
ngx_http_idempotency_deliver(ngx_http_idempotency_exec_t *ex)
{
    ngx_int_t  rc;

    if (ex->state == NGX_HTTP_IDEMPOTENCY_DELIVERING) {
        return ngx_http_idempotency_stream_body(ex);
    }

    ngx_http_idempotency_advance(ex, NGX_HTTP_IDEMPOTENCY_DELIVERING);
    ngx_http_idempotency_heed_client(ex);

    ex->request->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;

    if (ex->early_status) {
        ex->delivery = NGX_HTTP_IDEMPOTENCY_FORWARD;
        return NGX_ERROR;
    }

    if (ex->conf->observe) {
        ngx_http_idempotency_note_withheld(ex);
    }

    rc = (ex->delivery == NGX_HTTP_IDEMPOTENCY_STREAM)
         ? ngx_http_idempotency_end_stream(ex)
         : ngx_http_idempotency_choose_response(ex->request, ex);

    return (rc == NGX_AGAIN && !ex->upstreamed)
           ? ngx_http_idempotency_write_later(ex->request) : rc;
}


/* Notes the answer that a guard would have put in the response's place. */

static void
ngx_http_idempotency_note_withheld(ngx_http_idempotency_exec_t *ex)
{
    struct idem_problem      problem;
    struct idem_http_ending  ending;

    ending = ngx_http_idempotency_describe_ending(ex);

    if (!ex->events && ex->body != NGX_HTTP_IDEMPOTENCY_TOO_LARGE
        && !ex->cut_by_observing
        && idem_http_choose_response(&ex->conf->rules, &ending, &problem)
           == IDEM_HTTP_ANSWER)
    {
        ex->ctx->withheld = idem_problem_name(problem.code);
    }
}


/* A stream cannot be replaced.  If it must not count, it breaks off. */

static ngx_int_t
ngx_http_idempotency_end_stream(ngx_http_idempotency_exec_t *ex)
{
    struct idem_response  record;

    if (ex->end == NGX_HTTP_IDEMPOTENCY_CUT
        || (ex->lost && idem_http_is_kept(ex->outcome)))
    {
        return NGX_ERROR;
    }

    /* a dry run passes on what the backend has sent, whatever it recorded */

    if (ex->evidence.recorded && !ex->conf->observe
        && (ngx_http_idempotency_read_record(ex->request, ex->ctx, &record)
            != IDEM_OK
            || !ngx_http_idempotency_matches_record(ex, &record)))
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_stream_body(ex);
}


static ngx_int_t
ngx_http_idempotency_choose_response(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    struct idem_problem      problem;
    struct idem_http_ending  ending;

    ex->delivery = NGX_HTTP_IDEMPOTENCY_FORWARD;

    if (ex->conf->observe) {
        return (ex->end == NGX_HTTP_IDEMPOTENCY_CUT && ex->length != 0)
               ? NGX_ERROR : ngx_http_idempotency_send_held(r, ex);
    }

    ending = ngx_http_idempotency_describe_ending(ex);

    switch (idem_http_choose_response(&ex->conf->rules, &ending, &problem)) {

    case IDEM_HTTP_SEND_RESPONSE:
        break;

    case IDEM_HTTP_SEND_RECORD:
        return ngx_http_idempotency_replace_by_record(r, ex);

    case IDEM_HTTP_ANSWER:
        return ngx_http_idempotency_replace_by_problem(ex, problem);

    default:

        /* nothing was sent, so nginx can finalize it like any other error */

        ngx_http_idempotency_drop_response(ex);

        return NGX_HTTP_BAD_GATEWAY;
    }

    if (ex->evidence.whole
        && ngx_http_idempotency_relay_outcome(ex) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ex->body == NGX_HTTP_IDEMPOTENCY_KEPT && ex->length == -1
        && !r->header_only && r->headers_out.trailers.part.nelts == 0)
    {
        /* as its replays will have it */

        r->headers_out.content_length_n = ex->received;
    }

    return ngx_http_idempotency_send_held(r, ex);
}


struct idem_http_ending
ngx_http_idempotency_describe_ending(ngx_http_idempotency_exec_t *ex)
{
    return (struct idem_http_ending) {
        .evidence = &ex->evidence,
        .outcome = ex->outcome,
        .taken_over = ex->lost,
        .timed_out = ex->timed_out,
        .cut = (ex->end == NGX_HTTP_IDEMPOTENCY_CUT),
        .superseded = ex->superseded,
        .has_error_page = ex->error_page,
        .has_outer = (ex->ctx->outer != NULL)
    };
}


/*
 * nginx's copy and range filters are above this module, and have passed the
 * body before they knew the header.  What they would have done is done here.
 */

static ngx_int_t
ngx_http_idempotency_send_held(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    ngx_int_t     rc;
    ngx_buf_t    *b;
    ngx_uint_t    status, own;
    ngx_chain_t  *out;

    out = ex->unsent;
    status = r->headers_out.status;
    own = (ex->tail && ex->received <= ngx_http_idempotency_max_response(ex));

    /* of several ranges the whole is sent, as with "proxy_force_ranges" */

    r->allow_ranges &= (own && ngx_buf_size(out->buf) == ex->length);
    r->single_range = 1;

    rc = ngx_http_idempotency_send_header(r);

    if (rc > NGX_OK) {

        /* as ngx_http_filter_finalize_request(), but "Content-Range" stays */

        ngx_memzero(r->ctx, sizeof(void *) * ngx_http_max_module);
        r->filter_finalize = 1;

        rc = ngx_http_special_response_handler(r, rc);

        return (rc == NGX_OK || rc == NGX_DONE) ? NGX_ERROR : rc;
    }

    if (rc == NGX_ERROR || r->header_only || r->filter_finalize) {
        return rc;
    }

    if (!own) {
        ex->delivery = NGX_HTTP_IDEMPOTENCY_STREAM;
        return ngx_http_idempotency_stream_body(ex);
    }

    b = ex->tail->buf;
    b->last_buf = 1;
    b->last_in_chain = 1;

    if (status == NGX_HTTP_OK
        && r->headers_out.status == NGX_HTTP_PARTIAL_CONTENT)
    {
        ngx_http_idempotency_cut_range(r, out->buf);
    }

    return ngx_http_idempotency_next_body_filter(r, out);
}


/* By "bytes FIRST-LAST/LENGTH": a response with trailers has no length. */

static void
ngx_http_idempotency_cut_range(ngx_http_request_t *r, ngx_buf_t *b)
{
    u_char     *p, *last;
    ngx_str_t  *value;

    value = &r->headers_out.content_range->value;

    last = ngx_strlchr(value->data, value->data + value->len, '/');
    p = ngx_strlchr(value->data, last, '-') + 1;

    b->pos = b->start + r->headers_out.content_offset;
    b->last = b->start + ngx_atoof(p, (size_t) (last - p)) + 1;

    ngx_http_set_ctx(r, NULL, ngx_http_range_body_filter_module);
}


/*
 * A handler that goes on after its response has seen it flushed while all of it
 * was held.  So the rest is for us, until the handler ends.
 */

static ngx_int_t
ngx_http_idempotency_write_later(ngx_http_request_t *r)
{
    ngx_event_t               *wev;
    ngx_http_core_loc_conf_t  *clcf;

    wev = r->connection->write;
    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    if (r->write_event_handler == ngx_http_request_empty_handler) {
        r->write_event_handler = ngx_http_idempotency_write;
    }

    if (!wev->delayed) {
        ngx_add_timer(wev, clcf->send_timeout);
    }

    return (ngx_handle_write_event(wev, clcf->send_lowat) == NGX_OK)
           ? NGX_AGAIN : NGX_ERROR;
}


static void
ngx_http_idempotency_write(ngx_http_request_t *r)
{
    ngx_connection_t  *c;

    c = r->connection;

    if (c->write->timedout) {
        ngx_log_error(NGX_LOG_INFO, c->log, NGX_ETIMEDOUT, "client timed out");
        c->timedout = 1;
        c->error = 1;

    } else if (!c->write->delayed
               && ngx_http_output_filter(r, NULL) == NGX_ERROR)
    {
        c->error = 1;
    }

    if (c->buffered && !c->error
        && ngx_http_idempotency_write_later(r) == NGX_AGAIN)
    {
        return;
    }

    r->write_event_handler = ngx_http_request_empty_handler;

    if (c->write->timer_set) {
        ngx_del_timer(c->write);
    }
}


/* Retries get what the backend has recorded, whatever it has answered. */

static ngx_int_t
ngx_http_idempotency_replace_by_record(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t             i;
    ngx_array_t            hidden;
    ngx_chain_t           *out;
    struct idem_field     *field;
    struct idem_response   record;

    /* no backend can record a response without its body */

    if (ngx_http_idempotency_read_record(r, ex->ctx, &record) != IDEM_OK
        || ngx_http_idempotency_adapt_record(r, ex->ctx, &record) != NGX_OK
        || !record.body_kept)
    {
        return ngx_http_idempotency_replace_by_doubt(ex);
    }

    if (ngx_array_init(&hidden, r->pool, 2, sizeof(struct idem_field)) != NGX_OK
        || (r->headers_out.status == record.status
            && ngx_http_idempotency_save_hidden(r, ex, &hidden) != NGX_OK))
    {
        return NGX_ERROR;
    }

    ngx_http_idempotency_drop_response(ex);

    out = ngx_http_idempotency_restore(r, ex->ctx, &record);
    if (out == NULL) {
        return NGX_ERROR;
    }

    field = hidden.elts;

    for (i = 0; i < hidden.nelts; i++) {

        if (ngx_http_idempotency_push(r, &r->headers_out.headers, field[i])
            == NULL)
        {
            return NGX_ERROR;
        }
    }

    ex->unsent = record.body.len ? out : NULL;

    return ngx_http_idempotency_send_held(r, ex);
}


/*
 * The fields of "idempotency_hide_header" are for the first client.  They come
 * from the backend's answer, which has passed its middleware and
 * "proxy_hide_header".
 */

static ngx_int_t
ngx_http_idempotency_save_hidden(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex, ngx_array_t *fields)
{
    ngx_table_elt_t    *h;
    struct idem_field  *field, each;

    ngx_http_idempotency_each_field(h, &r->headers_out.headers) {

        each.name = ngx_http_idempotency_bytes(&h->key);
        each.value = ngx_http_idempotency_bytes(&h->value);

        if (h->hash == 0
            || !(ngx_http_idempotency_is_among(&h->key, ex->conf->hide_headers)
                 || idem_http_hides_session(&ex->conf->rules, each)
                 || ((ex->conf->rules.hides_cookies || ex->ctx->submit)
                     && ngx_http_idempotency_key_is(h->key, "Set-Cookie")))
            || idem_response_field_left_out(each.name))
        {
            continue;
        }

        field = ngx_array_push(fields);
        if (field == NULL) {
            return NGX_ERROR;
        }

        *field = each;
    }

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_replace_by_doubt(ngx_http_idempotency_exec_t *ex)
{
    struct idem_http_ending  ending;

    ending = ngx_http_idempotency_describe_ending(ex);

    return ngx_http_idempotency_replace_by_problem(ex,
                           idem_http_describe_doubt(&ending));
}


static ngx_int_t
ngx_http_idempotency_replace_by_problem(ngx_http_idempotency_exec_t *ex,
    struct idem_problem problem)
{
    ngx_chain_t  *out;

    ngx_http_idempotency_drop_response(ex);

    if (ngx_http_idempotency_problem(ex->request, ex->ctx, &problem, &out)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    ex->unsent = ngx_buf_size(out->buf) ? out : NULL;

    return ngx_http_idempotency_send_held(ex->request, ex);
}


static void
ngx_http_idempotency_drop_response(ngx_http_idempotency_exec_t *ex)
{
    ngx_http_idempotency_consume(ex->unsent);

    ex->unsent = NULL;
    ex->tail = NULL;
    ex->events = 0;

    /* the access log would prefer it to the status that is sent */

    ex->request->err_status = 0;

    ngx_http_clean_header(ex->request);
}
