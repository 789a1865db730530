
/*
 * Finds out whether a location replaces or drops X-Request-Id or traceparent,
 * as with "proxy_set_header".  A key in doubt must show the ids that the
 * backend received.
 */


#include "setup.h"


static ngx_int_t ngx_http_idempotency_find_replacement(ngx_conf_t *cf,
    ngx_http_idempotency_upstream_t *type, char *name,
    ngx_http_complex_value_t **replacement);


ngx_int_t
ngx_http_idempotency_find_sent_ids(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_upstream_t  *type;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler == NULL) {

        /* an "if" uses the handler of its location */

        conf->sent_request_id = clcf->noname ? prev->sent_request_id : NULL;
        conf->sent_traceparent = clcf->noname ? prev->sent_traceparent : NULL;

        return NGX_OK;
    }

    if (ngx_http_idempotency_find_handlers(cf) != NGX_OK) {
        return NGX_ERROR;
    }

    type = ngx_http_idempotency_passes_by(cf);
    if (type == NULL) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_find_replacement(cf, type,
                            type->param ? "HTTP_X_REQUEST_ID" : "X-Request-Id",
                            &conf->sent_request_id)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_find_replacement(cf, type,
                              type->param ? "HTTP_TRACEPARENT" : "traceparent",
                              &conf->sent_traceparent);
}


static ngx_int_t
ngx_http_idempotency_find_replacement(ngx_conf_t *cf,
    ngx_http_idempotency_upstream_t *type, char *name,
    ngx_http_complex_value_t **replacement)
{
    ngx_str_t                         *value;
    ngx_uint_t                         i;
    ngx_flag_t                        *passes;
    ngx_array_t                       *set;
    /*
     * may also point to an ngx_http_upstream_param_t, which begins like
     * ngx_keyval_t
     */
    ngx_keyval_t                      *field;
    ngx_http_compile_complex_value_t   ccv;

    static ngx_str_t  dropped = ngx_string("");

    passes = type->pass_headers
             ? ngx_http_idempotency_setting(cf, type->module,
                                            type->pass_headers)
             : NULL;

    value = (passes && !*passes) ? &dropped : NULL;

    set = *(ngx_array_t **) ngx_http_idempotency_setting(cf, type->module,
                                 type->param ? type->param : type->set_header);

    for (i = 0; set && i < set->nelts; i++) {
        field = (void *) ((u_char *) set->elts + i * set->size);

        if (ngx_strcasecmp(field->key.data, (u_char *) name) == 0) {
            value = &field->value;
        }
    }

    if (value == NULL) {
        return NGX_OK;
    }

    *replacement = ngx_palloc(cf->pool, sizeof(ngx_http_complex_value_t));
    if (*replacement == NULL) {
        return NGX_ERROR;
    }

    ngx_memzero(&ccv, sizeof(ngx_http_compile_complex_value_t));

    ccv.cf = cf;
    ccv.value = value;
    ccv.complex_value = *replacement;

    return ngx_http_compile_complex_value(&ccv);
}
