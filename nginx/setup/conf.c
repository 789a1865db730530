
/*
 * Defaults, and how directives are inherited.
 */


#include "setup.h"


static char *ngx_http_idempotency_guard(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static char *ngx_http_idempotency_find_store(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static char *ngx_http_idempotency_merge_lists(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
static char *ngx_http_idempotency_merge_expressions(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_array_t *ngx_http_idempotency_default_methods(ngx_conf_t *cf);


void *
ngx_http_idempotency_create_main_conf(ngx_conf_t *cf)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_main_conf_t));
    if (mcf == NULL) {
        return NULL;
    }

    if (ngx_array_init(&mcf->stores, cf->pool, 2,
                       sizeof(ngx_http_idempotency_store_t *))
        != NGX_OK)
    {
        return NULL;
    }

    if (ngx_array_init(&mcf->policies, cf->pool, 2,
                       sizeof(ngx_http_idempotency_policy_t *))
        != NGX_OK)
    {
        return NULL;
    }

    if (ngx_array_init(&mcf->rows, cf->pool, 4,
                       sizeof(ngx_http_idempotency_row_t *))
        != NGX_OK)
    {
        return NULL;
    }

    return mcf;
}


void *
ngx_http_idempotency_create_loc_conf(ngx_conf_t *cf)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_loc_conf_t));
    if (conf == NULL) {
        return NULL;
    }

    /*
     * set by ngx_pcalloc():
     *
     *     conf->store_name = { 0, NULL };
     *     conf->store = NULL;
     *     conf->observe = 0;
     *     conf->row = NULL;
     *     conf->status = 0;
     *     conf->policy = NULL;
     *     conf->key_pointer = NULL;
     *     conf->key_member = { 0, NULL };
     *     conf->scope_required = 0;
     *     conf->trace_header = { 0, NULL };
     *     conf->docs_url = { 0, NULL };
     */

    conf->enable = NGX_CONF_UNSET;
    conf->key = NGX_CONF_UNSET_PTR;
    conf->key_syntax = NGX_CONF_UNSET_UINT;
    conf->key_format = NGX_CONF_UNSET_UINT;
    conf->key_min = NGX_CONF_UNSET_UINT;
    conf->key_max = NGX_CONF_UNSET_UINT;
    conf->required = NGX_CONF_UNSET;
    conf->methods = NGX_CONF_UNSET_PTR;
    conf->scope = NGX_CONF_UNSET_PTR;
    conf->verifier = NGX_CONF_UNSET_PTR;
    conf->fingerprint = NGX_CONF_UNSET_PTR;
    conf->label = NGX_CONF_UNSET_PTR;
    conf->body_rules = NGX_CONF_UNSET_PTR;
    conf->ttl = NGX_CONF_UNSET_MSEC;
    conf->lease = NGX_CONF_UNSET_MSEC;
    conf->wait = NGX_CONF_UNSET_MSEC;
    conf->retry_after = NGX_CONF_UNSET_MSEC;
    conf->conflict_status = NGX_CONF_UNSET_UINT;
    conf->retryable = NGX_CONF_UNSET_PTR;
    conf->unknown = NGX_CONF_UNSET_PTR;
    conf->correctable = NGX_CONF_UNSET_PTR;
    conf->outcome = NGX_CONF_UNSET_PTR;
    conf->in_doubt = NGX_CONF_UNSET_UINT;
    conf->store_error_pass = NGX_CONF_UNSET_UINT;
    conf->max_response = NGX_CONF_UNSET_SIZE;
    conf->clean_close = NGX_CONF_UNSET;
    conf->hide_headers = NGX_CONF_UNSET_PTR;

    return conf;
}


char *
ngx_http_idempotency_merge_loc_conf(ngx_conf_t *cf, void *parent, void *child)
{
    char                             *rv;
    ngx_http_idempotency_loc_conf_t  *prev = parent;
    ngx_http_idempotency_loc_conf_t  *conf = child;

    if (conf->enable == NGX_CONF_UNSET) {
        conf->enable = (prev->enable == NGX_CONF_UNSET) ? 0 : prev->enable;
        conf->store_name = prev->store_name;
        conf->observe = prev->observe;
        conf->file = prev->file;
        conf->line = prev->line;
    }

    ngx_conf_merge_uint_value(conf->key_syntax, prev->key_syntax,
                              IDEM_KEY_LENIENT);
    ngx_conf_merge_uint_value(conf->key_format, prev->key_format,
                              IDEM_KEY_ANY);
    ngx_conf_merge_uint_value(conf->key_min, prev->key_min, 1);
    ngx_conf_merge_uint_value(conf->key_max, prev->key_max, IDEM_KEY_MAX);

    conf->key_rules.syntax = conf->key_syntax;
    conf->key_rules.format = conf->key_format;
    conf->key_rules.min_len = conf->key_min;
    conf->key_rules.max_len = conf->key_max;

    ngx_conf_merge_value(conf->required, prev->required, 1);
    ngx_conf_merge_msec_value(conf->ttl, prev->ttl, 24 * 3600 * 1000);
    ngx_conf_merge_msec_value(conf->lease, prev->lease, 60000);
    ngx_conf_merge_msec_value(conf->wait, prev->wait, 20000);
    ngx_conf_merge_msec_value(conf->retry_after, prev->retry_after, 1000);
    ngx_conf_merge_uint_value(conf->conflict_status, prev->conflict_status,
                              409);
    if (conf->in_doubt == NGX_CONF_UNSET_UINT) {
        conf->ask = prev->ask;
        conf->ask_uri = prev->ask_uri;
        conf->ask_args = prev->ask_args;
    }

    ngx_conf_merge_uint_value(conf->in_doubt, prev->in_doubt,
                              NGX_HTTP_IDEMPOTENCY_REJECT);
    ngx_conf_merge_uint_value(conf->store_error_pass, prev->store_error_pass,
                              0);
    ngx_conf_merge_size_value(conf->max_response, prev->max_response,
                              1024 * 1024);
    ngx_conf_merge_value(conf->clean_close, prev->clean_close, 0);
    ngx_conf_merge_ptr_value(conf->label, prev->label, NULL);
    ngx_conf_merge_str_value(conf->trace_header, prev->trace_header, "");
    ngx_conf_merge_str_value(conf->docs_url, prev->docs_url, "");

    rv = ngx_http_idempotency_merge_expressions(cf, prev, conf);
    if (rv != NGX_CONF_OK) {
        return rv;
    }

    rv = ngx_http_idempotency_merge_token(cf, prev, conf);
    if (rv != NGX_CONF_OK) {
        return rv;
    }

    rv = ngx_http_idempotency_merge_lists(cf, prev, conf);
    if (rv != NGX_CONF_OK) {
        return rv;
    }

    return ngx_http_idempotency_guard(cf, conf);
}


static char *
ngx_http_idempotency_guard(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    char                      *rv;
    ngx_http_core_srv_conf_t  *cscf;

    if (conf->status) {

        /* what shows the counters is not counted */

        conf->store = NULL;
        return ngx_http_idempotency_check_status(cf);
    }

    if (conf->policy) {
        conf->store = NULL;
        return ngx_http_idempotency_check_policy(cf);
    }

    if (!conf->enable) {
        conf->store = NULL;
        return NGX_CONF_OK;
    }

    rv = ngx_http_idempotency_find_store(cf, conf);
    if (rv != NGX_CONF_OK) {
        return rv;
    }

    cscf = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);

    conf->row = ngx_http_idempotency_add_row(cf, &conf->store->name,
                                             &cscf->server_name);
    if (conf->row == NULL) {
        return NGX_CONF_ERROR;
    }

    if (ngx_http_idempotency_add_watch(cf, conf) != NGX_OK) {
        return NGX_CONF_ERROR;
    }

    return ngx_http_idempotency_check(cf, conf);
}


static char *
ngx_http_idempotency_find_store(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    u_char                             *last, names[512];
    ngx_uint_t                          i;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    store = mcf->stores.elts;
    last = names;

    for (i = 0; i < mcf->stores.nelts; i++) {

        if (ngx_http_idempotency_equal(&store[i]->name, &conf->store_name)) {
            conf->store = store[i];
            return NGX_CONF_OK;
        }

        last = ngx_slprintf(last, names + sizeof(names) - 1, "%s\"%V\"",
                            i ? ", " : "", &store[i]->name);
    }

    *last = '\0';

    ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                  "unknown store \"%V\" in \"idempotency\" directive, it must "
                  "be \"off\" or the name of an \"idempotency_store\": %s "
                  "in %s:%ui", &conf->store_name,
                  mcf->stores.nelts ? names : (u_char *) "there is none",
                  conf->file, conf->line);

    return NGX_CONF_ERROR;
}


static char *
ngx_http_idempotency_merge_expressions(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                          text;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (conf->key == NGX_CONF_UNSET_PTR) {
        conf->key = prev->key;
        conf->key_pointer = prev->key_pointer;
        conf->key_member = prev->key_member;
    }

    if (conf->key == NGX_CONF_UNSET_PTR) {

        if (mcf->key == NULL) {
            ngx_str_set(&text, "$http_idempotency_key");

            mcf->key = ngx_http_idempotency_compile_key(cf, &text);
            if (mcf->key == NULL) {
                return NGX_CONF_ERROR;
            }
        }

        conf->key = mcf->key;
    }

    if (conf->scope == NGX_CONF_UNSET_PTR) {
        conf->scope = prev->scope;
        conf->scope_required = prev->scope_required;
    }

    if (conf->scope == NGX_CONF_UNSET_PTR) {

        if (mcf->scope == NULL) {
            ngx_str_set(&text, "$http_authorization");

            mcf->scope = ngx_http_idempotency_compile_key(cf, &text);
            if (mcf->scope == NULL) {
                return NGX_CONF_ERROR;
            }
        }

        conf->scope = mcf->scope;
    }

    if (conf->fingerprint == NGX_CONF_UNSET_PTR) {
        conf->fingerprint = prev->fingerprint;
    }

    if (conf->fingerprint == NGX_CONF_UNSET_PTR) {

        if (mcf->fingerprint == NULL) {
            ngx_str_set(&text, "$request_method $request_uri");

            mcf->fingerprint = ngx_http_idempotency_compile(cf, &text);
            if (mcf->fingerprint == NULL) {
                return NGX_CONF_ERROR;
            }
        }

        conf->fingerprint = mcf->fingerprint;
    }

    if (conf->body_rules == NGX_CONF_UNSET_PTR) {
        conf->body_rules = prev->body_rules;
    }

    ngx_memzero(&conf->body, sizeof(struct idem_body_rules));

    if (conf->body_rules != NGX_CONF_UNSET_PTR) {
        conf->body = *conf->body_rules;
    }

    conf->body.keep_json = (conf->key_pointer != NULL);
    conf->body.json_max = NGX_HTTP_IDEMPOTENCY_JSON_MAX;

    return NGX_CONF_OK;
}


static char *
ngx_http_idempotency_merge_lists(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (mcf->methods == NULL) {
        mcf->methods = ngx_http_idempotency_default_methods(cf);
        if (mcf->methods == NULL) {
            return NGX_CONF_ERROR;
        }
    }

    ngx_conf_merge_ptr_value(conf->methods, prev->methods, mcf->methods);
    ngx_conf_merge_ptr_value(conf->hide_headers, prev->hide_headers, NULL);

    return ngx_http_idempotency_merge_statuses(cf, prev, conf);
}


static ngx_array_t *
ngx_http_idempotency_default_methods(ngx_conf_t *cf)
{
    ngx_str_t    *method;
    ngx_array_t  *methods;

    methods = ngx_array_create(cf->pool, 2, sizeof(ngx_str_t));
    if (methods == NULL) {
        return NULL;
    }

    method = ngx_array_push_n(methods, 2);
    if (method == NULL) {
        return NULL;
    }

    ngx_str_set(&method[0], "POST");
    ngx_str_set(&method[1], "PATCH");

    return methods;
}
