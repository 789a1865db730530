
/*
 * The directive "idempotency_whoami", and its variable $idempotency_user.
 */


#include "setup.h"


#define NGX_HTTP_IDEMPOTENCY_WHOAMI_CACHE_MAX  (3600 * 1000)


static ngx_int_t ngx_http_idempotency_user_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);


char *
ngx_http_idempotency_set_whoami(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t                      *value, time;
    ngx_http_idempotency_whoami_t  *whoami;

    if (lcf->whoami != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;
    lcf->whoami = NULL;

    if (cf->args->nelts == 2) {
        return (ngx_strcmp(value[1].data, "off") == 0)
               ? NGX_CONF_OK
               : ngx_http_idempotency_invalid(cf, &value[1],
                     "it must be \"off\", or a URI and where its answer has "
                     "the user's id, such as \"/api/me /user/id\" or "
                     "\"/api/me header=X-User\"");
    }

    whoami = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_whoami_t));

    if (whoami == NULL
        || ngx_http_idempotency_read_target(cf, &value[1], 0, &whoami->target)
           != NGX_CONF_OK)
    {
        return NGX_CONF_ERROR;
    }

    lcf->whoami = whoami;

    if (!ngx_http_idempotency_after(&value[2], "header=", &whoami->name)) {
        whoami->name = value[2];

        ngx_http_idempotency_check_pointer(cf, &value[2]);

        whoami->pointer = ngx_http_idempotency_pointer(cf, &value[2]);
        if (whoami->pointer == NULL) {
            return NGX_CONF_ERROR;
        }

    } else if (whoami->name.len == 0
               || strpbrk((char *) whoami->name.data, ": $"))
    {
        return ngx_http_idempotency_invalid(cf, &value[2],
                   "it must name a response header, as in \"header=X-User\"");
    }

    if (cf->args->nelts == 3) {
        return NGX_CONF_OK;
    }

    whoami->cache_time = ngx_http_idempotency_after(&value[3], "cache=", &time)
                         ? ngx_http_idempotency_parse_time(&time) : NGX_ERROR;

    if (whoami->cache_time > NGX_HTTP_IDEMPOTENCY_WHOAMI_CACHE_MAX) {
        return ngx_http_idempotency_invalid(cf, &value[3],
                   "it must be \"cache=\" and a time from 0 to 1h");
    }

    return NGX_CONF_OK;
}


/*
 * Adds $idempotency_user.  If the configuration defines that variable itself,
 * mcf->user stays NULL.
 */

ngx_int_t
ngx_http_idempotency_add_user(ngx_conf_t *cf)
{
    ngx_http_variable_t               *var;
    ngx_http_idempotency_main_conf_t  *mcf;

    static ngx_str_t  variable = ngx_string("idempotency_user");
    static ngx_str_t  scope = ngx_string("$idempotency_user");

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    mcf->user_index = NGX_ERROR;

    if (ngx_http_idempotency_is_defined(cf, &variable)) {
        return NGX_OK;
    }

    var = ngx_http_add_variable(cf, &variable, NGX_HTTP_VAR_NOCACHEABLE);
    mcf->user = ngx_http_idempotency_compile_key(cf, &scope);
    mcf->user_index = ngx_http_get_variable_index(cf, &variable);

    if (var == NULL || mcf->user == NULL || mcf->user_index == NGX_ERROR) {
        return NGX_ERROR;
    }

    var->get_handler = ngx_http_idempotency_user_variable;
    mcf->user->text = scope;

    return NGX_OK;
}


/*
 * Checks that "idempotency_whoami" and $idempotency_user are used together.
 * The variable must stand directly in a scope.  A "set" would read it before
 * the backend is asked, and so give all callers the same scope.
 */

char *
ngx_http_idempotency_check_whoami(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    char                              *fault;
    ngx_uint_t                         used;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    used = ngx_http_idempotency_uses(conf->scope, mcf->user_index)
           || (conf->former_scope
               && ngx_http_idempotency_uses(conf->former_scope,
                                            mcf->user_index));

    if (conf->store == NULL || clcf->name.len == 0
        || used == (conf->whoami != NULL))
    {
        return NGX_CONF_OK;
    }

    if (used) {
        fault = "has $idempotency_user in a scope, so it needs "
                "\"idempotency_whoami\"";

    } else if (mcf->user == NULL) {
        fault = "has \"idempotency_whoami\", which sets $idempotency_user, but "
                "the configuration also defines that variable: give your own "
                "variable another name";

    } else {
        fault = "has \"idempotency_whoami\", but its scope or token ignores "
                "the answer: put $idempotency_user into \"idempotency_scope\", "
                "or set \"idempotency_whoami off\"";
    }

    ngx_log_error(NGX_LOG_EMERG, cf->log, 0, "guarded location \"%V\" %s",
                  &clcf->name, fault);

    return NGX_CONF_ERROR;
}


static ngx_int_t
ngx_http_idempotency_user_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    *v = ngx_http_variable_null_value;

    if (ctx && ctx->user.len) {
        v->data = ctx->user.data;
        v->len = ctx->user.len;
    }

    return NGX_OK;
}
