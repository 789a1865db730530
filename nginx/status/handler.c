
/*
 * "idempotency_status": who asks for which form of the status, and the answer.
 */


#include "status.h"


typedef enum {
    NGX_HTTP_IDEMPOTENCY_HTML = 0,
    NGX_HTTP_IDEMPOTENCY_JSON,
    NGX_HTTP_IDEMPOTENCY_PROMETHEUS,
    NGX_HTTP_IDEMPOTENCY_OPENMETRICS,
    NGX_HTTP_IDEMPOTENCY_FORMS
} ngx_http_idempotency_form_e;


typedef struct {
    ngx_str_t                        media_type;
    char                            *content_type;
} ngx_http_idempotency_form_t;


/* A request that waits until the stores have been looked at. */
typedef struct {
    ngx_queue_t                      queue;
    ngx_http_request_t              *request;
    ngx_http_idempotency_form_e      form;
    ngx_uint_t                       queued;
} ngx_http_idempotency_status_ctx_t;


static ngx_int_t ngx_http_idempotency_status_handler(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_status_answer(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);
static ngx_http_idempotency_form_e ngx_http_idempotency_status_form(
    ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_status_ends(ngx_str_t *uri,
    char *suffix);
static ngx_http_idempotency_form_e ngx_http_idempotency_status_accepted(
    ngx_http_request_t *r, ngx_http_idempotency_form_e first,
    ngx_http_idempotency_form_e last);
static ngx_int_t ngx_http_idempotency_status_wait(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);
static void ngx_http_idempotency_status_leave(void *data);
static void ngx_http_idempotency_looked(void);
static ngx_int_t ngx_http_idempotency_status_send(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);


static ngx_http_idempotency_form_t
    ngx_http_idempotency_forms[NGX_HTTP_IDEMPOTENCY_FORMS] = {

    { ngx_string("text/html"),
      "text/html; charset=utf-8" },

    { ngx_string("application/json"),
      "application/json" },

    { ngx_string("text/plain"),
      "text/plain; version=0.0.4; charset=utf-8" },

    { ngx_string("application/openmetrics-text"),
      "application/openmetrics-text; version=1.0.0; charset=utf-8" }
};


static ngx_queue_t  ngx_http_idempotency_status_waiting = {
    &ngx_http_idempotency_status_waiting,
    &ngx_http_idempotency_status_waiting
};


char *
ngx_http_idempotency_set_status(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_main_conf_t  *mcf;

    if (lcf->status) {
        return "is duplicate";
    }

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler) {
        return "must have a location of its own";
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (mcf->status_policy.len == 0
        && ngx_http_idempotency_status_set_policy(cf, mcf) != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    lcf->status = 1;

    clcf->handler = ngx_http_idempotency_status_handler;

    return NGX_CONF_OK;
}


/* What answers in its place would not be guarded. */

char *
ngx_http_idempotency_check_status(ngx_conf_t *cf)
{
    return ngx_http_idempotency_check_alone(cf, "idempotency_status",
                                           ngx_http_idempotency_status_handler);
}


static ngx_int_t
ngx_http_idempotency_status_handler(ngx_http_request_t *r)
{
    ngx_http_idempotency_watch_status(r);

    return ngx_http_idempotency_status_answer(r,
                                          ngx_http_idempotency_status_form(r));
}


ngx_int_t
ngx_http_idempotency_status_json(ngx_http_request_t *r)
{
    return ngx_http_idempotency_status_answer(r, NGX_HTTP_IDEMPOTENCY_JSON);
}


static ngx_int_t
ngx_http_idempotency_status_answer(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form)
{
    ngx_int_t                          rc;
    ngx_http_idempotency_main_conf_t  *mcf;

    rc = ngx_http_idempotency_only_get(r);
    if (rc != NGX_OK) {
        return rc;
    }

    if (form == NGX_HTTP_IDEMPOTENCY_HTML) {

        /* it asks for the rest by itself */

        return ngx_http_idempotency_status_send(r, form);
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    if (ngx_http_idempotency_look(mcf, r->connection->log,
                                  ngx_http_idempotency_looked)
        == NGX_OK)
    {
        return ngx_http_idempotency_status_send(r, form);
    }

    return ngx_http_idempotency_status_wait(r, form);
}


/* The last part of the URI says which form, or what the client accepts. */

static ngx_http_idempotency_form_e
ngx_http_idempotency_status_form(ngx_http_request_t *r)
{
    if (ngx_http_idempotency_status_ends(&r->uri, "/json")) {
        return NGX_HTTP_IDEMPOTENCY_JSON;
    }

    if (ngx_http_idempotency_status_ends(&r->uri, "/metrics")) {
        return ngx_http_idempotency_status_accepted(r,
                                            NGX_HTTP_IDEMPOTENCY_PROMETHEUS,
                                            NGX_HTTP_IDEMPOTENCY_OPENMETRICS);
    }

    return ngx_http_idempotency_status_accepted(r, NGX_HTTP_IDEMPOTENCY_HTML,
                                            NGX_HTTP_IDEMPOTENCY_OPENMETRICS);
}


static ngx_uint_t
ngx_http_idempotency_status_ends(ngx_str_t *uri, char *suffix)
{
    size_t  len;

    len = ngx_strlen(suffix);

    return uri->len >= len
           && ngx_memcmp(uri->data + uri->len - len, suffix, len) == 0;
}


/* What is liked best, and of equals the first; RFC 9110, section 12.5.1. */

static ngx_http_idempotency_form_e
ngx_http_idempotency_status_accepted(ngx_http_request_t *r,
    ngx_http_idempotency_form_e first, ngx_http_idempotency_form_e last)
{
    ngx_uint_t  i, best, quality, best_quality;

    best = first;
    best_quality = 0;

    for (i = first; i <= (ngx_uint_t) last; i++) {

        quality = ngx_http_idempotency_quality(r,
                                   &ngx_http_idempotency_forms[i].media_type);

        if (quality > best_quality) {
            best = i;
            best_quality = quality;
        }
    }

    return best;
}


static ngx_int_t
ngx_http_idempotency_status_wait(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form)
{
    ngx_connection_t                   *c;
    ngx_http_cleanup_t                 *cln;
    ngx_http_idempotency_status_ctx_t  *ctx;

    c = r->connection;

    if (ngx_handle_read_event(c->read, 0) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    cln = ngx_http_cleanup_add(r, sizeof(ngx_http_idempotency_status_ctx_t));
    if (cln == NULL) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    ctx = cln->data;

    ctx->request = r;
    ctx->form = form;
    ctx->queued = 1;

    ngx_queue_insert_tail(&ngx_http_idempotency_status_waiting, &ctx->queue);

    cln->handler = ngx_http_idempotency_status_leave;

    r->read_event_handler = ngx_http_test_reading;
    r->write_event_handler = ngx_http_request_empty_handler;

    if (c->read->ready) {
        ngx_post_event(c->read, &ngx_posted_events);
    }

    c->log->action = "reading the status of idempotency stores";

    r->main->count++;

    return NGX_DONE;
}


static void
ngx_http_idempotency_status_leave(void *data)
{
    ngx_http_idempotency_status_ctx_t  *ctx = data;

    if (ctx->queued) {
        ngx_queue_remove(&ctx->queue);
        ctx->queued = 0;
    }
}


/* All stores have been looked at. */

static void
ngx_http_idempotency_looked(void)
{
    ngx_queue_t                        *q;
    ngx_connection_t                   *c;
    ngx_http_request_t                 *r;
    ngx_http_idempotency_status_ctx_t  *ctx;

    while (!ngx_queue_empty(&ngx_http_idempotency_status_waiting)) {

        q = ngx_queue_head(&ngx_http_idempotency_status_waiting);
        ctx = ngx_queue_data(q, ngx_http_idempotency_status_ctx_t, queue);

        ngx_http_idempotency_status_leave(ctx);

        r = ctx->request;
        c = r->connection;

        ngx_http_set_log_request(c->log, r);

        ngx_http_finalize_request(r,
                            ngx_http_idempotency_status_send(r, ctx->form));

        ngx_http_run_posted_requests(c);
    }
}


static ngx_int_t
ngx_http_idempotency_status_send(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form)
{
    ngx_http_idempotency_text_t        text;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    text = (ngx_http_idempotency_text_t) { .pool = r->pool };

    switch (form) {

    case NGX_HTTP_IDEMPOTENCY_HTML:
        ngx_http_idempotency_status_page(r, &text);
        break;

    case NGX_HTTP_IDEMPOTENCY_JSON:
        ngx_http_idempotency_json(&text, mcf);
        break;

    default:
        ngx_http_idempotency_metrics(&text, mcf,
                                  form == NGX_HTTP_IDEMPOTENCY_OPENMETRICS);
    }

    if (ngx_http_idempotency_add_field(r, "Cache-Control", "no-store")
        != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return ngx_http_idempotency_send_page(r, &text,
                                  ngx_http_idempotency_forms[form].content_type,
                                  (char *) mcf->status_policy.data);
}
