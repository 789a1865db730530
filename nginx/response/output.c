
/*
 * A response whose body came before its header went on.  nginx's copy and range
 * filters stand above this module: they passed that body while nobody had told
 * them yet what the filters below need, and which part of it the client wants.
 * What they would have done is done here.
 */


#include "response.h"


/* as "output_buffers" has them by default */
#define NGX_HTTP_IDEMPOTENCY_OUTPUT_BUFFERS  2
#define NGX_HTTP_IDEMPOTENCY_OUTPUT_SIZE     32768


static ngx_int_t ngx_http_idempotency_output_refused(ngx_http_request_t *r,
    ngx_int_t status);
static ngx_int_t ngx_http_idempotency_output_init(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_output_range(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t **in);
static off_t ngx_http_idempotency_output_range_end(ngx_http_request_t *r);
static void ngx_http_idempotency_output_cut(ngx_http_idempotency_ctx_t *ctx,
    ngx_buf_t *b);


extern ngx_module_t  ngx_http_range_body_filter_module;

ngx_http_output_header_filter_pt  ngx_http_idempotency_next_header_filter;
ngx_http_output_body_filter_pt    ngx_http_idempotency_next_body_filter;


/* The header goes on later: what is there now must be there still. */

void
ngx_http_idempotency_output_wait(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ctx->late = 1;

    /* an SSI include or "add_after_body" may send the request's body again */

    r->preserve_body = 1;
}


/* If it returns NGX_OK or NGX_AGAIN, and has no header alone, the body is next. */

ngx_int_t
ngx_http_idempotency_output_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_int_t   rc;
    ngx_uint_t  status;

    if (!ctx->late) {
        return ngx_http_idempotency_next_header_filter(r);
    }

    status = r->headers_out.status;

    /* of several ranges the whole body is sent, as behind "proxy_force_ranges" */

    r->single_range = 1;

    rc = ngx_http_idempotency_next_header_filter(r);

    if (rc > NGX_OK) {
        return ngx_http_idempotency_output_refused(r, rc);
    }

    if (rc == NGX_ERROR || r->header_only) {
        return rc;
    }

    if (status == NGX_HTTP_OK
        && r->headers_out.status == NGX_HTTP_PARTIAL_CONTENT)
    {
        ctx->ranged = 1;
        ctx->skip = r->headers_out.content_offset;
        ctx->rest = ngx_http_idempotency_output_range_end(r) - ctx->skip;

        /* the range filter would cut what is still to come a second time */

        ngx_http_set_ctx(r, NULL, ngx_http_range_body_filter_module);
    }

    if (r->main_filter_need_in_memory || r->filter_need_in_memory
        || r->filter_need_temporary)
    {
        return ngx_http_idempotency_output_init(r, ctx);
    }

    return rc;
}


/*
 * A filter has answered with an error, and the handler of the response is past
 * where it would send that.  As ngx_http_filter_finalize_request(), but for the
 * fields that the filter has set: "Content-Range".
 */

static ngx_int_t
ngx_http_idempotency_output_refused(ngx_http_request_t *r, ngx_int_t status)
{
    ngx_int_t  rc;

    ngx_memzero(r->ctx, sizeof(void *) * ngx_http_max_module);

    r->filter_finalize = 1;

    rc = ngx_http_special_response_handler(r, status);

    /* NGX_ERROR: the response that was to come is none any more */

    return (rc == NGX_OK || rc == NGX_DONE) ? NGX_ERROR : rc;
}


static ngx_int_t
ngx_http_idempotency_output_init(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ngx_output_chain_ctx_t    *output;
    ngx_http_core_loc_conf_t  *clcf;

    output = ngx_pcalloc(r->pool, sizeof(ngx_output_chain_ctx_t));
    if (output == NULL) {
        return NGX_ERROR;
    }

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    output->sendfile = r->connection->sendfile;
    output->need_in_memory = r->main_filter_need_in_memory
                             || r->filter_need_in_memory;
    output->need_in_temp = r->filter_need_temporary;
    output->alignment = clcf->directio_alignment;
    output->pool = r->pool;
    output->bufs.num = NGX_HTTP_IDEMPOTENCY_OUTPUT_BUFFERS;
    output->bufs.size = NGX_HTTP_IDEMPOTENCY_OUTPUT_SIZE;
    output->tag = (ngx_buf_tag_t) &ngx_http_idempotency_module;
    output->output_filter =
               (ngx_output_chain_filter_pt) ngx_http_idempotency_next_body_filter;
    output->filter_ctx = r;

    ctx->output = output;

    return NGX_OK;
}


/* NULL: there may be something left that could not be passed on. */

ngx_int_t
ngx_http_idempotency_output(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in)
{
    ngx_int_t  rc;

    if (r->filter_finalize) {

        /* an error page in its place, which nobody has held */

        ctx->output = NULL;
        ctx->ranged = 0;
    }

    if (ctx->ranged && in) {

        if (ngx_http_idempotency_output_range(r, ctx, &in) != NGX_OK) {
            return NGX_ERROR;
        }

        if (in == NULL) {
            return NGX_OK;
        }
    }

    if (ctx->output == NULL) {
        return ngx_http_idempotency_next_body_filter(r, in);
    }

    rc = ngx_output_chain(ctx->output, in);

    if (ctx->output && ctx->output->in) {
        r->buffered |= NGX_HTTP_IDEMPOTENCY_BUFFERED;

    } else {
        r->buffered &= ~NGX_HTTP_IDEMPOTENCY_BUFFERED;
    }

    return rc;
}


/*
 * Read from the range filter's "bytes FIRST-LAST/LENGTH": the chunked filter
 * clears the length of a response that has trailers.
 */

static off_t
ngx_http_idempotency_output_range_end(ngx_http_request_t *r)
{
    u_char     *p, *last;
    ngx_str_t  *value;

    value = &r->headers_out.content_range->value;

    last = ngx_strlchr(value->data, value->data + value->len, '/');
    p = ngx_strlchr(value->data, last, '-') + 1;

    return ngx_atoof(p, (size_t) (last - p)) + 1;
}


/* Leaves of the chain what the client wants of the body. */

static ngx_int_t
ngx_http_idempotency_output_range(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t **in)
{
    ngx_buf_t    *b;
    ngx_chain_t  *cl, *out, **ll;

    out = NULL;
    ll = &out;

    for (cl = *in; cl; cl = cl->next) {
        b = cl->buf;

        if (!ngx_buf_special(b)) {

            ngx_http_idempotency_output_cut(ctx, b);

            if (ngx_buf_size(b) == 0) {

                if (!b->last_buf) {
                    continue;
                }

                b = ngx_calloc_buf(r->pool);
                if (b == NULL) {
                    return NGX_ERROR;
                }

                b->last_buf = 1;
                b->last_in_chain = 1;
            }
        }

        *ll = ngx_alloc_chain_link(r->pool);
        if (*ll == NULL) {
            return NGX_ERROR;
        }

        (*ll)->buf = b;
        (*ll)->next = NULL;
        ll = &(*ll)->next;
    }

    *in = out;

    return NGX_OK;
}


static void
ngx_http_idempotency_output_cut(ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b)
{
    off_t  before, after;

    before = ngx_min(ctx->skip, ngx_buf_size(b));
    after = ngx_max(ngx_buf_size(b) - before - ctx->rest, 0);

    ctx->skip -= before;
    ctx->rest -= ngx_buf_size(b) - before - after;

    if (ngx_buf_in_memory(b)) {
        b->pos += (size_t) before;
        b->last -= (size_t) after;
    }

    if (b->in_file) {
        b->file_pos += before;
        b->file_last -= after;
    }
}
