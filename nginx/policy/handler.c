
/*
 * "idempotency_policy": what the draft wants servers to publish, made from the
 * configuration that is in force.
 */


#include "policy.h"


static ngx_int_t ngx_http_idempotency_policy_escape(ngx_conf_t *cf,
    ngx_str_t *name, ngx_str_t *url);
static ngx_int_t ngx_http_idempotency_policy_handler(ngx_http_request_t *r);


static ngx_str_t  ngx_http_idempotency_policy_html_type =
    ngx_string("text/html");
static ngx_str_t  ngx_http_idempotency_policy_json_type =
    ngx_string("application/json");


char *
ngx_http_idempotency_set_policy(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t                         *value;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_policy_t     *policy, **policies;
    ngx_http_idempotency_main_conf_t  *mcf;

    if (lcf->policy) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (value[1].len == 0 || value[1].data[0] != '/') {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be a path prefix that begins with \"/\"");
    }

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler) {
        return "must have a location of its own";
    }

#if (NGX_PCRE)
    if (clcf->regex) {
        return "must have a prefix or exact location, not a regular "
               "expression, because errors link to its URL";
    }
#endif

    if (clcf->named || clcf->name.len == 0 || clcf->name.data[0] != '/') {
        return "must have a location that clients can ask for, such as "
               "\"location = /idempotency\"";
    }

    policy = ngx_palloc(cf->pool, sizeof(ngx_http_idempotency_policy_t));
    if (policy == NULL) {
        return NGX_CONF_ERROR;
    }

    policy->server = ngx_http_conf_get_module_srv_conf(cf,
                                                       ngx_http_core_module);
    policy->prefix = value[1];

    if (ngx_http_idempotency_policy_escape(cf, &clcf->name, &policy->url)
        != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    policies = ngx_array_push(&mcf->policies);
    if (policies == NULL) {
        return NGX_CONF_ERROR;
    }

    *policies = policy;
    lcf->policy = policy;

    clcf->handler = ngx_http_idempotency_policy_handler;

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_check_policy(ngx_conf_t *cf)
{
    return ngx_http_idempotency_check_alone(cf, "idempotency_policy",
                                           ngx_http_idempotency_policy_handler);
}


/* It stands between "<" and ">" in a Link field. */

static ngx_int_t
ngx_http_idempotency_policy_escape(ngx_conf_t *cf, ngx_str_t *name,
    ngx_str_t *url)
{
    uintptr_t  n;

    n = ngx_escape_uri(NULL, name->data, name->len, NGX_ESCAPE_URI);

    url->len = name->len + 2 * n;
    url->data = ngx_pnalloc(cf->pool, url->len);
    if (url->data == NULL) {
        return NGX_ERROR;
    }

    (void) ngx_escape_uri(url->data, name->data, name->len, NGX_ESCAPE_URI);

    return NGX_OK;
}


/* A policy that speaks of nothing is likely a mistake. */

void
ngx_http_idempotency_check_policies(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                       i;
    ngx_http_idempotency_policy_t  **policy;

    policy = mcf->policies.elts;

    for (i = 0; i < mcf->policies.nelts; i++) {

        if (ngx_http_idempotency_policy_location(NULL, policy[i]->server,
                                                 &policy[i]->prefix)
            == NULL)
        {
            ngx_http_idempotency_warn_of_block(cf, NULL,
                                               IDEM_WARN_POLICY_EMPTY, "%V",
                                               &policy[i]->prefix);
        }
    }
}


static ngx_int_t
ngx_http_idempotency_policy_handler(ngx_http_request_t *r)
{
    ngx_int_t                         rc;
    ngx_str_t                         docs_url;
    ngx_uint_t                        json;
    ngx_http_idempotency_text_t       text;
    ngx_http_idempotency_loc_conf_t  *lcf, *conf;

    rc = ngx_http_idempotency_only_get(r);
    if (rc != NGX_OK) {
        return rc;
    }

    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    conf = ngx_http_idempotency_policy_location(r, lcf->policy->server,
                                                &lcf->policy->prefix);

    json = ngx_http_idempotency_quality(r,
                                      &ngx_http_idempotency_policy_json_type)
           > ngx_http_idempotency_quality(r,
                                      &ngx_http_idempotency_policy_html_type);

    text = (ngx_http_idempotency_text_t) { .pool = r->pool };

    if (json) {
        docs_url = conf && conf->docs_url.len ? conf->docs_url
                                              : lcf->policy->url;
        ngx_http_idempotency_policy_json(&text, lcf->policy, conf, &docs_url);

    } else {
        ngx_http_idempotency_policy_html(&text, lcf->policy, conf);
    }

    if (ngx_http_idempotency_add_field(r, "Content-Language", "en") != NGX_OK) {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    return ngx_http_idempotency_send_page(r, &text,
               json ? "application/json" : "text/html",
               "default-src 'none'; base-uri 'none'; form-action 'none'; "
               "frame-ancestors 'none'");
}
