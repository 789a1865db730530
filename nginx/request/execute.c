
/*
 * An execution: the backend hears which one of its key it is, and goes on when
 * the client has gone away.
 */


#include "request.h"


/* A field for the backend, and its name behind FastCGI and its like. */
typedef struct {
    ngx_str_t                        name;
    ngx_str_t                        param;
    u_char                          *lowcase;
} ngx_http_idempotency_field_t;


static ngx_int_t ngx_http_idempotency_set_execution(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_set_attempt(ngx_http_request_t *r,
    uint32_t attempt);
static ngx_int_t ngx_http_idempotency_set_field(ngx_http_request_t *r,
    ngx_http_idempotency_field_t *field, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_content_handler(ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_has_error_page(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_drop_deadline(ngx_http_request_t *r);


static ngx_http_idempotency_field_t  ngx_http_idempotency_attempt = {
    ngx_string("Idempotency-Attempt"),
    ngx_string("idempotency_attempt"),
    (u_char *) "idempotency-attempt"
};


static ngx_http_idempotency_field_t  ngx_http_idempotency_execution = {
    ngx_string("Idempotency-Execution"),
    ngx_string("idempotency_execution"),
    (u_char *) "idempotency-execution"
};


ngx_int_t
ngx_http_idempotency_prepare_execution(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (ngx_http_idempotency_set_execution(r, ctx) != NGX_OK) {
        return NGX_ERROR;
    }

    if (ctx->conf->observe) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_set_attempt(r, ctx->attempt) != NGX_OK
        || ngx_http_idempotency_drop_deadline(r) != NGX_OK)
    {
        return NGX_ERROR;
    }

    /* a 304 or 412 for a file of "X-Accel-Redirect" is no record of it */

    r->disable_not_modified = 1;

    ngx_http_idempotency_ignore_client(ctx);

    return NGX_OK;
}


/*
 * Another guard on the way to the backend does not take the request for a
 * duplicate of itself.
 */

static ngx_int_t
ngx_http_idempotency_set_execution(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    u_char     owner[IDEM_TAG_OWNER_LEN];
    ngx_str_t  value;

    if (idem_guard_owner(ctx->guard, owner) != IDEM_OK) {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_tokens(r, owner, &value) != NGX_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_set_field(r, &ngx_http_idempotency_execution,
                                          &value);
}


/*
 * The backend hears which execution of the key this is, so that it can fence
 * too.
 */

static ngx_int_t
ngx_http_idempotency_set_attempt(ngx_http_request_t *r, uint32_t attempt)
{
    ngx_str_t  value;

    ngx_str_set(&value, "1");

    if (attempt > 1
        && ngx_http_idempotency_format(r->pool, &value, NGX_INT32_LEN, "%uD",
                                       attempt)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_set_field(r, &ngx_http_idempotency_attempt,
                                          &value);
}


/* What a client sent under that name is replaced. */

static ngx_int_t
ngx_http_idempotency_set_field(ngx_http_request_t *r,
    ngx_http_idempotency_field_t *field, ngx_str_t *value)
{
    ngx_uint_t        found;
    ngx_table_elt_t  *h;

    /*
     * nginx makes no list for a request that it has refused for its line, and
     * that "error_page" leads here, and for one of HTTP/0.9.
     */

    if (r->headers_in.headers.last == NULL
        && ngx_list_init(&r->headers_in.headers, r->pool, 2,
                         sizeof(ngx_table_elt_t))
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    found = 0;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_is_field(h, &field->param)) {
            h->value = *value;
            found |= ngx_http_idempotency_same_name(&h->key, &field->name);
        }
    }

    if (found) {
        return NGX_OK;
    }

    h = ngx_list_push(&r->headers_in.headers);
    if (h == NULL) {
        return NGX_ERROR;
    }

    ngx_memzero(h, sizeof(ngx_table_elt_t));

    h->key = field->name;
    h->value = *value;
    h->lowcase_key = field->lowcase;
    h->hash = ngx_hash_key(field->lowcase, field->name.len);

    return NGX_OK;
}


/*
 * nginx ends an upstream when the client goes away.  A guarded execution is
 * awaited instead, whatever the upstream's module and its directives, also
 * while a response that is not held goes by and the client is heeded again: our
 * content handler runs the real one, and then takes back what that has set.
 */

void
ngx_http_idempotency_wrap(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    if (r->content_handler == NULL
        || r->content_handler == ngx_http_idempotency_content_handler)
    {
        return;
    }

    ctx->content_handler = r->content_handler;
    r->content_handler = ngx_http_idempotency_content_handler;
}


static ngx_int_t
ngx_http_idempotency_content_handler(ngx_http_request_t *r)
{
    ngx_int_t                    rc;
    ngx_http_upstream_t         *u;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    ctx->started = 1;
    ctx->error_page |= ngx_http_idempotency_has_error_page(r);

    rc = ctx->content_handler(r);

    /*
     * The request is still there: reading the body has raised its count, and
     * the caller of this handler lowers it.
     */

    u = r->upstream;

    if (rc != NGX_DONE || u == NULL || u->cleanup == NULL || u->header_sent) {
        return rc;
    }

    ngx_http_idempotency_watch_tries(u, ctx);

    if (ctx->conf->observe) {
        return rc;
    }

    /* an address from a variable has no peer.init */

    ngx_http_idempotency_watch_output(u);

    /* the state that "proxy_ignore_client_abort on" leaves */

    r->read_event_handler = ngx_http_block_reading;
    r->write_event_handler = ngx_http_request_empty_handler;

    return rc;
}


/* The operator has said what to send when the backend does not answer. */

static ngx_uint_t
ngx_http_idempotency_has_error_page(ngx_http_request_t *r)
{
    ngx_uint_t                 i;
    ngx_http_err_page_t       *page;
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    for (i = 0; clcf->error_pages && i < clcf->error_pages->nelts; i++) {
        page = (ngx_http_err_page_t *) clcf->error_pages->elts + i;

        if (page->status == NGX_HTTP_BAD_GATEWAY
            || page->status == NGX_HTTP_GATEWAY_TIME_OUT)
        {
            return 1;
        }
    }

    return 0;
}


/*
 * An execution outlives its caller, so the backend must not learn the caller's
 * deadline.  Upstream modules send every element of the list, whatever its
 * hash; and others point into it.  So the list is replaced, not changed.
 */

static ngx_int_t
ngx_http_idempotency_drop_deadline(ngx_http_request_t *r)
{
    ngx_list_t        old;
    ngx_table_elt_t  *h, *copy;

    static ngx_str_t  name = ngx_string("grpc_timeout");

    if (ngx_http_idempotency_count_fields(r, &name) == 0) {
        return NGX_OK;
    }

    old = r->headers_in.headers;

    if (ngx_list_init(&r->headers_in.headers, r->pool, old.nalloc, old.size)
        != NGX_OK)
    {
        r->headers_in.headers = old;
        return NGX_ERROR;
    }

    ngx_http_idempotency_each_field(h, &old) {

        if (ngx_http_idempotency_is_field(h, &name)) {
            continue;
        }

        copy = ngx_list_push(&r->headers_in.headers);
        if (copy == NULL) {
            return NGX_ERROR;
        }

        *copy = *h;
    }

    return NGX_OK;
}
