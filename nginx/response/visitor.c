
/*
 * Adds the cookie of src/http/visitor.h to the unguarded responses of a server
 * that stops double submits.
 */


#include "response.h"
#include "../../src/http/visitor.h"


static ngx_uint_t ngx_http_idempotency_is_visitor(ngx_http_request_t *r,
    ngx_array_t *routes);
static ngx_uint_t ngx_http_idempotency_has_configured_caller(
    ngx_http_request_t *r, ngx_http_idempotency_loc_conf_t *conf);


#define ngx_http_idempotency_server_conf(cscf)                                \
    ((ngx_http_idempotency_loc_conf_t *)                                      \
     (cscf)->ctx->loc_conf[ngx_http_idempotency_module.ctx_index])


/*
 * Adds a guarded location to its server's form_routes, if the location uses the
 * visitor cookie against double submits.
 */

ngx_int_t
ngx_http_idempotency_add_form_route(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_core_srv_conf_t          *cscf;
    ngx_http_idempotency_loc_conf_t   *server, **route;

    if (!conf->settings.stops_double_submits
        || !conf->settings.sets_visitor_cookie)
    {
        return NGX_OK;
    }

    cscf = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);
    server = ngx_http_idempotency_server_conf(cscf);

    if (server->form_routes == NULL) {
        server->form_routes = ngx_array_create(cf->pool, 2, sizeof(conf));
    }

    route = server->form_routes ? ngx_array_push(server->form_routes) : NULL;
    if (route == NULL) {
        return NGX_ERROR;
    }

    *route = conf;

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_set_visitor_cookie(ngx_http_request_t *r)
{
    int                               status;
    char                             *copy, cookie[IDEM_VISITOR_COOKIE_SIZE];
    char                             *line;
    ngx_array_t                      *routes;
    struct idem_http_visit            visit;
    ngx_http_core_srv_conf_t         *cscf;
    ngx_http_idempotency_loc_conf_t  *conf;

    cscf = ngx_http_get_module_srv_conf(r, ngx_http_core_module);
    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);
    routes = ngx_http_idempotency_server_conf(cscf)->form_routes;

    if (routes == NULL || !conf->settings.sets_visitor_cookie) {
        return NGX_OK;
    }

    visit = (struct idem_http_visit) {
        .request = ngx_http_idempotency_list_fields(r->pool,
                                                    &r->headers_in.headers),
        .response = ngx_http_idempotency_list_fields(r->pool,
                                                     &r->headers_out.headers),
        .target = ngx_http_idempotency_bytes(&r->unparsed_uri),
        .status = r->headers_out.status
    };

    if (visit.request.all == NULL || visit.response.all == NULL) {
        return NGX_ERROR;
    }

#if (NGX_SSL || NGX_COMPAT)
    visit.has_tls = (r->connection->ssl != NULL);
#endif

    status = idem_http_make_visitor_cookie(&visit, cookie);

    if (status != IDEM_OK) {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: the visitor gets no cookie: %s",
                      idem_strerror(status));
        return NGX_OK;
    }

    if (cookie[0] == '\0' || !ngx_http_idempotency_is_visitor(r, routes)) {
        return NGX_OK;
    }

    copy = ngx_pnalloc(r->pool, sizeof(cookie));
    if (copy == NULL) {
        return NGX_ERROR;
    }

    ngx_memcpy(copy, cookie, sizeof(cookie));

    while (copy) {
        line = strsep(&copy, "\n");

        if (ngx_http_idempotency_add_field(r, "Set-Cookie", line) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_is_visitor(ngx_http_request_t *r, ngx_array_t *routes)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_loc_conf_t  **route;

    route = routes->elts;

    for (i = 0; i < routes->nelts; i++) {
        if (!ngx_http_idempotency_has_configured_caller(r, route[i])) {
            return 1;
        }
    }

    return 0;
}


/*
 * Does conf's scope identify a caller in this request? Returns 0 unless the
 * scope comes from the client's input, because the request may be for another
 * route.  A logged-in caller may therefore get the visitor cookie too, but the
 * cookie does not change that caller's key ids.
 */

static ngx_uint_t
ngx_http_idempotency_has_configured_caller(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                 *index;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    if (conf->scope_origin != NGX_HTTP_IDEMPOTENCY_FROM_CLIENT
        && !conf->scope->unverified)
    {
        return 0;
    }

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    /*
     * do not evaluate a variable that is defined by "set": nginx logs a warning
     * if that "set" has not run
     */

    ngx_http_idempotency_each_variable(index, conf->scope->value) {
        if (v[*index].flags & NGX_HTTP_VAR_WEAK) {
            return 0;
        }
    }

    return ngx_http_idempotency_scope_has_caller(r, conf->scope);
}
