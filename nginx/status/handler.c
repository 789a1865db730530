
/*
 * "idempotency_status": who asks for which form of the status, and the answer.
 */


#include "../module.h"
#include "status.h"

#include "ngx_http_idempotency_status_page.h"

#include <openssl/evp.h>


typedef enum {
    NGX_HTTP_IDEMPOTENCY_HTML = 0,
    NGX_HTTP_IDEMPOTENCY_JSON,
    NGX_HTTP_IDEMPOTENCY_PROMETHEUS,
    NGX_HTTP_IDEMPOTENCY_OPENMETRICS,
    NGX_HTTP_IDEMPOTENCY_FORMS
} ngx_http_idempotency_form_e;


typedef struct {
    ngx_str_t                        media_type;
    ngx_str_t                        content_type;
} ngx_http_idempotency_form_t;


/* A request that waits until the stores have been looked at. */
typedef struct {
    ngx_queue_t                      queue;
    ngx_http_request_t              *request;
    ngx_http_idempotency_form_e      form;
    ngx_uint_t                       queued;
} ngx_http_idempotency_status_ctx_t;


static ngx_int_t ngx_http_idempotency_status_handler(ngx_http_request_t *r);
static ngx_http_idempotency_form_e ngx_http_idempotency_status_form(
    ngx_http_request_t *r);
static ngx_uint_t ngx_http_idempotency_status_ends(ngx_str_t *uri,
    char *suffix);
static ngx_http_idempotency_form_e ngx_http_idempotency_status_accepted(
    ngx_http_request_t *r, ngx_http_idempotency_form_e first,
    ngx_http_idempotency_form_e last);
static ngx_uint_t ngx_http_idempotency_status_match(u_char *p, u_char *last,
    ngx_str_t *media_type, ngx_uint_t *specific);
static ngx_uint_t ngx_http_idempotency_status_q(u_char *p, u_char *last);
static ngx_int_t ngx_http_idempotency_status_wait(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);
static void ngx_http_idempotency_status_leave(void *data);
static ngx_int_t ngx_http_idempotency_status_send(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);
static ngx_int_t ngx_http_idempotency_status_headers(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form);
static ngx_int_t ngx_http_idempotency_status_header(ngx_http_request_t *r,
    char *name, ngx_str_t *value);
static void ngx_http_idempotency_status_page(
    ngx_http_idempotency_text_t *text);
static ngx_int_t ngx_http_idempotency_status_set_policy(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
static ngx_int_t ngx_http_idempotency_status_hash(ngx_conf_t *cf, char *open,
    char *close, ngx_str_t *hash);


static ngx_http_idempotency_form_t
    ngx_http_idempotency_forms[NGX_HTTP_IDEMPOTENCY_FORMS] = {

    { ngx_string("text/html"),
      ngx_string("text/html; charset=utf-8") },

    { ngx_string("application/json"),
      ngx_string("application/json") },

    { ngx_string("text/plain"),
      ngx_string("text/plain; version=0.0.4; charset=utf-8") },

    { ngx_string("application/openmetrics-text"),
      ngx_string("application/openmetrics-text; version=1.0.0; "
                 "charset=utf-8") }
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
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler == ngx_http_idempotency_status_handler) {
        return NGX_CONF_OK;
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "\"idempotency_status\" stands beside another "
                       "directive that answers in location \"%V\", it must "
                       "have a location of its own", &clcf->name);

    return NGX_CONF_ERROR;
}


/* The page may do what is written in it, ask whence it came, and no more. */

static ngx_int_t
ngx_http_idempotency_status_set_policy(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_str_t  script, style;

    if (ngx_http_idempotency_status_hash(cf, "<script>", "</script>", &script)
        != NGX_OK
        || ngx_http_idempotency_status_hash(cf, "<style>", "</style>", &style)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    mcf->status_policy.data = ngx_pnalloc(cf->pool, 512);
    if (mcf->status_policy.data == NULL) {
        return NGX_ERROR;
    }

    mcf->status_policy.len =
        ngx_snprintf(mcf->status_policy.data, 512,
                     "default-src 'none'; script-src 'sha256-%V'; "
                     "style-src 'sha256-%V'; connect-src 'self'; "
                     "img-src data:; base-uri 'none'; form-action 'none'; "
                     "frame-ancestors 'none'", &script, &style)
        - mcf->status_policy.data;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_status_hash(ngx_conf_t *cf, char *open, char *close,
    ngx_str_t *hash)
{
    u_char      *p, *last, digest[EVP_MAX_MD_SIZE];
    unsigned     len;
    ngx_str_t    plain;

    p = ngx_strnstr(ngx_http_idempotency_page, open,
                    ngx_http_idempotency_page_len);
    last = ngx_strnstr(ngx_http_idempotency_page, close,
                       ngx_http_idempotency_page_len);

    if (p == NULL || last == NULL) {
        return NGX_ERROR;
    }

    p += ngx_strlen(open);

    if (EVP_Digest(p, last - p, digest, &len, EVP_sha256(), NULL) != 1) {
        return NGX_ERROR;
    }

    plain.data = digest;
    plain.len = len;

    hash->data = ngx_pnalloc(cf->pool, ngx_base64_encoded_length(len));
    if (hash->data == NULL) {
        return NGX_ERROR;
    }

    ngx_encode_base64(hash, &plain);

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_status_handler(ngx_http_request_t *r)
{
    ngx_int_t                          rc;
    ngx_http_idempotency_form_e        form;
    ngx_http_idempotency_main_conf_t  *mcf;

    if (!(r->method & (NGX_HTTP_GET|NGX_HTTP_HEAD))) {
        return ngx_http_idempotency_only_get(r);
    }

    rc = ngx_http_discard_request_body(r);
    if (rc != NGX_OK) {
        return rc;
    }

    form = ngx_http_idempotency_status_form(r);

    if (form == NGX_HTTP_IDEMPOTENCY_HTML) {

        /* it asks for the rest by itself */

        return ngx_http_idempotency_status_send(r, form);
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    if (ngx_http_idempotency_look(mcf, r->connection->log) == NGX_OK) {
        return ngx_http_idempotency_status_send(r, form);
    }

    return ngx_http_idempotency_status_wait(r, form);
}


ngx_int_t
ngx_http_idempotency_only_get(ngx_http_request_t *r)
{
    ngx_str_t  methods;

    ngx_str_set(&methods, "GET, HEAD");

    if (ngx_http_idempotency_status_header(r, "Allow", &methods) != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return NGX_HTTP_NOT_ALLOWED;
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


/* From 0 to 1000: that of the most specific range that has the type in it. */

ngx_uint_t
ngx_http_idempotency_quality(ngx_http_request_t *r, ngx_str_t *media_type)
{
    u_char           *p, *last, *end;
    ngx_uint_t        quality, best, specific;
    ngx_list_part_t  *part;
    ngx_table_elt_t  *h;
    ngx_uint_t        i;

    static ngx_str_t  accept = ngx_string("accept");

    quality = 0;
    best = 0;

    /* nginx keeps it in a place of its own only if it was built so */

    for (part = &r->headers_in.headers.part; part; part = part->next) {
        h = part->elts;

        for (i = 0; i < part->nelts; i++) {

            if (h[i].key.len != accept.len
                || ngx_strncasecmp(h[i].key.data, accept.data, accept.len)
                   != 0)
            {
                continue;
            }

            p = h[i].value.data;
            last = p + h[i].value.len;

            while (p < last) {
                end = ngx_strlchr(p, last, ',');
                if (end == NULL) {
                    end = last;
                }

                if (ngx_http_idempotency_status_match(p, end, media_type,
                                                      &specific)
                    && specific > best)
                {
                    best = specific;
                    quality = ngx_http_idempotency_status_q(p, end);
                }

                p = end + 1;
            }
        }
    }

    return quality;
}


static ngx_uint_t
ngx_http_idempotency_status_match(u_char *p, u_char *last,
    ngx_str_t *media_type, ngx_uint_t *specific)
{
    u_char  *end;
    size_t   len;

    while (p < last && (*p == ' ' || *p == '\t')) {
        p++;
    }

    for (end = p; end < last; end++) {
        if (*end == ';' || *end == ' ' || *end == '\t') {
            break;
        }
    }

    len = end - p;

    if (len == media_type->len
        && ngx_strncasecmp(p, media_type->data, len) == 0)
    {
        *specific = 3;
        return 1;
    }

    if (len == 3 && ngx_memcmp(p, "*/*", 3) == 0) {
        *specific = 1;
        return 1;
    }

    if (len > 2 && len < media_type->len && end[-1] == '*' && end[-2] == '/'
        && ngx_strncasecmp(p, media_type->data, len - 1) == 0)
    {
        *specific = 2;
        return 1;
    }

    return 0;
}


/* "q=0.5" is 500; what is left out or no number is 1000 */

static ngx_uint_t
ngx_http_idempotency_status_q(u_char *p, u_char *last)
{
    ngx_uint_t  q, unit;

    for ( /* void */ ; p + 2 < last; p++) {

        if ((*p == ';' || *p == ' ') && (p[1] == 'q' || p[1] == 'Q')
            && p[2] == '=')
        {
            break;
        }
    }

    p += 3;

    if (p >= last || *p != '0') {
        return 1000;
    }

    q = 0;
    unit = 100;

    for (p += 2; p < last && *p >= '0' && *p <= '9' && unit; p++) {
        q += (*p - '0') * unit;
        unit /= 10;
    }

    return q;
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

    c->log->action = "looking at idempotency stores";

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

void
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
    ngx_int_t                          rc;
    ngx_http_idempotency_text_t        text;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    ngx_http_idempotency_text_init(&text, r->pool);

    switch (form) {

    case NGX_HTTP_IDEMPOTENCY_HTML:
        ngx_http_idempotency_status_page(&text);
        break;

    case NGX_HTTP_IDEMPOTENCY_JSON:
        ngx_http_idempotency_json(&text, mcf);
        break;

    default:
        ngx_http_idempotency_metrics(&text, mcf,
                                  form == NGX_HTTP_IDEMPOTENCY_OPENMETRICS);
    }

    if (text.failed || text.buf == NULL
        || ngx_http_idempotency_status_headers(r, form) != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    r->headers_out.status = NGX_HTTP_OK;
    r->headers_out.content_length_n = text.len;
    r->headers_out.content_type =
                              ngx_http_idempotency_forms[form].content_type;
    r->headers_out.content_type_len =
                            ngx_http_idempotency_forms[form].media_type.len;
    r->headers_out.content_type_lowcase = NULL;

    text.buf->last_buf = (r == r->main) ? 1 : 0;
    text.buf->last_in_chain = 1;

    rc = ngx_http_send_header(r);

    if (rc == NGX_ERROR || rc > NGX_OK || r->header_only) {
        return rc;
    }

    return ngx_http_output_filter(r, text.first);
}


static void
ngx_http_idempotency_status_page(ngx_http_idempotency_text_t *text)
{
    ngx_chain_t  *cl;

    text->failed = 1;

    cl = ngx_alloc_chain_link(text->pool);
    if (cl == NULL) {
        return;
    }

    cl->buf = ngx_calloc_buf(text->pool);
    if (cl->buf == NULL) {
        return;
    }

    cl->buf->pos = ngx_http_idempotency_page;
    cl->buf->last = ngx_http_idempotency_page + ngx_http_idempotency_page_len;
    cl->buf->memory = 1;
    cl->next = NULL;

    text->first = cl;
    text->buf = cl->buf;
    text->len = ngx_http_idempotency_page_len;
    text->failed = 0;
}


static ngx_int_t
ngx_http_idempotency_status_headers(ngx_http_request_t *r,
    ngx_http_idempotency_form_e form)
{
    ngx_str_t                          no_store, nosniff, accept;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    ngx_str_set(&no_store, "no-store");
    ngx_str_set(&nosniff, "nosniff");
    ngx_str_set(&accept, "Accept");

    if (ngx_http_idempotency_status_header(r, "Cache-Control", &no_store)
        != NGX_OK
        || ngx_http_idempotency_status_header(r, "X-Content-Type-Options",
                                              &nosniff)
           != NGX_OK
        || ngx_http_idempotency_status_header(r, "Vary", &accept) != NGX_OK
        || ngx_http_idempotency_status_header(r, "Content-Security-Policy",
                                              &mcf->status_policy)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_status_header(ngx_http_request_t *r, char *name,
    ngx_str_t *value)
{
    if (ngx_http_idempotency_push(r, &r->headers_out.headers, (u_char *) name,
                                  ngx_strlen(name), value->data, value->len)
        == NULL)
    {
        return NGX_ERROR;
    }

    return NGX_OK;
}
