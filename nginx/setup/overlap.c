
/*
 * Notes what the values of each scope look like, for scope/apart.c, and warns
 * of locations whose callers cannot be told apart by that.
 */


#include "setup.h"


static ngx_int_t ngx_http_idempotency_note_scope(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_idempotency_key_t *scope,
    ngx_uint_t origin, ngx_uint_t verified);
static ngx_int_t ngx_http_idempotency_make_pattern(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *expression,
    ngx_str_t *pattern);
static u_char *ngx_http_idempotency_put_issuer(u_char *p,
    ngx_http_idempotency_verifier_t *verifier);
static void ngx_http_idempotency_check_overlap(ngx_conf_t *cf,
    ngx_http_idempotency_pattern_t *a, ngx_http_idempotency_pattern_t *b);


char *
ngx_http_idempotency_note_scopes(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t  mapped;

    /* a location without a guard may still give an earlier one its scope */

    if (conf->store == NULL && conf->scope_owner != conf) {
        return NGX_CONF_OK;
    }

    mapped = (conf->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN
              && conf->verifier);

    if (ngx_http_idempotency_note_scope(cf, conf, conf->scope,
                                        conf->scope_origin, mapped)
        != NGX_OK
        || (conf->former_scope
            && ngx_http_idempotency_note_scope(cf, conf, conf->former_scope,
                                               conf->former_origin, 0)
               != NGX_OK))
    {
        return NGX_CONF_ERROR;
    }

    return NGX_CONF_OK;
}


static ngx_int_t
ngx_http_idempotency_note_scope(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_idempotency_key_t *scope,
    ngx_uint_t origin, ngx_uint_t verified)
{
    ngx_uint_t                         i, list;
    ngx_array_t                       *patterns;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_pattern_t     new, *pattern;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    verified |= scope->verified || origin == NGX_HTTP_IDEMPOTENCY_FROM_TOKEN;

    if (ngx_http_idempotency_make_pattern(cf, conf, &scope->text, &new.text)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    new.store = conf->store;
    new.location = clcf->name;
    new.caller = ngx_http_idempotency_uses(scope,
                                           mcf->caller->value->flushes[0]);
    new.origin = verified ? NGX_HTTP_IDEMPOTENCY_FROM_TOKEN : origin;
    new.open = new.text.len && new.text.data[0] == '\0'
               && memchr(new.text.data, '#', new.text.len) == NULL;

    if (!verified && (conf->store == NULL || clcf->name.len == 0)) {
        return NGX_OK;
    }

    patterns = &mcf->scopes[verified ? NGX_HTTP_IDEMPOTENCY_VERIFIED
                                     : NGX_HTTP_IDEMPOTENCY_OTHERS];
    pattern = patterns->elts;

    for (i = 0; i < patterns->nelts; i++) {

        if (pattern[i].store == new.store && pattern[i].origin == new.origin
            && ngx_http_idempotency_equal(&pattern[i].text, &new.text))
        {
            return NGX_OK;
        }
    }

    for (list = 0; list < 2; list++) {
        pattern = mcf->scopes[list].elts;

        for (i = 0; i < mcf->scopes[list].nelts; i++) {
            ngx_http_idempotency_check_overlap(cf, &pattern[i], &new);
            ngx_http_idempotency_check_overlap(cf, &new, &pattern[i]);
        }
    }

    if (patterns->elts == NULL
        && ngx_array_init(patterns, cf->pool, 2, sizeof(new)) != NGX_OK)
    {
        return NGX_ERROR;
    }

    pattern = ngx_array_push(patterns);
    if (pattern == NULL) {
        return NGX_ERROR;
    }

    *pattern = new;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_make_pattern(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *expression,
    ngx_str_t *pattern)
{
    size_t      issuer;
    u_char     *from, *to;
    ngx_str_t   name;

    issuer = conf->verifier ? 3 * conf->verifier->issuer.len : 0;

    to = ngx_pnalloc(cf->pool,
                     expression->len
                     + issuer * ngx_http_script_variables_count(expression));
    if (to == NULL) {
        return NGX_ERROR;
    }

    pattern->data = to;

    for (from = expression->data; *from; /* void */) {

        if (*from != '$') {
            *to++ = *from++;
            continue;
        }

        from = ngx_http_idempotency_skip_variable(from, &name);

        if (ngx_http_idempotency_key_is(name, "idempotency_caller")) {
            to = ngx_http_idempotency_put_issuer(to, conf->verifier);
            *to++ = '#';
        }

        *to++ = '\0';
    }

    pattern->len = to - pattern->data;

    return NGX_OK;
}


/* As in $idempotency_caller. */

static u_char *
ngx_http_idempotency_put_issuer(u_char *p,
    ngx_http_idempotency_verifier_t *verifier)
{
    u_char  ch;
    size_t  i;

    if (verifier == NULL || verifier->issuer.len == 0) {
        *p++ = '\0';
        return p;
    }

    for (i = 0; i < verifier->issuer.len; i++) {
        ch = verifier->issuer.data[i];
        p = ngx_sprintf(p, (ch == '#' || ch == '%') ? "%%%02Xd" : "%c", ch);
    }

    return p;
}


/* Do ordinary scopes of b look like those of a? */

static void
ngx_http_idempotency_check_overlap(ngx_conf_t *cf,
    ngx_http_idempotency_pattern_t *a, ngx_http_idempotency_pattern_t *b)
{
    if (b->origin >= NGX_HTTP_IDEMPOTENCY_FROM_AUTH
        || !ngx_http_idempotency_same_store(a->store, b->store)
        || !(a->open ? b->open
                     : ngx_http_idempotency_matches(&a->text, &b->text)))
    {
        return;
    }

    if (a->origin == NGX_HTTP_IDEMPOTENCY_FROM_TOKEN) {
        ngx_log_error(NGX_LOG_WARN, cf->log, 0,
                      "unverified scopes of location \"%V\" may equal verified "
                      "ones of location \"%V\", and then get other ids than "
                      "without that location; use two stores, or add "
                      "\"verified\" to a scope that clients cannot choose "
                      "(docs/callers.md)", &b->location, &a->location);

    } else if (a->origin == NGX_HTTP_IDEMPOTENCY_FROM_AUTH
               && b->origin == NGX_HTTP_IDEMPOTENCY_FROM_CLIENT)
    {
        ngx_log_error(NGX_LOG_WARN, cf->log, 0,
                      "a client of location \"%V\" can send an account of "
                      "location \"%V\" as its scope; add \"verified\" to the "
                      "account's \"idempotency_scope\", or use two stores",
                      &b->location, &a->location);
    }
}
