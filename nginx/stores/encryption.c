
/*
 * The option "key_file" of "idempotency_store".  The master reads the file
 * with the configuration, as it reads the keys of TLS: workers need no right
 * to read it, and a reload with a broken file leaves the old keys in force.
 */


#include "stores.h"


static ngx_uint_t ngx_http_idempotency_has_plain_database(ngx_conf_t *cf);
static void ngx_http_idempotency_free_keyring(void *data);


ngx_int_t
ngx_http_idempotency_encryption_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    int                  status;
    char                 why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];
    ngx_pool_cleanup_t  *cln;

    /* "nginx -s stop" must not fail because of a key file */

    if (store->parsed.key_file == NULL
        || ngx_process == NGX_PROCESS_SIGNALLER)
    {
        return NGX_OK;
    }

    /* if the claims may be another store's, the variable refuses at run time */

    if (store->shares_claims && !ngx_http_idempotency_has_plain_database(cf)) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "idempotency store \"%V\" has \"key_file\", so "
                           "$idempotency_claim cannot be used: idem.finish() "
                           "would record responses in plain text",
                           &store->name);
        return NGX_ERROR;
    }

    cln = ngx_pool_cleanup_add(cf->pool, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    status = idem_keyring_read(store->parsed.key_file, &store->keyring, why,
                               sizeof(why));

    cln->handler = ngx_http_idempotency_free_keyring;
    cln->data = store->keyring;

    return ngx_http_idempotency_store_checked(cf, store, status, why);
}


static ngx_uint_t
ngx_http_idempotency_has_plain_database(ngx_conf_t *cf)
{
    ngx_uint_t                          i;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {

        if (store[i]->kind->has_transactions
            && store[i]->parsed.key_file == NULL)
        {
            return 1;
        }
    }

    return 0;
}


static void
ngx_http_idempotency_free_keyring(void *data)
{
    idem_keyring_free(data);
}
