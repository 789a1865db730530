
/*
 * A response as the store keeps it: taken from r->headers_out before any other
 * filter has touched it, and from the bytes that are held.
 */


#include "response.h"


/* see idem_response.reason */
#define NGX_HTTP_IDEMPOTENCY_REASON_MAX  255


static ngx_int_t ngx_http_idempotency_record_trailers(
    ngx_http_idempotency_exec_t *ex, struct idem_response *response);
static ngx_uint_t ngx_http_idempotency_count(ngx_list_t *list);
static void ngx_http_idempotency_copy_list(ngx_list_t *list,
    ngx_http_idempotency_loc_conf_t *conf, struct idem_field *fields,
    size_t *n);


/* The record is made by malloc(): it outlives the request. */

u_char *
ngx_http_idempotency_record(ngx_http_idempotency_exec_t *ex, size_t *len)
{
    size_t                 head;
    u_char                *record, *p;
    ngx_log_t             *log;
    ngx_chain_t           *cl;
    struct idem_response   response;

    log = ex->request->connection->log;

    response = ex->response;
    response.label = ex->ctx->stored_label;
    response.body_kept = (ex->body == NGX_HTTP_IDEMPOTENCY_KEPT);
    response.body.len = (size_t) ex->received;

    if (ex->body == NGX_HTTP_IDEMPOTENCY_MAYBE_CUT) {
        response.host_flags |= IDEM_RECORD_UNPROVEN;
    }

    if (ngx_http_idempotency_record_trailers(ex, &response) != NGX_OK) {
        return NULL;
    }

    if (!idem_http_fit_record(&response, &head)) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: a response has header fields that cannot "
                      "be recorded, so only its status is recorded");

        ex->body = NGX_HTTP_IDEMPOTENCY_TOO_LARGE;
    }

    *len = head + response.body.len;

    record = head ? ngx_alloc(*len, log) : NULL;
    if (record == NULL) {
        return NULL;
    }

    idem_response_encode_head(&response, record);

    p = record + head;

    for (cl = ex->copy; cl && response.body_kept; cl = cl->next) {
        p = ngx_cpymem(p, cl->buf->start, cl->buf->last - cl->buf->start);
    }

    return record;
}


/* Fills ex->response, before the filters below change the header. */

ngx_int_t
ngx_http_idempotency_record_header(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    size_t                 n;
    u_char                *time, *last;
    ngx_str_t             *value;
    struct idem_bytes      trace;
    struct idem_field     *fields;
    struct idem_response  *response;

    value = &r->headers_out.status_line;
    value->len = ngx_min(value->len, NGX_HTTP_IDEMPOTENCY_REASON_MAX);

    response = &ex->response;
    response->status = r->headers_out.status;
    response->reason = ngx_http_idempotency_bytes(value);
    response->host_flags = r->headers_out.location
                           ? IDEM_RECORD_LOCATION : 0;

    /* three fields that nginx keeps beside its list, and ours */

    n = ngx_http_idempotency_count(&r->headers_out.headers) + 4
        + (ex->route ? ex->route->nelts : 0);

    fields = ngx_palloc(r->pool, n * sizeof(struct idem_field));
    if (fields == NULL) {
        return NGX_ERROR;
    }

    n = 0;

    if (r->headers_out.override_charset) {
        response->host_flags |= IDEM_RECORD_CHARSET;

        value = r->headers_out.override_charset;
        fields[n++] = ngx_http_idempotency_field("X-Accel-Charset", value->data,
                                                 value->len);
    }

    if (r->headers_out.content_type.len) {
        value = &r->headers_out.content_type;
        fields[n++] = ngx_http_idempotency_field("Content-Type", value->data,
                                                 value->len);
    }

    ngx_http_idempotency_copy_list(&r->headers_out.headers, ex->conf, fields,
                                   &n);

    if (r->headers_out.last_modified == NULL
        && r->headers_out.last_modified_time != -1)
    {
        time = ngx_pnalloc(r->pool, sizeof("Mon, 28 Sep 1970 06:00:00 GMT"));
        if (time == NULL) {
            return NGX_ERROR;
        }

        response->host_flags |= IDEM_RECORD_LAST_MODIFIED;

        last = ngx_http_time(time, r->headers_out.last_modified_time);
        fields[n++] = ngx_http_idempotency_field("Last-Modified", time,
                                                 last - time);
    }

    if (ex->conf->trace_header.len) {
        trace = idem_http_read_trace_id(ngx_http_idempotency_single_field(r,
                                       (ngx_str_t) ngx_string("traceparent")));

        if (trace.len) {
            value = &ex->conf->trace_header;
            fields[n].name = ngx_http_idempotency_bytes(value);
            fields[n++].value = trace;
        }
    }

    response->fields = fields;
    response->field_count = n;

    return ngx_http_idempotency_record_route(ex, fields);
}


static ngx_int_t
ngx_http_idempotency_record_trailers(ngx_http_idempotency_exec_t *ex,
    struct idem_response *response)
{
    size_t               n;
    struct idem_field   *fields;
    ngx_http_request_t  *r;

    r = ex->request;
    n = ngx_http_idempotency_count(&r->headers_out.trailers);

    if (n == 0) {
        return NGX_OK;
    }

    fields = ngx_palloc(r->pool, n * sizeof(struct idem_field));
    if (fields == NULL) {
        return NGX_ERROR;
    }

    n = 0;

    ngx_http_idempotency_copy_list(&r->headers_out.trailers, ex->conf, fields,
                                   &n);

    response->trailers = fields;
    response->trailer_count = n;

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_count(ngx_list_t *list)
{
    ngx_uint_t        n;
    ngx_list_part_t  *part;

    n = 0;

    for (part = &list->part; part; part = part->next) {
        n += part->nelts;
    }

    return n;
}


static void
ngx_http_idempotency_copy_list(ngx_list_t *list,
    ngx_http_idempotency_loc_conf_t *conf, struct idem_field *fields,
    size_t *n)
{
    ngx_table_elt_t    *h;
    struct idem_bytes   name;

    ngx_http_idempotency_each_field(h, list) {

        name = ngx_http_idempotency_bytes(&h->key);

        if (h->hash == 0
            || idem_response_field_left_out(name)
            || idem_http_is_hidden(&conf->rules, name))
        {
            continue;
        }

        fields[*n].name = name;
        fields[*n].value = ngx_http_idempotency_bytes(&h->value);

        if (!idem_http_hides_session(&conf->rules, fields[*n])) {
            (*n)++;
        }
    }
}


/* Has the backend recorded what it sent?  A large body counts by its length. */

ngx_uint_t
ngx_http_idempotency_matches_record(ngx_http_idempotency_exec_t *ex,
    struct idem_response *record)
{
    size_t         len;
    ngx_chain_t   *cl;
    const u_char  *p;

    if (record->status != ex->response.status
        || (off_t) record->body.len != ex->received)
    {
        return 0;
    }

    p = record->body.data;

    for (cl = ex->copy; cl && ex->body != NGX_HTTP_IDEMPOTENCY_TOO_LARGE;
         cl = cl->next)
    {
        len = cl->buf->last - cl->buf->start;

        if (ngx_memcmp(p, cl->buf->start, len) != 0) {
            return 0;
        }

        p += len;
    }

    return 1;
}
