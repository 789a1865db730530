
/*
 * Warnings about configurations that weaken what the guard promises.
 *
 * This runs while the locations of this module are merged, which comes after the
 * modules that pass requests on have merged theirs.
 */


#include "setup.h"


static void ngx_http_idempotency_check_upstream(ngx_conf_t *cf,
    ngx_http_idempotency_upstream_t *type);
static void ngx_http_idempotency_check_keepalive(ngx_conf_t *cf,
    ngx_module_t *module, ngx_http_upstream_conf_t *ucf);
static void ngx_http_idempotency_check_version(ngx_conf_t *cf);


char *
ngx_http_idempotency_check(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_upstream_t  *type;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (ngx_http_idempotency_find_handlers(cf) != NGX_OK
        || ngx_http_idempotency_note_intercepts(cf) != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    if (clcf->handler == NULL) {

        /* a server, or a location that passes nothing on */

        return NGX_CONF_OK;
    }

    for (type = ngx_http_idempotency_upstreams; type->module; type++) {
        ngx_http_idempotency_check_upstream(cf, type);
    }

    ngx_http_idempotency_check_statuses(cf, conf);

    if (!conf->settings.clean_close) {
        ngx_http_idempotency_check_version(cf);
    }

    return NGX_CONF_OK;
}


static void
ngx_http_idempotency_check_upstream(ngx_conf_t *cf,
    ngx_http_idempotency_upstream_t *type)
{
    ngx_module_t              *module;
    ngx_http_upstream_conf_t  *ucf;

    /* a module's own structure is private, but begins with this one */

    module = ngx_http_idempotency_find_module(cf, type->module);
    ucf = module ? ngx_http_conf_get_module_loc_conf(cf, (*module)) : NULL;

    if (ucf == NULL || ucf->upstream == NULL) {

        /* what is passed on by another module has no upstream here */

        return;
    }

    ngx_http_idempotency_check_keepalive(cf, module, ucf);

    if (ucf->next_upstream & NGX_HTTP_UPSTREAM_FT_NON_IDEMPOTENT) {
        ngx_http_idempotency_warn_of_block(cf, NULL,
                                           IDEM_WARN_UPSTREAM_RESENDS, "%s",
                                           type->next_upstream);
    }
}


/*
 * The keepalive module has filled in its default by now, but only in upstreams
 * that keep connections.
 */

static void
ngx_http_idempotency_check_keepalive(ngx_conf_t *cf,
    ngx_module_t *module, ngx_http_upstream_conf_t *ucf)
{
    char           *kcf;
    ngx_module_t   *keepalive;
    ngx_command_t  *cmd;

    keepalive = ngx_http_idempotency_find_module(cf,
                                          "ngx_http_upstream_keepalive_module");

    if (keepalive == NULL || ucf->upstream->srv_conf == NULL
        || ngx_strcmp(module->name, "ngx_http_uwsgi_module") == 0
        || ngx_strcmp(module->name, "ngx_http_scgi_module") == 0)
    {
        return;
    }

    if (ngx_strcmp(module->name, "ngx_http_fastcgi_module") == 0) {
        cmd = ngx_http_idempotency_command(module, "fastcgi_keep_conn");

        if (*(ngx_flag_t *) ((char *) ucf + cmd->offset) == 0) {
            return;
        }
    }

    kcf = ucf->upstream->srv_conf[keepalive->ctx_index];
    cmd = ngx_http_idempotency_command(keepalive, "keepalive_requests");

    if (*(ngx_uint_t *) (kcf + cmd->offset) <= 1) {
        return;
    }

    cmd = ngx_http_idempotency_command(keepalive, "keepalive_timeout");

    if (*(ngx_msec_t *) (kcf + cmd->offset) == 60000) {
        ngx_http_idempotency_warn_of_block(cf, NULL, IDEM_WARN_IDLE_TOO_LONG,
                                           "%V", &ucf->upstream->host);
    }
}


static void
ngx_http_idempotency_check_version(ngx_conf_t *cf)
{
    ngx_uint_t                       *version;
    ngx_http_idempotency_upstream_t  *type;

    type = ngx_http_idempotency_passes_by(cf);

    if (type == NULL || ngx_strcmp(type->pass, "proxy_pass") != 0) {
        return;
    }

    version = ngx_http_idempotency_setting(cf, type->module,
                                           "proxy_http_version");

    if (*version == NGX_HTTP_VERSION_10) {
        ngx_http_idempotency_warn_of_block(cf, NULL, IDEM_WARN_OLD_HTTP, "");
    }
}


/*
 * The later a module is loaded, the earlier it sees a response: what stands
 * between this one and the copy filter has changed what is recorded, and will
 * change the replay too.
 */

void
ngx_http_idempotency_check_order(ngx_conf_t *cf)
{
    ngx_uint_t      i;
    ngx_module_t  **module;

    module = cf->cycle->modules;

    for (i = 0; module[i] != &ngx_http_idempotency_module; i++) {
        /* void */
    }

    for (i++; module[i]; i++) {

        if (ngx_strcmp(module[i]->name, "ngx_http_copy_filter_module") == 0) {
            return;
        }

        ngx_http_idempotency_warn_of_block(cf, NULL, IDEM_WARN_MODULE_ORDER,
                                           "%s", module[i]->name);
    }
}
