
/*
 * The directive "idempotency_namespace", and the variable that it often takes.
 */


#include "setup.h"


static ngx_int_t ngx_http_idempotency_path_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);


char *
ngx_http_idempotency_set_namespace(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->key_space != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (cf->args->nelts == 3 && ngx_strcmp(value[2].data, "body") != 0) {
        return ngx_http_idempotency_invalid(cf, &value[2],
                   "it must be \"body\", the only word that may follow the "
                   "expression");
    }

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "off") == 0) {
        lcf->key_space = NULL;
        return NGX_CONF_OK;
    }

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "body") == 0) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must follow an expression; for an empty expression, "
                   "write \"\" before it");
    }

    lcf->key_space_body = (cf->args->nelts == 3);

    return ngx_http_idempotency_set_expression(cf, cmd, conf);
}


/*
 * Adds $idempotency_path, the path as the client sent it.  $uri is no
 * substitute, because a rewrite can give many paths the same $uri.
 */

ngx_int_t
ngx_http_idempotency_add_path_variable(ngx_conf_t *cf)
{
    ngx_http_variable_t  *var;

    static ngx_str_t  variable = ngx_string("idempotency_path");

    if (ngx_http_idempotency_is_defined(cf, &variable)) {
        return NGX_OK;
    }

    var = ngx_http_add_variable(cf, &variable, 0);
    if (var == NULL) {
        return NGX_ERROR;
    }

    var->get_handler = ngx_http_idempotency_path_variable;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_path_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    u_char     *query;
    ngx_str_t  *uri;

    uri = &r->main->unparsed_uri;
    query = uri->len ? ngx_strlchr(uri->data, uri->data + uri->len, '?') : NULL;

    v->valid = 1;
    v->no_cacheable = 0;
    v->not_found = 0;
    v->data = uri->data;
    v->len = query ? (size_t) (query - uri->data) : uri->len;

    return NGX_OK;
}
