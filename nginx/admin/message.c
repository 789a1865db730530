
/*
 * Converts the admin API's messages from and to those of nginx.
 */


#include "admin.h"


static char *ngx_http_idempotency_admin_copy(ngx_http_request_t *r,
    u_char *data, size_t len);
static char *ngx_http_idempotency_admin_field(ngx_http_request_t *r,
    char *name);
static ngx_int_t ngx_http_idempotency_admin_body(ngx_http_request_t *r,
    struct idem_bytes *body);
static int ngx_http_idempotency_admin_print(const char *part, size_t len,
    void *data);


/* Returns NGX_OK, or the status of a failure. */

ngx_int_t
ngx_http_idempotency_admin_read(ngx_http_request_t *r,
    ngx_http_idempotency_admin_t *admin, struct idem_admin_message *m)
{
    m->method = ngx_http_idempotency_admin_copy(r, r->method_name.data,
                                                r->method_name.len);
    m->path = ngx_http_idempotency_admin_copy(r,
                                              r->uri.data + admin->prefix.len,
                                              r->uri.len - admin->prefix.len);
    m->query = ngx_http_idempotency_admin_copy(r, r->args.data, r->args.len);
    m->if_match = ngx_http_idempotency_admin_field(r, "If-Match");
    m->who = ngx_http_idempotency_admin_field(r, "Idempotency-Who");
    m->why = ngx_http_idempotency_admin_field(r, "Idempotency-Why");

    if (m->method == NULL || m->path == NULL || m->query == NULL
        || m->if_match == NULL || m->who == NULL || m->why == NULL)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return ngx_http_idempotency_admin_body(r, &m->body);
}


static char *
ngx_http_idempotency_admin_copy(ngx_http_request_t *r, u_char *data, size_t len)
{
    char  *text;

    text = ngx_pcalloc(r->pool, len + 1);

    if (text && len) {
        ngx_memcpy(text, data, len);
    }

    return text;
}


static char *
ngx_http_idempotency_admin_field(ngx_http_request_t *r, char *name)
{
    ngx_table_elt_t  *h;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (h->key.len == ngx_strlen(name)
            && ngx_strncasecmp(h->key.data, (u_char *) name, h->key.len) == 0)
        {
            return ngx_http_idempotency_admin_copy(r, h->value.data,
                                                   h->value.len);
        }
    }

    return ngx_http_idempotency_admin_copy(r, NULL, 0);
}


static ngx_int_t
ngx_http_idempotency_admin_body(ngx_http_request_t *r, struct idem_bytes *body)
{
    off_t         len;
    u_char       *p;
    ngx_buf_t    *b;
    ngx_chain_t  *in, *cl;

    in = r->request_body ? r->request_body->bufs : NULL;
    len = 0;

    for (cl = in; cl; cl = cl->next) {
        len += ngx_buf_size(cl->buf);
    }

    /*
     * check the size again: another location may have read the body, under a
     * higher limit
     */

    if (len > (off_t) IDEM_ADMIN_BODY_MAX) {
        return NGX_HTTP_REQUEST_ENTITY_TOO_LARGE;
    }

    p = ngx_pnalloc(r->pool, len);
    if (p == NULL) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    *body = (struct idem_bytes) { p, len };

    for (cl = in; cl; cl = cl->next) {
        b = cl->buf;
        len = ngx_buf_size(b);

        if (len && ngx_buf_in_memory(b)) {
            ngx_memcpy(p, b->pos, len);

        } else if (len && ngx_read_file(b->file, p, len, b->file_pos) != len) {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }

        p += len;
    }

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_admin_send(ngx_http_request_t *r,
    struct idem_admin_answer *answer)
{
    ngx_uint_t                   i;
    ngx_http_idempotency_text_t  text = { .pool = r->pool };

    struct {
        char        *name;
        const char  *value;
    } fields[] = {
        { "Cache-Control", "no-store" },
        { "X-Content-Type-Options", "nosniff" },
        { "ETag", json_string_value(json_object_get(answer->body, "etag")) },
        { "Allow", answer->allow },
        { "WWW-Authenticate",
          answer->status == NGX_HTTP_UNAUTHORIZED ? "Bearer" : NULL }
    };

    for (i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {

        if (fields[i].value
            && ngx_http_idempotency_add_field(r, fields[i].name,
                                              fields[i].value)
               != NGX_OK)
        {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }
    }

    /*
     * turn off nginx's own If-Match check, which would compare the header again
     * and answer 412 after a successful write
     */

    r->disable_not_modified = 1;

    if (answer->status == NGX_HTTP_NO_CONTENT) {
        r->headers_out.status = NGX_HTTP_NO_CONTENT;
        r->header_only = 1;

        return ngx_http_send_header(r);
    }

    if (json_dump_callback(answer->body, ngx_http_idempotency_admin_print,
                           &text, JSON_COMPACT)
        != 0
        || ngx_http_idempotency_admin_print("\n", 1, &text) != 0)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    ngx_http_idempotency_set_content(r, answer->status,
                                     answer->status == NGX_HTTP_OK
                                     ? "application/json"
                                     : "application/problem+json", text.len);
    text.buf->last_buf = 1;
    text.buf->last_in_chain = 1;

    return ngx_http_idempotency_send_all(r, text.first);
}


static int
ngx_http_idempotency_admin_print(const char *part, size_t len, void *data)
{
    ngx_http_idempotency_text_t  *text = data;

    ngx_http_idempotency_print(text, "%*s", len, part);

    return text->failed ? -1 : 0;
}
