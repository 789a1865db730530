
/*
 * Hashes the body of any request while it passes, so that the log shows
 * duplicates that have no key.  It holds nothing back, but copies a short JSON
 * body, to recognize a GraphQL query.
 */


#include "log.h"
#include "../../src/base/ascii.h"
#include "../../src/formats/graphql.h"


#define NGX_HTTP_IDEMPOTENCY_QUERY_MAX  32768


typedef struct {
    struct idem_body  *body;
    int                status;  /* IDEM_PENDING until the body has ended */
    ngx_buf_t         *copy;    /* with room for a NUL; or NULL */
    ngx_uint_t         only_reads;
} ngx_http_idempotency_passing_body_t;


static ngx_int_t ngx_http_idempotency_log_body_filter(ngx_http_request_t *r,
    ngx_chain_t *in);
static ngx_http_idempotency_passing_body_t *ngx_http_idempotency_passing_body(
    ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_prepare_copy(ngx_http_request_t *r,
    ngx_http_idempotency_passing_body_t *passing);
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

    /*
     * test the Content-Length header instead of content_length_n, which nginx
     * counts down while it discards a body
     */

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


ngx_uint_t
ngx_http_idempotency_body_only_reads(ngx_http_request_t *r)
{
    ngx_buf_t                            *copy;
    ngx_http_idempotency_passing_body_t  *passing;

    passing = r->request_body ? ngx_http_idempotency_passing_body(r) : NULL;

    if (passing == NULL || passing->status != IDEM_OK) {
        return 0;
    }

    copy = passing->copy;

    if (copy) {
        *copy->last = '\0';
        passing->only_reads = idem_graphql_only_reads((char *) copy->pos,
                                                      copy->last - copy->pos);
        passing->copy = NULL;
    }

    return passing->only_reads;
}


static ngx_int_t
ngx_http_idempotency_log_body_filter(ngx_http_request_t *r, ngx_chain_t *in)
{
    ngx_buf_t                            *b, *copy;
    ngx_chain_t                          *cl;
    ngx_http_idempotency_passing_body_t  *passing;

    passing = ngx_http_idempotency_passing_body(r);
    if (passing == NULL) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    for (cl = in; cl && passing->status == IDEM_PENDING; cl = cl->next) {
        b = cl->buf;
        copy = passing->copy;

        if (copy && b->last - b->pos >= copy->end - copy->last) {
            passing->copy = NULL;

        } else if (copy && b->last > b->pos) {
            copy->last = ngx_cpymem(copy->last, b->pos, b->last - b->pos);
        }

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


/*
 * Finds or creates the state for hashing the request's body.  It is kept in a
 * pool cleanup, which survives internal redirects, unlike a module's context.
 */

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

    /* pass the Content-Type, so that the digest ignores a multipart boundary */

    type = r->headers_in.content_type;

    passing->status = (type == NULL
                       || idem_body_set_type(passing->body,
                                       ngx_http_idempotency_bytes(&type->value))
                          == IDEM_OK)
                      ? IDEM_PENDING : IDEM_E_NOMEM;

    return ngx_http_idempotency_prepare_copy(r, passing) == NGX_OK ? passing
                                                                   : NULL;
}


static ngx_int_t
ngx_http_idempotency_prepare_copy(ngx_http_request_t *r,
    ngx_http_idempotency_passing_body_t *passing)
{
    off_t             len;
    ngx_table_elt_t  *type;

    passing->copy = NULL;
    passing->only_reads = 0;

    type = r->headers_in.content_type;
    len = r->headers_in.chunked ? NGX_HTTP_IDEMPOTENCY_QUERY_MAX
                                : r->headers_in.content_length_n;

    if (type == NULL || len <= 0 || len > NGX_HTTP_IDEMPOTENCY_QUERY_MAX
        || !idem_ascii_contains(ngx_http_idempotency_bytes(&type->value),
                                "json"))
    {
        return NGX_OK;
    }

    passing->copy = ngx_create_temp_buf(r->pool, (size_t) len + 1);

    return passing->copy ? NGX_OK : NGX_ERROR;
}


static void
ngx_http_idempotency_cleanup_passing_body(void *data)
{
    ngx_http_idempotency_passing_body_t  *passing = data;

    idem_body_free(passing->body);
}
