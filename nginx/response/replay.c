
/*
 * The response of an earlier execution, again.
 */


#include "response.h"


static void ngx_http_idempotency_replay_length(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
static ngx_int_t ngx_http_idempotency_replay_charset(ngx_http_request_t *r,
    struct idem_bytes name);
static ngx_int_t ngx_http_idempotency_replay_field(ngx_http_request_t *r,
    struct idem_response *response, struct idem_field *field);
static ngx_int_t ngx_http_idempotency_replay_trailers(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
static void ngx_http_idempotency_set_content_type(ngx_http_request_t *r,
    u_char *data, size_t len);


/* A store with a key file reports by itself what it cannot decrypt. */

void
ngx_http_idempotency_log_encrypted(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                     level;
    ngx_http_idempotency_store_t  *store;

    store = ctx->conf->store;

    if (store->keyring
        || idem_payload_key_name(idem_guard_found(ctx->guard)->payload) == NULL)
    {
        return;
    }

    level = ngx_http_idempotency_store_log_level(store, IDEM_E_ENCRYPTED);

    ngx_log_error(level, r->connection->log, 0,
                  "idempotency store \"%V\" has encrypted records, "
                  "and no \"key_file\" to decrypt them", &store->name);
}


/* For $idempotency_expires.  It rounds down, so it promises no more. */

void
ngx_http_idempotency_note_expiry(ngx_http_idempotency_ctx_t *ctx,
    int64_t left_ms)
{
    ngx_time_t  *now;

    now = ngx_timeofday();

    ctx->expires = now->sec + (left_ms + (int64_t) now->msec) / 1000;
}


/* The record that the guard has found; what is wrong with it is logged. */

int
ngx_http_idempotency_read_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    int                      status;
    char                     id[IDEM_ID_TEXT_LEN];
    const struct idem_cell  *cell;

    cell = idem_guard_found(ctx->guard);

    ngx_http_idempotency_note_expiry(ctx, cell->retain_ms - cell->age_ms);

    status = idem_response_decode(cell->payload, response);

    if (status != IDEM_OK) {
        idem_id_text(&ctx->id, id);

        ngx_log_error(NGX_LOG_CRIT, r->connection->log, 0,
                      "idempotency: the record of key %s cannot be read: %s",
                      id, idem_strerror(status));
    }

    return status;
}


/* Fills r->headers_out as it was recorded; returns the body, or NULL. */

ngx_chain_t *
ngx_http_idempotency_restore(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    struct idem_bytes    run, charset;
    struct idem_field    field;
    enum idem_judgement  outcome;

    outcome = idem_cell_is_correctable(idem_guard_found(ctx->guard))
              ? IDEM_JUDGED_REFUSED : IDEM_JUDGED_EXECUTED;

    r->headers_out.status = response->status;
    r->headers_out.status_line.data = (u_char *) response->reason.data;
    r->headers_out.status_line.len = response->reason.len;

    ngx_http_idempotency_replay_length(r, ctx, response);

    /* a replay is never answered by a part of it, or by "not modified" */

    r->disable_not_modified = 1;
    r->allow_ranges = 0;

    run = idem_http_begin_replay(response, &charset);

    if (charset.data
        && ngx_http_idempotency_replay_charset(r, charset) != NGX_OK)
    {
        return NULL;
    }

    while (idem_http_next_replayed(&ctx->conf->rules, &run, &field)) {

        if (ngx_http_idempotency_replay_field(r, response, &field) != NGX_OK) {
            return NULL;
        }
    }

    if (ngx_http_idempotency_replay_cookies(r, ctx) != NGX_OK
        || ngx_http_idempotency_replay_trailers(r, ctx, response) != NGX_OK
        || ngx_http_idempotency_tell_outcome(r, ctx, outcome) != NGX_OK)
    {
        return NULL;
    }

    return ngx_http_idempotency_chain(r, (u_char *) response->body.data,
                                      response->body.len);
}


/* Adds those that a double submit gets, with or without the record's body. */

ngx_int_t
ngx_http_idempotency_replay_cookies(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_bytes  run;
    struct idem_field  field;

    run = idem_guard_cookies(ctx->guard);

    while (idem_response_next(&run, &field)) {

        if (ngx_http_idempotency_push(r, &r->headers_out.headers, field)
            == NULL)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/* Sends what was restored.  If more pieces follow, the body filter streams. */

ngx_int_t
ngx_http_idempotency_send_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *out)
{
    ngx_int_t  rc;

    if (ngx_http_idempotency_rewrite_left(ctx) == 0) {
        return ngx_http_idempotency_send_all(r, out);
    }

    rc = ngx_http_send_header(r);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only || r->filter_finalize)
    {
        return rc;
    }

    ctx->replay = ngx_http_idempotency_create_exec(r, ctx);
    if (ctx->replay == NULL) {
        return NGX_ERROR;
    }

    ctx->replay->state = NGX_HTTP_IDEMPOTENCY_DELIVERING;
    ctx->replay->delivery = NGX_HTTP_IDEMPOTENCY_STREAM;
    ctx->replay->end = NGX_HTTP_IDEMPOTENCY_COMPLETE;
    ctx->replay->unsent = out;

    return ngx_http_output_filter(r, NULL);
}


static void
ngx_http_idempotency_replay_length(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    if (response->trailer_run.len) {
        r->headers_out.content_length_n = -1;
        r->expect_trailers = 1;

    } else if (response->status != NGX_HTTP_NO_CONTENT
               && response->status != NGX_HTTP_NOT_MODIFIED)
    {
        r->headers_out.content_length_n = response->body.len
                                    + ngx_http_idempotency_rewrite_left(ctx);
    }
}


static ngx_int_t
ngx_http_idempotency_replay_charset(ngx_http_request_t *r,
    struct idem_bytes name)
{
    ngx_str_t  *charset;

    charset = ngx_palloc(r->pool, sizeof(ngx_str_t));
    if (charset == NULL) {
        return NGX_ERROR;
    }

    charset->data = (u_char *) name.data;
    charset->len = name.len;

    r->headers_out.override_charset = charset;

    return NGX_OK;
}


/* Sets the slots, too, by which other filters know a field. */

static ngx_int_t
ngx_http_idempotency_replay_field(ngx_http_request_t *r,
    struct idem_response *response, struct idem_field *field)
{
    ngx_table_elt_t  *h;

    if (ngx_http_idempotency_key_is(field->name, "Content-Type")) {
        ngx_http_idempotency_set_content_type(r, (u_char *) field->value.data,
                                              field->value.len);
        return NGX_OK;
    }

    if ((response->host_flags & IDEM_RECORD_LAST_MODIFIED)
        && ngx_http_idempotency_key_is(field->name, "Last-Modified"))
    {
        r->headers_out.last_modified_time =
                       ngx_parse_http_time((u_char *) field->value.data,
                                           field->value.len);
        return NGX_OK;
    }

    h = ngx_http_idempotency_push(r, &r->headers_out.headers, *field);
    if (h == NULL) {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_key_is(field->name, "Content-Encoding")) {
        r->headers_out.content_encoding = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Location")) {

        if (response->host_flags & IDEM_RECORD_LOCATION) {
            r->headers_out.location = h;
        }

    } else if (ngx_http_idempotency_key_is(field->name, "ETag")) {
        r->headers_out.etag = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Last-Modified")) {
        r->headers_out.last_modified = h;
        r->headers_out.last_modified_time =
                           ngx_parse_http_time(h->value.data, h->value.len);

    } else if (ngx_http_idempotency_key_is(field->name, "Expires")) {
        r->headers_out.expires = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Refresh")) {
        r->headers_out.refresh = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Content-Range")) {
        r->headers_out.content_range = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Accept-Ranges")) {
        r->headers_out.accept_ranges = h;

    } else if (ngx_http_idempotency_key_is(field->name, "WWW-Authenticate")) {
        r->headers_out.www_authenticate = h;

    } else if (ngx_http_idempotency_key_is(field->name, "Cache-Control")) {
        return ngx_http_idempotency_add_multi(r,
                                        &r->headers_out.cache_control, h);

    } else if (ngx_http_idempotency_key_is(field->name, "Link")) {
        return ngx_http_idempotency_add_multi(r, &r->headers_out.link, h);
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_replay_trailers(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response)
{
    struct idem_bytes  run;
    struct idem_field  field;

    run = response->trailer_run;

    while (idem_http_next_replayed(&ctx->conf->rules, &run, &field)) {

        if (ngx_http_idempotency_push(r, &r->headers_out.trailers, field)
            == NULL)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/* Sets the type as nginx does for an upstream: whole, and the charset apart. */

static void
ngx_http_idempotency_set_content_type(ngx_http_request_t *r, u_char *data,
    size_t len)
{
    u_char  *p, *last, *charset;

    r->headers_out.content_type.data = data;
    r->headers_out.content_type.len = len;
    r->headers_out.content_type_len = len;
    r->headers_out.content_type_lowcase = NULL;

    last = data + len;

    for (p = data; p < last; p++) {

        if (*p != ';') {
            continue;
        }

        charset = p + 1;

        while (charset < last && *charset == ' ') {
            charset++;
        }

        if ((size_t) (last - charset) < sizeof("charset=") - 1
            || ngx_strncasecmp(charset, (u_char *) "charset=",
                               sizeof("charset=") - 1)
               != 0)
        {
            continue;
        }

        charset += sizeof("charset=") - 1;

        r->headers_out.content_type_len = p - data;

        if (charset < last && *charset == '"') {
            charset++;
        }

        if (last > charset && *(last - 1) == '"') {
            last--;
        }

        r->headers_out.charset.data = charset;
        r->headers_out.charset.len = last - charset;

        return;
    }
}
