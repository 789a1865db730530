
/*
 * The directives for bearer tokens.
 */


#include "token.h"


static char *ngx_http_idempotency_token_option(ngx_conf_t *cf,
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *value);
static char *ngx_http_idempotency_add_source(ngx_conf_t *cf,
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *value);
static ngx_http_idempotency_verifier_t *ngx_http_idempotency_add_verifier(
    ngx_conf_t *cf, ngx_http_idempotency_verifier_t *verifier);
static ngx_uint_t ngx_http_idempotency_same_verifier(
    ngx_http_idempotency_verifier_t *a, ngx_http_idempotency_verifier_t *b);
static void ngx_http_idempotency_verifier_cleanup(void *data);
static ngx_http_idempotency_token_var_t *ngx_http_idempotency_add_token_var(
    ngx_conf_t *cf, ngx_str_t *name);
static ngx_uint_t ngx_http_idempotency_scope_is_token(
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_int_t ngx_http_idempotency_check_issuer(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_uint_t ngx_http_idempotency_meets_issuer(
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_verifier_t *other);


/* After the configuration was read: it may have a variable of this name. */

ngx_int_t
ngx_http_idempotency_add_caller(ngx_conf_t *cf)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    static ngx_str_t  variable = ngx_string("idempotency_caller");
    static ngx_str_t  scope = ngx_string("$idempotency_caller");

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (!ngx_http_idempotency_is_defined(cf, &variable)) {
        if (ngx_http_idempotency_add_token_var(cf, &variable) == NULL) {
            return NGX_ERROR;
        }

    } else if (mcf->verifiers.nelts) {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                      "duplicate \"%V\" variable, \"idempotency_token\" sets "
                      "it to the verified caller: give your variable another "
                      "name",
                      &variable);
        return NGX_ERROR;
    }

    mcf->caller = ngx_http_idempotency_compile_key(cf, &scope);

    return mcf->caller ? NGX_OK : NGX_ERROR;
}


char *
ngx_http_idempotency_set_token(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t                        *value;
    ngx_uint_t                        i;
    ngx_http_idempotency_verifier_t  *verifier;

    if (lcf->verifier != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "off") == 0) {
        lcf->verifier = NULL;
        lcf->token_off = 1;
        return NGX_CONF_OK;
    }

    if (ngx_strstr(value[1].data, "://")) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be a file: download the issuer's JWK set into one "
                   "with \"idem fetch-jwks\"");
    }

    verifier = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_verifier_t));
    if (verifier == NULL) {
        return NGX_CONF_ERROR;
    }

    verifier->file = ngx_http_idempotency_add_key_file(cf, &value[1]);

    if (verifier->file == NULL
        || ngx_array_init(&verifier->options, cf->pool, 2, sizeof(ngx_str_t))
           != NGX_OK
        || ngx_array_init(&verifier->audiences, cf->pool, 1,
                          sizeof(struct idem_bytes))
           != NGX_OK
        || ngx_array_init(&verifier->sources, cf->pool, 1,
                          sizeof(ngx_http_idempotency_source_t))
           != NGX_OK
        || ngx_array_init(&verifier->claim_scopes, cf->pool, 1, sizeof(void *))
           != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    for (i = 2; i < cf->args->nelts; i++) {

        if (ngx_http_idempotency_token_option(cf, verifier, &value[i])
            != NGX_CONF_OK)
        {
            return NGX_CONF_ERROR;
        }
    }

    lcf->verifier = ngx_http_idempotency_add_verifier(cf, verifier);

    return lcf->verifier ? NGX_CONF_OK : NGX_CONF_ERROR;
}


static char *
ngx_http_idempotency_token_option(ngx_conf_t *cf,
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *value)
{
    ngx_str_t           text, *option;
    ngx_uint_t          is_issuer;
    struct idem_bytes  *audience;

    option = ngx_array_push(&verifier->options);
    if (option == NULL) {
        return NGX_CONF_ERROR;
    }

    *option = *value;

    if (ngx_http_idempotency_after(value, "header=", &text)
        || ngx_http_idempotency_after(value, "cookie=", &text))
    {
        return ngx_http_idempotency_add_source(cf, verifier, value);
    }

    is_issuer = ngx_http_idempotency_after(value, "issuer=", &text);

    if (!is_issuer && !ngx_http_idempotency_after(value, "audience=", &text)) {
        return ngx_http_idempotency_invalid(cf, value,
                   "it must be \"issuer=TEXT\" or \"audience=TEXT\", "
                   "\"header=NAME\" or \"cookie=NAME\"");
    }

    /* nginx keeps quotes inside a word, and no token would ever match them */

    if (text.len == 0 || ngx_strchr("\"'$", text.data[0])) {
        return ngx_http_idempotency_invalid(cf, value,
                   "it needs a text after \"=\", without quotes or a variable");
    }

    if (is_issuer && verifier->issuer.len) {
        return ngx_http_idempotency_invalid(cf, value,
                   "\"issuer=\" may be given only once");
    }

    if (is_issuer) {
        verifier->issuer = text;
        return NGX_CONF_OK;
    }

    audience = ngx_array_push(&verifier->audiences);
    if (audience == NULL) {
        return NGX_CONF_ERROR;
    }

    *audience = ngx_http_idempotency_bytes(&text);

    return NGX_CONF_OK;
}


static char *
ngx_http_idempotency_add_source(ngx_conf_t *cf,
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *value)
{
    u_char                         *p;
    ngx_str_t                       name;
    ngx_http_idempotency_source_t  *source;

    source = ngx_array_push(&verifier->sources);
    if (source == NULL) {
        return NGX_CONF_ERROR;
    }

    source->cookie = ngx_http_idempotency_after(value, "cookie=", &name);

    if (!source->cookie) {
        (void) ngx_http_idempotency_after(value, "header=", &name);
    }

    source->name.len = name.len;
    source->name.data = ngx_pstrdup(cf->pool, &name);
    if (source->name.data == NULL) {
        return NGX_CONF_ERROR;
    }

    for (p = source->name.data; p < source->name.data + name.len; p++) {

        if (!ngx_http_idempotency_is_name(*p) && *p != '-'
            && !(source->cookie && ngx_strchr("!#%&*+.:^`|~", *p)))
        {
            break;
        }

        if (!source->cookie) {
            *p = (*p == '-') ? '_' : ngx_tolower(*p);
        }
    }

    if (name.len == 0 || p < source->name.data + name.len) {
        return ngx_http_idempotency_invalid(cf, value,
                   "it needs one name after \"=\", without quotes or a "
                   "variable");
    }

    return NGX_CONF_OK;
}


/* Returns an equal one if there is any: they share a cache. */

static ngx_http_idempotency_verifier_t *
ngx_http_idempotency_add_verifier(ngx_conf_t *cf,
    ngx_http_idempotency_verifier_t *verifier)
{
    ngx_uint_t                          i;
    ngx_pool_cleanup_t                 *cln;
    ngx_http_idempotency_verifier_t   **v;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    v = mcf->verifiers.elts;

    for (i = 0; i < mcf->verifiers.nelts; i++) {
        if (ngx_http_idempotency_same_verifier(v[i], verifier)) {
            return v[i];
        }
    }

    v = ngx_array_push(&mcf->verifiers);
    cln = ngx_pool_cleanup_add(cf->pool, 0);

    if (v == NULL || cln == NULL) {
        return NULL;
    }

    *v = verifier;

    ngx_http_idempotency_cache_init(&verifier->cache);

    cln->handler = ngx_http_idempotency_verifier_cleanup;
    cln->data = verifier;

    return verifier;
}


static ngx_uint_t
ngx_http_idempotency_same_verifier(ngx_http_idempotency_verifier_t *a,
    ngx_http_idempotency_verifier_t *b)
{
    ngx_str_t   *of_a, *of_b;
    ngx_uint_t   i;

    if (a->file != b->file || a->options.nelts != b->options.nelts) {
        return 0;
    }

    of_a = a->options.elts;
    of_b = b->options.elts;

    for (i = 0; i < a->options.nelts; i++) {
        if (!ngx_http_idempotency_equal(&of_a[i], &of_b[i])) {
            return 0;
        }
    }

    return 1;
}


static void
ngx_http_idempotency_verifier_cleanup(void *data)
{
    ngx_http_idempotency_verifier_t  *verifier = data;

    ngx_http_idempotency_cache_trim(&verifier->cache, 0);
}


/* Variables are global in nginx, so the same line may stand in many places. */

char *
ngx_http_idempotency_set_token_claim(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_int_t                          index;
    ngx_str_t                         *value, name;
    ngx_uint_t                         i, optional;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    value = cf->args->elts;

    if (!ngx_http_idempotency_after(&value[1], "$", &name) || name.len == 0) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be a variable, such as \"$account\"");
    }

    optional = (cf->args->nelts == 4);

    if (optional && ngx_strcmp(value[3].data, "optional") != 0) {
        return ngx_http_idempotency_invalid(cf, &value[3],
                                            "it must be \"optional\"");
    }

    index = ngx_http_get_variable_index(cf, &name);
    if (index == NGX_ERROR) {
        return NGX_CONF_ERROR;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (var[i].index == index && var[i].pointer
            && var[i].optional == optional
            && ngx_http_idempotency_equal(&var[i].path, &value[2]))
        {
            return NGX_CONF_OK;
        }
    }

    var = ngx_http_idempotency_add_token_var(cf, &name);
    if (var == NULL) {
        return NGX_CONF_ERROR;
    }

    var->path = value[2];
    var->optional = optional;
    var->issuer = (ngx_strcmp(value[2].data, "/iss") == 0);
    var->pointer = ngx_http_idempotency_pointer(cf, &value[2]);

    return var->pointer ? NGX_CONF_OK : NGX_CONF_ERROR;
}


static ngx_http_idempotency_token_var_t *
ngx_http_idempotency_add_token_var(ngx_conf_t *cf, ngx_str_t *name)
{
    ngx_http_variable_t               *v;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    v = ngx_http_add_variable(cf, name, NGX_HTTP_VAR_NOCACHEABLE);
    if (v == NULL) {
        return NULL;
    }

    if (v->flags & NGX_HTTP_VAR_CHANGEABLE) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "duplicate \"%V\" variable, each claim needs its "
                           "own variable", name);
        return NULL;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    v->get_handler = ngx_http_idempotency_token_variable;
    v->data = mcf->token_vars.nelts;

    var = ngx_array_push(&mcf->token_vars);
    if (var == NULL) {
        return NULL;
    }

    ngx_memzero(var, sizeof(ngx_http_idempotency_token_var_t));

    var->index = ngx_http_get_variable_index(cf, name);

    return (var->index == NGX_ERROR) ? NULL : var;
}


/* After the scope was merged. */

char *
ngx_http_idempotency_merge_token(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                         i;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    ngx_conf_merge_ptr_value(conf->verifier, prev->verifier, NULL);

    /* "if" and "limit_except" are part of their location */
    conf->token_off |= clcf->noname && prev->token_off;

    if (conf->scope == mcf->scope || conf->scope == mcf->caller
        || conf->scope == mcf->user)
    {
        /* no "idempotency_scope" applies here */

        conf->scope = conf->verifier ? mcf->caller
                      : (conf->whoami && mcf->user) ? mcf->user : mcf->scope;
    }

    if (conf->verifier && conf->enable && clcf->name.len && !clcf->noname) {

        if (ngx_http_idempotency_scope_is_token(conf)) {
            ngx_http_idempotency_warn_of_block(cf, conf,
                                               IDEM_WARN_SCOPE_IS_TOKEN, "");
        }

        if (ngx_http_idempotency_check_issuer(cf, conf) != NGX_OK) {
            return NGX_CONF_ERROR;
        }
    }

    if (conf->verifier || conf->status || conf->policy) {
        return NGX_CONF_OK;
    }

    var = mcf->token_vars.elts;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (ngx_http_idempotency_uses(conf->scope, var[i].index)) {
            conf->lacks_token = 1;
        }
    }

    /* without a handler, only a request shows whether this level guards */

    if (conf->lacks_token && conf->enable && clcf->handler) {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                      "the scope of guarded location \"%V\" is taken from "
                      "a token, so it needs \"idempotency_token\"",
                      &clcf->name);
        return NGX_CONF_ERROR;
    }

    return NGX_CONF_OK;
}


/* A cookie in a scope has a warning of its own. */

static ngx_uint_t
ngx_http_idempotency_scope_is_token(ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                      i;
    ngx_http_idempotency_source_t  *source;

    static ngx_str_t  authorization = ngx_string("authorization");

    source = conf->verifier->sources.elts;

    for (i = 0; i < conf->verifier->sources.nelts; i++) {

        if (!source[i].cookie
            && ngx_http_idempotency_is_among(&source[i].name,
                                             &conf->scope->headers))
        {
            return 1;
        }
    }

    return i == 0
           && ngx_http_idempotency_is_among(&authorization,
                                            &conf->scope->headers);
}


/* A claim is unique only within its issuer: RFC 7519, section 4.1.2. */

static ngx_int_t
ngx_http_idempotency_check_issuer(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    char                               *cause;
    ngx_uint_t                          i, claims;
    ngx_http_idempotency_loc_conf_t   **noted;
    ngx_http_idempotency_verifier_t   **other;
    ngx_http_idempotency_main_conf_t   *mcf;
    ngx_http_idempotency_token_var_t   *var;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;
    claims = 0;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (!ngx_http_idempotency_uses(conf->scope, var[i].index)) {
            continue;
        }

        if (var[i].pointer == NULL || var[i].issuer) {
            return NGX_OK;
        }

        claims++;
    }

    if (claims == 0) {
        return NGX_OK;
    }

    cause = conf->verifier->issuer.len
            ? NULL : "\"idempotency_token\" has no \"issuer=\"";

    /* another variable, such as $host, may tell the locations apart */

    if (claims == ngx_http_script_variables_count(&conf->scope->value->value)) {
        other = mcf->verifiers.elts;

        for (i = 0; cause == NULL && i < mcf->verifiers.nelts; i++) {
            if (ngx_http_idempotency_meets_issuer(conf, other[i])) {
                cause = "another location uses the same store and scope with "
                        "another \"issuer=\"";
            }
        }

        noted = ngx_array_push(&conf->verifier->claim_scopes);
        if (noted == NULL) {
            return NGX_ERROR;
        }

        *noted = conf;
    }

    if (cause) {
        ngx_http_idempotency_warn_of_block(cf, conf, IDEM_WARN_ISSUER_IGNORED,
                                           "\n%s", cause);
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_meets_issuer(ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_verifier_t *other)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_loc_conf_t  **each;

    if (ngx_http_idempotency_equal(&conf->verifier->issuer, &other->issuer)) {
        return 0;
    }

    each = other->claim_scopes.elts;

    for (i = 0; i < other->claim_scopes.nelts; i++) {

        if (ngx_http_idempotency_equal(&each[i]->store_name, &conf->store_name)
            && ngx_http_idempotency_equal(&each[i]->scope->value->value,
                                          &conf->scope->value->value))
        {
            return 1;
        }
    }

    return 0;
}
