
/*
 * The page for people, page.html, with its Content-Security-Policy.
 */

#include "status.h"
#include "ngx_http_idempotency_status_page.h"

#include <openssl/evp.h>


static ngx_int_t ngx_http_idempotency_status_hash(ngx_conf_t *cf, char *open,
    char *close, ngx_str_t *hash);


void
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


/* The page may do what is written in it, ask whence it came, and no more. */

ngx_int_t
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
