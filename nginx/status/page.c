
/*
 * The page for people, page.html, with its Content-Security-Policy.
 */

#include "status.h"

#include <openssl/evp.h>


static ngx_int_t ngx_http_idempotency_status_hash(ngx_conf_t *cf, char *open,
    char *close, ngx_str_t *hash);


const char  ngx_http_idempotency_version[] = NGX_HTTP_IDEMPOTENCY_VERSION;


static u_char  ngx_http_idempotency_page[] = {
#embed "page.html" suffix(,)
#embed "page.js" suffix(,)
#embed "elements.js" suffix(,)
#embed "numbers.js" suffix(,)
#embed "plots.js" suffix(,)
#embed "stores.js" suffix(,)
#embed "tables.js" suffix(,)
#embed "routes.js" suffix(,)
#embed "unfinished.js" suffix(,)
#embed "verdict.js" suffix(,)
#embed "admin.js" suffix(,)
#embed "list.js" suffix(,)
#embed "groups.js" suffix(,)
#embed "selection.js" suffix(,)
#embed "decide.js" suffix(,)
#embed "export.js" suffix(,)
#embed "end.html"
};


void
ngx_http_idempotency_status_page(ngx_http_request_t *r,
    ngx_http_idempotency_text_t *text)
{
    text->len = sizeof(ngx_http_idempotency_page);
    text->first = ngx_http_idempotency_chain(r, ngx_http_idempotency_page,
                                             text->len);
    text->buf = text->first ? text->first->buf : NULL;
}


/*
 * Builds the page's Content-Security-Policy.  The page may use only its own
 * inline script and style, and connect only to its own origin.
 */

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

    return ngx_http_idempotency_format(cf->pool, &mcf->status_policy, 512,
                     "default-src 'none'; script-src 'sha256-%V'; "
                     "style-src 'sha256-%V'; connect-src 'self'; "
                     "img-src data:; base-uri 'none'; form-action 'none'; "
                     "frame-ancestors 'none'", &script, &style);
}


static ngx_int_t
ngx_http_idempotency_status_hash(ngx_conf_t *cf, char *open, char *close,
    ngx_str_t *hash)
{
    u_char     *p, *last, digest[EVP_MAX_MD_SIZE];
    unsigned    len;
    ngx_str_t   plain;

    p = ngx_strnstr(ngx_http_idempotency_page, open,
                    sizeof(ngx_http_idempotency_page));
    last = ngx_strnstr(ngx_http_idempotency_page, close,
                       sizeof(ngx_http_idempotency_page));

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
