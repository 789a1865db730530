
/*
 * Reads the private configuration of nginx's own modules.  Those modules merge
 * a location's settings before this module does.
 */


#include "setup.h"


static ngx_http_handler_pt ngx_http_idempotency_pass_handler(ngx_conf_t *cf,
    ngx_module_t *module, char *directive);


ngx_http_idempotency_upstream_t  ngx_http_idempotency_upstreams[] = {
    { "ngx_http_proxy_module", "proxy_pass", "proxy_next_upstream",
      "proxy_pass_request_headers", "proxy_set_header", NULL, NULL },
    { "ngx_http_fastcgi_module", "fastcgi_pass", "fastcgi_next_upstream",
      "fastcgi_pass_request_headers", NULL, "fastcgi_param", NULL },
    { "ngx_http_uwsgi_module", "uwsgi_pass", "uwsgi_next_upstream",
      "uwsgi_pass_request_headers", NULL, "uwsgi_param", NULL },
    { "ngx_http_scgi_module", "scgi_pass", "scgi_next_upstream",
      "scgi_pass_request_headers", NULL, "scgi_param", NULL },
    { "ngx_http_grpc_module", "grpc_pass", "grpc_next_upstream",
      NULL, "grpc_set_header", NULL, NULL },
    { NULL, NULL, NULL, NULL, NULL, NULL, NULL }
};


void
ngx_http_idempotency_read_foreign(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    void        *p;
    uintptr_t    words[2];
    ngx_uint_t   i;

    static char  *access[NGX_HTTP_IDEMPOTENCY_ACCESS][2] = {
        { "ngx_http_access_module", "allow" },
        { "ngx_http_auth_basic_module", "auth_basic" },
        { "ngx_http_auth_request_module", "auth_request" }
    };

    p = ngx_http_idempotency_setting(cf, "ngx_http_proxy_module",
                                     "proxy_method");
    conf->proxy_method = p ? *(ngx_http_complex_value_t **) p : NULL;

    p = ngx_http_idempotency_setting(cf, "ngx_http_dav_module", "dav_methods");
    conf->dav_methods = p ? *(ngx_uint_t *) p : 0;

    /*
     * Each module's configuration begins with two machine words that identify
     * its access rules.  For "allow", these words are the IPv4 and IPv6 rules.
     * For "auth_basic", they are the realm and the file.  For "auth_request",
     * they are the URI's length and text.
     */

    for (i = 0; i < NGX_HTTP_IDEMPOTENCY_ACCESS; i++) {
        p = ngx_http_idempotency_setting(cf, access[i][0], access[i][1]);

        if (p) {
            ngx_memcpy(words, p, sizeof(words));
            conf->access[i] = (words[0] || i == 0) ? words[0] + words[1] : 0;
        }
    }
}


/* What the location sets this variable to after "auth_request", or NULL. */

ngx_http_complex_value_t *
ngx_http_idempotency_auth_sets(ngx_conf_t *cf, ngx_int_t index)
{
    ngx_uint_t  i;

    struct {
        ngx_str_t     uri;
        ngx_array_t  *vars;
    } *arcf;

    struct {
        ngx_int_t                 index;
        ngx_http_complex_value_t  value;
    } *var;    /* the first members of each element of arcf->vars */

    arcf = ngx_http_idempotency_setting(cf, "ngx_http_auth_request_module",
                                        "auth_request");

    if (arcf == NULL || arcf->uri.len == 0 || arcf->vars == NULL) {
        return NULL;
    }

    for (i = arcf->vars->nelts; i--; /* void */) {
        var = (void *) ((u_char *) arcf->vars->elts + i * arcf->vars->size);

        if (var->index == index) {
            return &var->value;
        }
    }

    return NULL;
}


/* Must every request of the location pass "auth_basic"? */

ngx_uint_t
ngx_http_idempotency_needs_password(ngx_conf_t *cf)
{
    ngx_http_complex_value_t  **realm;
    ngx_http_core_loc_conf_t   *clcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);
    realm = ngx_http_idempotency_setting(cf, "ngx_http_auth_basic_module",
                                         "auth_basic");

    return realm && *realm && (*realm)->lengths == NULL
           && ngx_strcmp((*realm)->value.data, "off") != 0
           && clcf->satisfy == NGX_HTTP_SATISFY_ALL;
}


/* The last argument of the location's "try_files", or NULL. */

ngx_str_t *
ngx_http_idempotency_try_files_fallback(ngx_conf_t *cf)
{
    struct {
        ngx_array_t  *lengths;
        ngx_array_t  *values;
        ngx_str_t     name;
        unsigned      flags;
    } **files, *file;

    files = ngx_http_idempotency_setting(cf, "ngx_http_try_files_module",
                                         "try_files");
    if (files == NULL || *files == NULL) {
        return NULL;
    }

    for (file = *files; file[1].name.data; file++) {
        /* void */
    }

    return &file->name;
}


/*
 * Finds the content handler of each upstream module, which
 * ngx_http_idempotency_passes_by() needs.  Call it while cf refers to a
 * location.
 */

ngx_int_t
ngx_http_idempotency_find_handlers(ngx_conf_t *cf)
{
    ngx_module_t                     *module;
    ngx_http_idempotency_upstream_t  *type;

    for (type = ngx_http_idempotency_upstreams; type->module; type++) {
        module = type->handler
                 ? NULL : ngx_http_idempotency_find_module(cf, type->module);

        if (module == NULL) {
            continue;
        }

        type->handler = ngx_http_idempotency_pass_handler(cf, module,
                                                          type->pass);
        if (type->handler == NULL) {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/*
 * Returns the module's private content handler, by running the directive on a
 * scratch location.  A "proxy_pass" with variables can be recognized only by
 * that handler.
 */

static ngx_http_handler_pt
ngx_http_idempotency_pass_handler(ngx_conf_t *cf, ngx_module_t *module,
    char *directive)
{
    void                      *lcf;
    ngx_str_t                  words[2];
    ngx_conf_t                 scratch;
    ngx_array_t                args;
    ngx_command_t             *cmd;
    ngx_http_conf_ctx_t        ctx;
    ngx_http_core_loc_conf_t   location;

    ctx = *(ngx_http_conf_ctx_t *) cf->ctx;

    location = *(ngx_http_core_loc_conf_t *)
                    ctx.loc_conf[ngx_http_core_module.ctx_index];

    ctx.loc_conf = ngx_pcalloc(cf->pool, ngx_http_max_module * sizeof(void *));
    lcf = ((ngx_http_module_t *) module->ctx)->create_loc_conf(cf);

    if (ctx.loc_conf == NULL || lcf == NULL) {
        return NULL;
    }

    ctx.loc_conf[ngx_http_core_module.ctx_index] = &location;
    ctx.loc_conf[module->ctx_index] = lcf;

    cmd = ngx_http_idempotency_command(module, directive);

    words[0] = cmd->name;
    ngx_str_set(&words[1], "$uri");

    args = *cf->args;
    args.elts = words;
    args.nelts = 2;

    scratch = *cf;
    scratch.ctx = &ctx;
    scratch.args = &args;

    return (cmd->set(&scratch, cmd, lcf) == NGX_CONF_OK) ? location.handler
                                                         : NULL;
}


/* Returns the location's upstream module, such as proxy or FastCGI, or NULL. */

ngx_http_idempotency_upstream_t *
ngx_http_idempotency_passes_by(ngx_conf_t *cf)
{
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_upstream_t  *type;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    for (type = ngx_http_idempotency_upstreams; type->module; type++) {
        if (clcf->handler && clcf->handler == type->handler) {
            return type;
        }
    }

    return NULL;
}


/* Where a directive keeps its value; NULL: nginx lacks the module. */

void *
ngx_http_idempotency_setting(ngx_conf_t *cf, char *module_name, char *directive)
{
    ngx_module_t  *module;

    module = ngx_http_idempotency_find_module(cf, module_name);
    if (module == NULL) {
        return NULL;
    }

    return (char *) ngx_http_conf_get_module_loc_conf(cf, (*module))
           + ngx_http_idempotency_command(module, directive)->offset;
}


/* Returns NULL if nginx was built without the module. */

ngx_module_t *
ngx_http_idempotency_find_module(ngx_conf_t *cf, char *name)
{
    ngx_module_t  **module;

    for (module = cf->cycle->modules; *module; module++) {
        if (ngx_strcmp((*module)->name, name) == 0) {
            break;
        }
    }

    return *module;
}


/*
 * Returns the directive with this name.  The module must have such a directive.
 */

ngx_command_t *
ngx_http_idempotency_command(ngx_module_t *module, char *name)
{
    ngx_command_t  *cmd;

    for (cmd = module->commands; ngx_strcmp(cmd->name.data, name) != 0; cmd++) {
        /* void */
    }

    return cmd;
}


/*
 * Returns the variable's index, or NGX_ERROR if the configuration does not use
 * it.
 */

ngx_int_t
ngx_http_idempotency_find_variable(ngx_conf_t *cf, char *name)
{
    ngx_str_t                   wanted;
    ngx_uint_t                  i;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
    v = cmcf->variables.elts;

    wanted.data = (u_char *) name;
    wanted.len = ngx_strlen(name);

    for (i = 0; i < cmcf->variables.nelts; i++) {
        if (ngx_http_idempotency_equal(&v[i].name, &wanted)) {
            return i;
        }
    }

    return NGX_ERROR;
}
