
/*
 * The directive "idempotency_admin STORE token_file=FILE".
 */


#include "admin.h"


char *
ngx_http_idempotency_set_admin(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    char                      *rv;
    ngx_str_t                 *value, path;
    ngx_http_core_loc_conf_t  *clcf;

    value = cf->args->elts;

    /* the error message omits the argument, which may be the token itself */

    if (cf->args->nelts != 3
        || !ngx_http_idempotency_after(&value[2], "token_file=", &path)
        || path.len == 0)
    {
        return "must have two arguments: a store's name and "
               "\"token_file=FILE\"";
    }

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->exact_match || clcf->name.len == 0 || clcf->name.data[0] != '/'
#if (NGX_PCRE)
        || clcf->regex
#endif
        || clcf->name.data[clcf->name.len - 1] != '/')
    {
        return "must have a prefix location that ends in \"/\", such as "
               "\"location /admin/\"";
    }

    /* the location is a status page, too */

    rv = ngx_http_idempotency_set_status(cf, cmd, conf);
    if (rv != NGX_CONF_OK) {
        return rv;
    }

    lcf->admin = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_admin_t));
    if (lcf->admin == NULL) {
        return NGX_CONF_ERROR;
    }

    lcf->admin->prefix = clcf->name;
    lcf->admin->store_name = value[1];

    clcf->handler = ngx_http_idempotency_admin_handler;
    clcf->auto_redirect = 1;

    return ngx_http_idempotency_admin_read_token(cf, lcf->admin, &path);
}


/*
 * Completes the configuration of the admin location.  It also runs for the
 * location's "if" and "limit_except" blocks.
 */

char *
ngx_http_idempotency_merge_admin(ngx_conf_t *cf,
    ngx_http_idempotency_admin_t *admin)
{
    ngx_uint_t                          i;
    ngx_http_core_loc_conf_t           *clcf;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler
        && ngx_http_idempotency_check_alone(cf, "idempotency_admin",
                                            ngx_http_idempotency_admin_handler)
           != NGX_CONF_OK)
    {
        return NGX_CONF_ERROR;
    }

    clcf->handler = ngx_http_idempotency_admin_handler;

    /* limit the body's size, because parsing it blocks the worker */

    if (clcf->client_max_body_size == 0
        || clcf->client_max_body_size > (off_t) IDEM_ADMIN_BODY_MAX)
    {
        clcf->client_max_body_size = IDEM_ADMIN_BODY_MAX;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {

        if (ngx_http_idempotency_equal(&store[i]->name, &admin->store_name)) {
            admin->store = store[i];
            return NGX_CONF_OK;
        }
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "unknown store \"%V\" in \"idempotency_admin\" "
                       "directive, it must be the name of an "
                       "\"idempotency_store\"",
                       ngx_http_idempotency_public(&admin->store_name));

    return NGX_CONF_ERROR;
}
