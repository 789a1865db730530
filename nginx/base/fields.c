
/*
 * Lists of header fields.
 */

#include "base.h"
#include "../../src/http/accept.h"


ngx_uint_t
ngx_http_idempotency_count_fields(ngx_http_request_t *r, ngx_str_t *name)
{
    ngx_uint_t        n;
    ngx_table_elt_t  *h;

    n = 0;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        n += ngx_http_idempotency_is_field(h, name);
    }

    return n;
}


/* The value is empty if the request lacks the field, or has it twice. */

struct idem_bytes
ngx_http_idempotency_single_field(ngx_http_request_t *r, ngx_str_t name)
{
    ngx_uint_t        n;
    ngx_table_elt_t  *h, *found;

    n = 0;
    found = NULL;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_same_name(&h->key, &name)) {
            found = h;
            n++;
        }
    }

    return (n == 1) ? ngx_http_idempotency_bytes(&found->value)
                    : (struct idem_bytes) { NULL, 0 };
}


/* Returns the first field of this name that was not removed, or NULL. */

ngx_table_elt_t *
ngx_http_idempotency_find_field(ngx_list_t *list, char *name)
{
    ngx_str_t         wanted = { ngx_strlen(name), (u_char *) name };
    ngx_table_elt_t  *h;

    ngx_http_idempotency_each_field(h, list) {
        if (h->hash && ngx_http_idempotency_same_name(&h->key, &wanted)) {
            return h;
        }
    }

    return NULL;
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


/* Compares two names, ignoring case. */

ngx_uint_t
ngx_http_idempotency_same_name(ngx_str_t *a, ngx_str_t *b)
{
    return a->len == b->len && ngx_strncasecmp(a->data, b->data, a->len) == 0;
}


/* names has elements of ngx_str_t, or is NULL. */

ngx_uint_t
ngx_http_idempotency_is_among(ngx_str_t *name, ngx_array_t *names)
{
    ngx_str_t   *each;
    ngx_uint_t   i;

    for (i = 0; names && i < names->nelts; i++) {
        each = names->elts;

        if (ngx_http_idempotency_same_name(name, &each[i])) {
            return 1;
        }
    }

    return 0;
}


ngx_table_elt_t *
ngx_http_idempotency_push(ngx_http_request_t *r, ngx_list_t *list,
    struct idem_field field)
{
    u_char           *low;
    ngx_table_elt_t  *h;

    low = ngx_pnalloc(r->pool, field.name.len);
    if (low == NULL) {
        return NULL;
    }

    ngx_strlow(low, (u_char *) field.name.data, field.name.len);

    h = ngx_list_push(list);
    if (h == NULL) {
        return NULL;
    }

    ngx_memzero(h, sizeof(ngx_table_elt_t));

    h->hash = 1;
    h->key.data = (u_char *) field.name.data;
    h->key.len = field.name.len;
    h->value.data = (u_char *) field.value.data;
    h->value.len = field.value.len;
    h->lowcase_key = low;

    return h;
}


/*
 * Adds a field to the response.  The name and the value are not copied, so they
 * must live as long as the response.
 */

ngx_int_t
ngx_http_idempotency_add_field(ngx_http_request_t *r, char *name,
    const char *value)
{
    struct idem_field  field;

    field = ngx_http_idempotency_field(name, value, ngx_strlen(value));

    return ngx_http_idempotency_push(r, &r->headers_out.headers, field)
           ? NGX_OK : NGX_ERROR;
}


/*
 * Ranks a field as a credential.  Returns 0 if the field is empty or does not
 * usually hold one.  Cookie has the lowest rank, 1.
 */

static ngx_uint_t
ngx_http_idempotency_credential_rank(ngx_table_elt_t *h)
{
    ngx_uint_t  i;

    static ngx_str_t  names[] = {
        ngx_string("cookie"), ngx_string("private-token"),
        ngx_string("x-access-token"), ngx_string("x-auth-token"),
        ngx_string("x-api-token"), ngx_string("apikey"), ngx_string("api-key"),
        ngx_string("x-api-key"), ngx_string("authorization")
    };

    for (i = sizeof(names) / sizeof(names[0]); i > 0; i--) {
        if (ngx_http_idempotency_same_name(&h->key, &names[i - 1])) {
            break;
        }
    }

    return h->value.len ? i : 0;
}


/*
 * Returns the header field that most likely holds the request's credential, or
 * NULL.
 */

ngx_table_elt_t *
ngx_http_idempotency_find_credential(ngx_http_request_t *r)
{
    ngx_uint_t        rank, highest;
    ngx_table_elt_t  *h, *found;

    highest = 0;
    found = NULL;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {
        rank = ngx_http_idempotency_credential_rank(h);

        if (rank > highest) {
            highest = rank;
            found = h;
        }
    }

    return found;
}


/* If memory runs out, the result has no fields, and its "all" is NULL. */

struct idem_fields
ngx_http_idempotency_list_fields(ngx_pool_t *pool, ngx_list_t *list)
{
    size_t              n;
    ngx_table_elt_t    *h;
    struct idem_field  *all;

    n = 0;

    ngx_http_idempotency_each_field(h, list) {
        n++;
    }

    all = ngx_palloc(pool, n * sizeof(struct idem_field));
    n = 0;

    ngx_http_idempotency_each_field(h, list) {

        if (all && h->hash) {
            all[n].name = ngx_http_idempotency_bytes(&h->key);
            all[n++].value = ngx_http_idempotency_bytes(&h->value);
        }
    }

    return (struct idem_fields) { all, n };
}


/* Tells how much the client likes a media type, from 0 to 1000. */

ngx_uint_t
ngx_http_idempotency_quality(ngx_http_request_t *r, ngx_str_t *media_type)
{
    return idem_http_find_quality(
              ngx_http_idempotency_list_fields(r->pool, &r->headers_in.headers),
              ngx_http_idempotency_bytes(media_type));
}
