
/*
 * What guards the location that a URI leads to.
 */


#include "policy.h"


/* NULL: nothing guards it.  r may be NULL: regular expressions are left out. */

ngx_http_idempotency_loc_conf_t *
ngx_http_idempotency_policy_location(ngx_http_request_t *r,
    ngx_http_core_srv_conf_t *server, ngx_str_t *uri)
{
    void                            **loc_conf;
    ngx_http_idempotency_loc_conf_t  *conf;

    loc_conf = ngx_http_idempotency_lookup(server, uri, r != NULL);
    conf = loc_conf[ngx_http_idempotency_module.ctx_index];

    return conf->store ? conf : NULL;
}
