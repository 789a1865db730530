
/*
 * Lists of header fields.
 */

#include "base.h"


ngx_uint_t
ngx_http_idempotency_count_fields(ngx_http_request_t *r, ngx_str_t *name)
{
    ngx_uint_t        i, n;
    ngx_list_part_t  *part;
    ngx_table_elt_t  *h;

    n = 0;
    part = &r->headers_in.headers.part;
    h = part->elts;

    for (i = 0; /* void */ ; i++) {

        if (i >= part->nelts) {
            if (part->next == NULL) {
                break;
            }

            part = part->next;
            h = part->elts;
            i = 0;
        }

        if (ngx_http_idempotency_is_field(&h[i], name)) {
            n++;
        }
    }

    return n;
}


/* name is spelled as in a variable: lower case, with underscores */

ngx_uint_t
ngx_http_idempotency_is_field(ngx_table_elt_t *h, ngx_str_t *name)
{
    u_char      ch;
    ngx_uint_t  i;

    if (h->key.len != name->len) {
        return 0;
    }

    for (i = 0; i < name->len; i++) {
        ch = h->key.data[i];
        ch = (ch == '-') ? '_' : ngx_tolower(ch);

        if (ch != name->data[i]) {
            return 0;
        }
    }

    return 1;
}


ngx_table_elt_t *
ngx_http_idempotency_push(ngx_http_request_t *r, ngx_list_t *list,
    u_char *name, size_t name_len, u_char *value, size_t value_len)
{
    u_char           *low;
    ngx_table_elt_t  *h;

    low = ngx_pnalloc(r->pool, name_len);
    if (low == NULL) {
        return NULL;
    }

    ngx_strlow(low, name, name_len);

    h = ngx_list_push(list);
    if (h == NULL) {
        return NULL;
    }

    ngx_memzero(h, sizeof(ngx_table_elt_t));

    h->hash = 1;
    h->key.data = name;
    h->key.len = name_len;
    h->value.data = value;
    h->value.len = value_len;
    h->lowcase_key = low;

    return h;
}


/* To the response; both texts are the caller's and live as long as it. */

ngx_int_t
ngx_http_idempotency_add_field(ngx_http_request_t *r, char *name,
    const char *value)
{
    return ngx_http_idempotency_push(r, &r->headers_out.headers,
                                     (u_char *) name, ngx_strlen(name),
                                     (u_char *) value, ngx_strlen(value))
           ? NGX_OK : NGX_ERROR;
}
