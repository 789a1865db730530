
/*
 * Notes where scopes get their values, for scope/trust.c.
 */


#include "setup.h"


static ngx_uint_t ngx_http_idempotency_origin(ngx_conf_t *cf,
    ngx_http_idempotency_key_t *scope);
static ngx_int_t ngx_http_idempotency_add_verified_store(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);


ngx_int_t
ngx_http_idempotency_note_origins(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t  verified;

    conf->scope_origin = ngx_http_idempotency_origin(cf, conf->scope);

    if (conf->former_scope) {
        conf->former_origin = ngx_http_idempotency_origin(cf,
                                                          conf->former_scope);
    }

    verified = conf->verifier || conf->scope->verified
               || conf->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_AUTH;

    return (verified && conf->store)
           ? ngx_http_idempotency_add_verified_store(cf, conf) : NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_origin(ngx_conf_t *cf, ngx_http_idempotency_key_t *scope)
{
    ngx_str_t                         *name;
    ngx_uint_t                        *index, i, origin;
    ngx_http_core_main_conf_t         *cmcf;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
    var = mcf->token_vars.elts;

    for (i = 0; i < mcf->token_vars.nelts; i++) {
        if (ngx_http_idempotency_uses(scope, var[i].index)) {
            return NGX_HTTP_IDEMPOTENCY_FROM_TOKEN;
        }
    }

    origin = NGX_HTTP_IDEMPOTENCY_FROM_CLIENT;

    for (index = scope->value->flushes;
         index && *index != (ngx_uint_t) -1;
         index++)
    {
        name = &((ngx_http_variable_t *) cmcf->variables.elts)[*index].name;

        if (ngx_http_idempotency_auth_sets(cf, *index)
            || (ngx_http_idempotency_key_is(*name, "remote_user")
                && ngx_http_idempotency_needs_password(cf)))
        {
            return NGX_HTTP_IDEMPOTENCY_FROM_AUTH;
        }

        if (!ngx_http_idempotency_is_from_client(name)) {
            origin = NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN;
        }
    }

    return origin;
}


static ngx_int_t
ngx_http_idempotency_add_verified_store(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                              i;
    ngx_http_idempotency_main_conf_t       *mcf;
    ngx_http_idempotency_verified_store_t  *each;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    each = mcf->verified.elts;

    for (i = 0; i < mcf->verified.nelts; i++) {
        if (each[i].store == conf->store && each[i].verifier == conf->verifier)
        {
            return NGX_OK;
        }
    }

    if (each == NULL
        && ngx_array_init(&mcf->verified, cf->pool, 2, sizeof(*each)) != NGX_OK)
    {
        return NGX_ERROR;
    }

    each = ngx_array_push(&mcf->verified);
    if (each == NULL) {
        return NGX_ERROR;
    }

    each->store = conf->store;
    each->verifier = conf->verifier;

    return NGX_OK;
}
