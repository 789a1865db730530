
/*
 * Records which logins of nginx's access control a request has passed.  The
 * configuration alone does not show that: "satisfy any" may skip
 * "auth_request", and "set" may overwrite the variables of "auth_request_set".
 */


#include "scope.h"


/* One of these exists for each location that has authenticated the request. */
typedef struct {
    ngx_uint_t   password;
    ngx_uint_t   nvars;
    ngx_uint_t  *index;       /* the variables of "auth_request_set" */
    ngx_str_t    value[];     /* their values right after the login */
} ngx_http_idempotency_login_t;


static ngx_pool_cleanup_t *ngx_http_idempotency_next_login(
    ngx_pool_cleanup_t *cln);
static void ngx_http_idempotency_login_mark(void *data);


/*
 * If the request has passed "auth_basic" or "auth_request" in this location,
 * records that login.  The data is kept in a pool cleanup, which survives
 * internal redirects.
 */

ngx_int_t
ngx_http_idempotency_note_login(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                         i, n, asked;
    ngx_pool_cleanup_t                *cln;
    ngx_http_idempotency_login_t      *login;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    /*
     * This runs after the access checks, of which "auth_request" is the last.
     * So if "auth_request" has run, it has admitted the request.
     */

    asked = conf->auth_vars
            && ngx_http_get_module_ctx(r, (*mcf->auth_request)) != NULL;

    if (!asked && !conf->password) {
        return NGX_OK;
    }

    n = asked ? conf->auth_vars->nelts : 0;

    cln = ngx_pool_cleanup_add(r->pool, sizeof(*login) + n * sizeof(ngx_str_t));
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_login_mark;

    login = cln->data;
    login->password = conf->password;
    login->nvars = n;
    login->index = asked ? conf->auth_vars->elts : NULL;

    for (i = 0; i < n; i++) {
        login->value[i].len = r->variables[login->index[i]].len;
        login->value[i].data = r->variables[login->index[i]].data;
    }

    return NGX_OK;
}


ngx_uint_t
ngx_http_idempotency_has_login(ngx_http_request_t *r)
{
    return ngx_http_idempotency_next_login(r->pool->cleanup) != NULL;
}


/* Is the variable's current value, which is not empty, from a login? */

ngx_uint_t
ngx_http_idempotency_is_from_login(ngx_http_request_t *r,
    ngx_http_variable_t *v)
{
    ngx_str_t                      value;
    ngx_uint_t                     i;
    ngx_pool_cleanup_t            *cln;
    ngx_http_idempotency_login_t  *login;

    value.len = r->variables[v->index].len;
    value.data = r->variables[v->index].data;

    for (cln = ngx_http_idempotency_next_login(r->pool->cleanup);
         cln;
         cln = ngx_http_idempotency_next_login(cln->next))
    {
        login = cln->data;

        if (login->password
            && ngx_http_idempotency_key_is(v->name, "remote_user"))
        {
            return 1;
        }

        for (i = 0; i < login->nvars; i++) {
            if (login->index[i] == v->index
                && ngx_http_idempotency_equal(&login->value[i], &value))
            {
                return 1;
            }
        }
    }

    return 0;
}


static ngx_pool_cleanup_t *
ngx_http_idempotency_next_login(ngx_pool_cleanup_t *cln)
{
    while (cln && cln->handler != ngx_http_idempotency_login_mark) {
        cln = cln->next;
    }

    return cln;
}


/*
 * The address of this handler identifies the cleanup.  The function must not be
 * empty, or a linker could merge it with another empty handler.
 */

static void
ngx_http_idempotency_login_mark(void *data)
{
    ngx_http_idempotency_login_t  *login = data;

    login->nvars = 0;
}


/*
 * Tells whether the expression uses $idempotency_user although
 * "idempotency_whoami" has named no user.
 */

ngx_uint_t
ngx_http_idempotency_lacks_user(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(ctx->request,
                                        ngx_http_idempotency_module);

    return ctx->user.len == 0
           && ngx_http_idempotency_uses(expression, mcf->user_index);
}
