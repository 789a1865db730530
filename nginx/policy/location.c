
/*
 * What guards the location that a URI leads to.
 */


#include "policy.h"


/* The location of a route of "idem serve" is named "METHODS PATTERN". */

static void **
ngx_http_idempotency_policy_route(ngx_http_core_srv_conf_t *server,
    ngx_str_t *pattern)
{
    char                              *space;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_location_t  **named;

    for (named = server->named_locations; named && *named; named++) {
        clcf = ngx_http_idempotency_location_conf(*named);
        space = ngx_strchr(clcf->name.data, ' ');

        if (space && ngx_strcmp(space + 1, pattern->data) == 0) {
            return clcf->loc_conf;
        }
    }

    return NULL;
}


/* NULL: nothing guards it.  r may be NULL: regular expressions are left out. */

ngx_http_idempotency_loc_conf_t *
ngx_http_idempotency_policy_location(ngx_http_request_t *r,
    ngx_http_core_srv_conf_t *server, ngx_str_t *uri)
{
    void                            **loc_conf;
    ngx_http_idempotency_loc_conf_t  *conf;

    loc_conf = ngx_http_idempotency_policy_route(server, uri);

    if (loc_conf == NULL) {
        loc_conf = ngx_http_idempotency_lookup(server, uri, r != NULL);
    }

    conf = loc_conf[ngx_http_idempotency_module.ctx_index];

    return conf->store ? conf : NULL;
}
