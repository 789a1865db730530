
/*
 * Lets the module evaluate an expression without side effects on the request.
 * Otherwise a "map" would cache its value, and overwrite the $1 that a location
 * still needs.
 */


#include "base.h"


/* Gives the request a copy of its variables.  On error, nothing has changed. */

ngx_int_t
ngx_http_idempotency_scratch_begin(ngx_http_request_t *r,
    ngx_http_idempotency_scratch_t *scratch)
{
    size_t                      size;
    ngx_http_variable_value_t  *copy;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    size = cmcf->variables.nelts * sizeof(ngx_http_variable_value_t);

    copy = ngx_palloc(r->pool, size);
    if (copy == NULL) {
        return NGX_ERROR;
    }

    ngx_memcpy(copy, r->variables, size);

    scratch->variables = r->variables;
    r->variables = copy;

#if (NGX_PCRE)
    scratch->captures = r->captures;
    scratch->captures_data = r->captures_data;
    scratch->ncaptures = r->ncaptures;
    scratch->realloc_captures = r->realloc_captures;

    r->realloc_captures = 1;
#endif

    return NGX_OK;
}


void
ngx_http_idempotency_scratch_end(ngx_http_request_t *r,
    ngx_http_idempotency_scratch_t *scratch)
{
    r->variables = scratch->variables;

#if (NGX_PCRE)
    r->captures = scratch->captures;
    r->captures_data = scratch->captures_data;
    r->ncaptures = scratch->ncaptures;
    r->realloc_captures = scratch->realloc_captures;
#endif
}
