
/*
 * Hashes the body of any request while it passes, so that the log shows
 * duplicates that have no key.  It buffers nothing.
 */


#include "log.h"


typedef struct {
    struct idem_body  *body;
    int                status;  /* IDEM_PENDING until the body has ended */
} ngx_http_idempotency_passing_body_t;


static ngx_int_t ngx_http_idempotency_log_body_filter(ngx_http_request_t *r,
    ngx_chain_t *in);
static ngx_http_idempotency_passing_body_t *ngx_http_idempotency_passing_body(
    ngx_http_request_t *r);
static void ngx_http_idempotency_cleanup_passing_body(void *data);


static ngx_http_request_body_filter_pt  ngx_http_next_request_body_filter;


void
ngx_http_idempotency_log_body_init(void)
{
    ngx_http_next_request_body_filter = ngx_http_top_request_body_filter;
    ngx_http_top_request_body_filter = ngx_http_idempotency_log_body_filter;
}


/* NGX_DECLINED: nginx has not read all of the body. */

ngx_int_t
ngx_http_idempotency_log_body(ngx_http_request_t *r,
    struct idem_fingerprint *digest)
{
    ngx_table_elt_t                      *length;
    ngx_http_idempotency_passing_body_t  *passing;

    /* nginx counts content_length_n down while it discards a body */

    length = r->headers_in.content_length;

    if (length ? ngx_http_idempotency_key_is(length->value, "0")
               : !r->headers_in.chunked)
    {
        ngx_memzero(digest, sizeof(struct idem_fingerprint));
        return NGX_OK;
    }

    passing = ngx_http_idempotency_passing_body(r);

    return (passing && passing->status == IDEM_OK
            && idem_fingerprint_make((struct idem_bytes) { "", 0 },
                                     passing->body, digest)
               == IDEM_OK)
           ? NGX_OK : NGX_DECLINED;
}


static ngx_int_t
ngx_http_idempotency_log_body_filter(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_buf_t                            *b;
    ngx_chain_t                          *cl;
    ngx_http_idempotency_passing_body_t  *passing;

    passing = ngx_http_idempotency_passing_body(r);
    if (passing == NULL) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    for (cl = in; cl && passing->status == IDEM_PENDING; cl = cl->next) {
        b = cl->buf;

        if (ngx_buf_in_memory(b)
            && idem_body_add(passing->body, b->pos, b->last - b->pos)
               != IDEM_OK)
        {
            passing->status = IDEM_E_NOMEM;

        } else if (b->last_buf) {
            passing->status = idem_body_finish(passing->body);
        }
    }

    return ngx_http_next_request_body_filter(r, in);
}


/* Finds or creates it.  Unlike a context, a cleanup outlives redirects. */

static ngx_http_idempotency_passing_body_t *
ngx_http_idempotency_passing_body(ngx_http_request_t *r)
{
    ngx_table_elt_t                      *type;
    ngx_pool_cleanup_t                   *cln;
    ngx_http_idempotency_passing_body_t  *passing;

    static const struct idem_body_rules  raw = { .mode = IDEM_BODY_RAW };

    for (cln = r->pool->cleanup; cln; cln = cln->next) {
        if (cln->handler == ngx_http_idempotency_cleanup_passing_body) {
            return cln->data;
        }
    }

    cln = ngx_pool_cleanup_add(r->pool, sizeof(*passing));
    passing = cln ? cln->data : NULL;

    if (passing == NULL || idem_body_new(&raw, &passing->body) != IDEM_OK) {
        return NULL;
    }

    cln->handler = ngx_http_idempotency_cleanup_passing_body;

    /* with the type, a new multipart boundary makes no difference */

    type = r->headers_in.content_type;

    passing->status = (type == NULL
                       || idem_body_set_type(passing->body,
                                       ngx_http_idempotency_bytes(&type->value))
                          == IDEM_OK)
                      ? IDEM_PENDING : IDEM_E_NOMEM;

    return passing;
}


static void
ngx_http_idempotency_cleanup_passing_body(void *data)
{
    ngx_http_idempotency_passing_body_t  *passing = data;

    idem_body_free(passing->body);
}
