
/*
 * The directives that say who the caller is.
 */


#include "setup.h"


static ngx_uint_t ngx_http_idempotency_has_text(ngx_str_t *expression);
static ngx_uint_t ngx_http_idempotency_names_cookie(ngx_str_t *text);


char *
ngx_http_idempotency_set_scope(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->scope != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (cf->args->nelts == 3) {

        if (ngx_strcmp(value[2].data, "required") != 0) {
            return ngx_http_idempotency_invalid(cf, &value[2],
                       "it must be \"required\" after an expression, or "
                       "nothing");
        }

        lcf->scope_required = 1;
    }

    if (ngx_http_script_variables_count(&value[1]) == 0) {
        ngx_conf_log_error(NGX_LOG_WARN, cf, 0,
                           "constant value \"%V\" in \"idempotency_scope\" "
                           "directive: all callers share their keys, and who "
                           "knows another's key can get its response",
                           &value[1]);

    } else if ((lcf->scope_required || ngx_strstr(value[1].data, "required"))
               && ngx_http_idempotency_has_text(&value[1]))
    {
        ngx_conf_log_error(NGX_LOG_WARN, cf, 0,
                           "scope \"%V\" is never empty, so \"required\" "
                           "refuses nobody; write variables alone, and "
                           "\"required\" as a second word", &value[1]);
    }

    if (!ngx_http_idempotency_check_names(cf, cmd, &value[1])
        && ngx_http_idempotency_names_cookie(&value[1]))
    {
        ngx_conf_log_error(NGX_LOG_WARN, cf, 0,
                           "a cookie in \"idempotency_scope\" directive: when "
                           "the backend renews it, a retry is executed again; "
                           "take the account from \"auth_request\" "
                           "(docs/callers.md)");
    }

    lcf->scope = ngx_http_idempotency_compile_key(cf, &value[1]);

    return lcf->scope ? NGX_CONF_OK : NGX_CONF_ERROR;
}


/* Beside its variables. */

static ngx_uint_t
ngx_http_idempotency_has_text(ngx_str_t *expression)
{
    char  *p;

    p = (char *) expression->data;

    while (*p == '$') {
        p += (p[1] == '{') ? 2 : 1;

        while (ngx_http_idempotency_is_name(*p)) {
            p++;
        }

        p += (*p == '}');
    }

    return *p != '\0';
}


static ngx_uint_t
ngx_http_idempotency_names_cookie(ngx_str_t *text)
{
    char  *p;

    p = (char *) text->data;

    return strcasestr(p, "$cookie_") || strcasestr(p, "${cookie_")
           || strcasestr(p, "$http_cookie") || strcasestr(p, "${http_cookie}");
}
