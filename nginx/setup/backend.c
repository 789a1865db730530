
/*
 * Finds the upstream to which a guarded location passes its requests.
 * Connection reuse and the location's health probe need that upstream.  This
 * code runs after the other modules have merged the location's configuration.
 */


#include "setup.h"


void
ngx_http_idempotency_note_backend(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_msec_t                        timeout;
    ngx_module_t                     *module;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_upstream_conf_t         *ucf;
    ngx_http_upstream_srv_conf_t     *upstream;
    ngx_http_idempotency_upstream_t  *type;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->name.len == 0) {
        return;  /* a server block; its locations are handled later */
    }

    upstream = NULL;
    timeout = 0;

    for (type = ngx_http_idempotency_upstreams; type->module; type++) {
        module = ngx_http_idempotency_find_module(cf, type->module);

        if (module == NULL) {
            continue;
        }

        ucf = ngx_http_conf_get_module_loc_conf(cf, (*module));

        if (ucf->upstream) {
            upstream = ucf->upstream;
            timeout = ucf->read_timeout;
            break;
        }

        timeout = ngx_max(timeout, ucf->read_timeout);
    }

    /*
     * pass NULL for "any upstream": with a variable, "try_files" or
     * "error_page", the upstream is not known
     */

    ngx_http_idempotency_guard_upstream(cf,
                                        clcf->error_pages ? NULL : upstream);

    if (conf->prober && conf->prober->state.patience_ms < timeout) {
        conf->prober->state.patience_ms = timeout;
    }
}
