
/*
 * "idempotency_store" declares a store under a name.
 */


#include "stores.h"


static char *ngx_http_idempotency_store_name(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf, ngx_str_t *name);


char *
ngx_http_idempotency_set_store(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_main_conf_t *mcf = conf;

    ngx_str_t                     *value;
    ngx_http_idempotency_store_t  *store, **p;

    value = cf->args->elts;

    if (ngx_http_idempotency_store_name(cf, mcf, &value[1]) != NGX_CONF_OK) {
        return NGX_CONF_ERROR;
    }

    store = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_store_t));
    if (store == NULL) {
        return NGX_CONF_ERROR;
    }

    store->name = value[1];
    store->fd = NGX_INVALID_FILE;

    if (ngx_http_idempotency_store_parse(cf, store) != NGX_OK) {
        return NGX_CONF_ERROR;
    }

    store->nwords = cf->args->nelts - 2;

    store->words = ngx_palloc(cf->pool, store->nwords * sizeof(ngx_str_t));
    if (store->words == NULL) {
        return NGX_CONF_ERROR;
    }

    ngx_memcpy(store->words, &value[2], store->nwords * sizeof(ngx_str_t));

    store->row = ngx_http_idempotency_add_row(cf, &store->name, NULL);
    if (store->row == NULL) {
        return NGX_CONF_ERROR;
    }

    p = ngx_array_push(&mcf->stores);
    if (p == NULL) {
        return NGX_CONF_ERROR;
    }

    *p = store;

    return NGX_CONF_OK;
}


static char *
ngx_http_idempotency_store_name(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf, ngx_str_t *name)
{
    u_char                          ch;
    ngx_uint_t                      i, valid;
    ngx_http_idempotency_store_t  **store;

    valid = name->len > 0 && name->len <= NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX;

    for (i = 0; valid && i < name->len; i++) {
        ch = name->data[i];
        valid = (ch >= 'a' && ch <= 'z') || (ch >= 'A' && ch <= 'Z')
                || (ch >= '0' && ch <= '9') || ch == '_' || ch == '-'
                || ch == '.';
    }

    if (!valid || (name->len == 3 && ngx_strncmp(name->data, "off", 3) == 0)) {
        return ngx_http_idempotency_invalid(cf,
                   ngx_http_idempotency_public(name),
                   "a name must have 1 to %d letters, digits, \"_\", \"-\" or "
                   "\".\", and not be \"off\"",
                   NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX);
    }

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {

        if (ngx_http_idempotency_equal(&store[i]->name, name)) {
            ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                               "duplicate store \"%V\" in "
                               "\"idempotency_store\" directive", name);
            return NGX_CONF_ERROR;
        }
    }

    return NGX_CONF_OK;
}
