
/*
 * Warns of an "error_page" that passes an executed request to a second backend.
 * This file predicts what request/try.c will allow.  Some redirects, such as
 * those through "rewrite" or "if", cannot be predicted, so request/try.c logs
 * those at run time.
 */


#include "setup.h"


typedef struct {
    ngx_conf_t                       *cf;
    ngx_http_core_srv_conf_t         *server;
    ngx_http_idempotency_loc_conf_t  *conf;       /* of the guarded location */
    /* what has been sent to backends, as of the first backend's answer */
    ngx_http_idempotency_tries_t      tries;
    /* "error_page" has changed the method to GET */
    ngx_uint_t                        made_get;
    /* how many more internal redirects nginx allows */
    ngx_uint_t                        redirects;
} ngx_http_idempotency_resend_t;


static ngx_http_upstream_conf_t *ngx_http_idempotency_upstream_conf(
    ngx_conf_t *cf);
static ngx_int_t ngx_http_idempotency_check_pages(ngx_conf_t *cf);
static ngx_uint_t ngx_http_idempotency_find_backend(ngx_conf_t *cf);
static ngx_uint_t ngx_http_idempotency_page_resends(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_err_page_t *page);
static ngx_str_t ngx_http_idempotency_known_part(ngx_str_t *target);
static ngx_uint_t ngx_http_idempotency_target_resends(
    ngx_http_idempotency_resend_t *resend, ngx_str_t *target);
static ngx_uint_t ngx_http_idempotency_location_resends(
    ngx_http_idempotency_resend_t *resend, void **loc_conf);
static ngx_uint_t ngx_http_idempotency_passes_get(ngx_conf_t *cf,
    ngx_uint_t is_get);
static void ngx_http_idempotency_warn_of_resends(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_array_t *pages);
static void ngx_http_idempotency_check_refusals(ngx_conf_t *cf);
static ngx_uint_t ngx_http_idempotency_may_pass(ngx_int_t status);
static ngx_uint_t ngx_http_idempotency_only_serves_page(
    ngx_conf_t *cf, ngx_str_t *name);
static void **ngx_http_idempotency_find_named(ngx_conf_t *cf, ngx_str_t *name);


/*
 * Remembers a guarded location for check_resends().  The check must wait,
 * because the targets of its "error_page" may not have been merged yet.
 */

ngx_int_t
ngx_http_idempotency_note_intercepts(ngx_conf_t *cf)
{
    ngx_http_conf_ctx_t               *ctx;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (mcf->intercepting == NULL) {
        mcf->intercepting = ngx_array_create(cf->pool, 4, sizeof(*ctx));
    }

    ctx = mcf->intercepting ? ngx_array_push(mcf->intercepting) : NULL;
    if (ctx == NULL) {
        return NGX_ERROR;
    }

    *ctx = *(ngx_http_conf_ctx_t *) cf->ctx;

    return NGX_OK;
}


/* Returns NULL if the location has no "proxy_pass" or similar directive. */

static ngx_http_upstream_conf_t *
ngx_http_idempotency_upstream_conf(ngx_conf_t *cf)
{
    ngx_http_idempotency_upstream_t  *type;

    type = ngx_http_idempotency_passes_by(cf);

    /* each upstream module's configuration begins with this structure */

    return type ? ngx_http_idempotency_setting(cf, type->module, type->pass)
                : NULL;
}


ngx_int_t
ngx_http_idempotency_check_resends(ngx_conf_t *cf)
{
    ngx_uint_t                         i;
    ngx_conf_t                         here;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    here = *cf;

    for (i = 0; mcf->intercepting && i < mcf->intercepting->nelts; i++) {
        here.ctx = (ngx_http_conf_ctx_t *) mcf->intercepting->elts + i;

        ngx_http_idempotency_check_refusals(&here);

        if (ngx_http_idempotency_check_pages(&here) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_check_pages(ngx_conf_t *cf)
{
    ngx_uint_t                        i, first;
    ngx_array_t                       found;
    ngx_http_err_page_t              *page, *copy;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_idempotency_module);

    if (!ngx_http_idempotency_find_backend(cf)) {
        return NGX_OK;
    }

    if (ngx_array_init(&found, cf->temp_pool, 1, sizeof(*page)) != NGX_OK) {
        return NGX_ERROR;
    }

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    for (i = 0; clcf->error_pages && i < clcf->error_pages->nelts; i++) {
        page = clcf->error_pages->elts;

        for (first = 0; page[first].status != page[i].status; first++) {
            /* nginx takes the first page of a status */
        }

        /*
         * do not warn of 404: "error_page 404" is a usual way to route a
         * request
         */

        if (first == i && page[i].status != NGX_HTTP_NOT_FOUND
            && ngx_http_idempotency_page_resends(cf, conf, &page[i]))
        {
            copy = ngx_array_push(&found);
            if (copy == NULL) {
                return NGX_ERROR;
            }

            *copy = page[i];
        }
    }

    ngx_http_idempotency_warn_of_resends(cf, conf, &found);

    return NGX_OK;
}


/*
 * Follows "try_files" from a guarded location to the location that passes
 * requests to a backend, and points cf there.  Returns whether that location
 * intercepts errors.  Returns 0 on reaching another guarded location, which is
 * checked separately.
 */

static ngx_uint_t
ngx_http_idempotency_find_backend(ngx_conf_t *cf)
{
    void                            **named;
    ngx_str_t                        *fallback, known;
    ngx_uint_t                        n;
    ngx_http_conf_ctx_t              *ctx;
    ngx_http_core_srv_conf_t         *cscf;
    ngx_http_upstream_conf_t         *ucf;
    ngx_http_idempotency_loc_conf_t  *conf;

    ctx = cf->ctx;
    cscf = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);

    for (n = 0; n < NGX_HTTP_MAX_URI_CHANGES; n++) {
        ucf = ngx_http_idempotency_upstream_conf(cf);
        fallback = ngx_http_idempotency_try_files_fallback(cf);

        if (ucf || fallback == NULL) {
            return ucf && ucf->intercept_errors;
        }

        known = ngx_http_idempotency_known_part(fallback);

        named = ngx_http_idempotency_find_named(cf, &known);

        if (named) {
            ctx->loc_conf = named;

        } else if (known.len && known.data[0] == '/') {
            ctx->loc_conf = ngx_http_idempotency_lookup(cscf, &known, 1);

        } else {
            return 0;
        }

        conf = ctx->loc_conf[ngx_http_idempotency_module.ctx_index];

        if (conf->store_name.len) {
            return 0;
        }
    }

    return 0;
}


/*
 * Would this "error_page" send an executed request to a second backend?  conf
 * belongs to the guarded location, and cf to the location with the page.
 */

static ngx_uint_t
ngx_http_idempotency_page_resends(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_err_page_t *page)
{
    ngx_http_idempotency_try_t      first = { 0 };
    ngx_http_idempotency_resend_t   resend = { 0 };
    ngx_http_idempotency_try_end_t  end = { 0 };

    struct idem_evidence  answer = {
        .sent = 1, .answered = 1, .whole = 1, .status = page->status
    };

    static ngx_str_t  get = ngx_string("GET");

    /*
     * variables have no values at configuration time, so if conf->outcome
     * contains any, the result is IDEM_JUDGED_NONE, as for an empty value
     */

    if (conf->outcome) {
        answer.configured = idem_judgement_parse(
                            ngx_http_idempotency_bytes(&conf->outcome->value));
    }

    if (idem_judge(&conf->rules.outcomes, &answer) != IDEM_JUDGED_EXECUTED) {
        return 0;
    }

    first.sends_get = ngx_http_idempotency_passes_get(cf,
                    ngx_http_idempotency_find_method(conf, &get, NULL) != NULL);

    end.rules = &conf->rules.outcomes;
    end.evidence = &answer;
    end.wants_resends = ngx_http_idempotency_wants_resends(conf,
                                       ngx_http_idempotency_upstream_conf(cf));

    (void) ngx_http_idempotency_tries_start(&resend.tries, 0, &first);
    ngx_http_idempotency_tries_end(&resend.tries, &end);

    resend.cf = cf;
    resend.server = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);
    resend.conf = conf;
    resend.made_get = (page->value.value.data[0] == '/');
    resend.redirects = NGX_HTTP_MAX_URI_CHANGES;

    return ngx_http_idempotency_target_resends(&resend, &page->value.value);
}


/* Returns the part of target before its first variable or "?". */

static ngx_str_t
ngx_http_idempotency_known_part(ngx_str_t *target)
{
    ngx_str_t  known;

    known = *target;

    /*
     * sizeof("$?") includes the NUL, so the loop also stops at a NUL;
     * "try_files" includes one in target->len
     */

    for (known.len = 0; known.len < target->len; known.len++) {
        if (memchr("$?", known.data[known.len], sizeof("$?"))) {
            break;
        }
    }

    return known;
}


static ngx_uint_t
ngx_http_idempotency_target_resends(ngx_http_idempotency_resend_t *resend,
    ngx_str_t *target)
{
    ngx_str_t                   known;
    ngx_uint_t                  open;
    ngx_http_core_loc_conf_t  **named;

    known = ngx_http_idempotency_known_part(target);

    if (known.len && known.data[0] == '/') {
        return ngx_http_idempotency_location_resends(resend,
                       ngx_http_idempotency_lookup(resend->server, &known, 1));
    }

    open = (known.len < target->len && known.data[known.len] == '$');

    for (named = resend->server->named_locations; named && *named; named++) {

        if ((open ? (*named)->name.len >= known.len
                  : (*named)->name.len == known.len)
            && ngx_memcmp((*named)->name.data, known.data, known.len) == 0
            && ngx_http_idempotency_location_resends(resend,
                                                     (*named)->loc_conf))
        {
            return 1;
        }
    }

    return 0;
}


static ngx_uint_t
ngx_http_idempotency_location_resends(ngx_http_idempotency_resend_t *resend,
    void **loc_conf)
{
    ngx_str_t                        *fallback;
    ngx_conf_t                        there;
    ngx_http_conf_ctx_t               ctx;
    ngx_http_upstream_conf_t         *ucf;
    ngx_http_idempotency_try_t        next = { 0 };
    ngx_http_idempotency_tries_t      tries;
    ngx_http_idempotency_loc_conf_t  *conf;

    ctx = *(ngx_http_conf_ctx_t *) resend->cf->ctx;
    ctx.loc_conf = loc_conf;

    there = *resend->cf;
    there.ctx = &ctx;

    conf = loc_conf[ngx_http_idempotency_module.ctx_index];
    ucf = ngx_http_idempotency_upstream_conf(&there);

    if (ucf) {
        tries = resend->tries;

        next.sends_get = ngx_http_idempotency_passes_get(&there,
                                                         resend->made_get);
        next.own_method = (conf->proxy_method
                           && conf->proxy_method != resend->conf->proxy_method);
        next.wants_resends = ngx_http_idempotency_wants_resends(resend->conf,
                                                                ucf);

        if (ngx_http_idempotency_tries_start(&tries, 0, &next)
            == NGX_HTTP_IDEMPOTENCY_SEND)
        {
            return 1;
        }
    }

    fallback = ngx_http_idempotency_try_files_fallback(&there);

    if (fallback == NULL || resend->redirects == 0) {
        return 0;
    }

    resend->redirects--;

    return ngx_http_idempotency_target_resends(resend, fallback);
}


/* Does the location's backend surely get a GET?  is_get: r->method is GET. */

static ngx_uint_t
ngx_http_idempotency_passes_get(ngx_conf_t *cf, ngx_uint_t is_get)
{
    ngx_str_t                        *method;
    ngx_uint_t                        i;
    ngx_array_t                     **params;
    ngx_http_upstream_param_t        *param;
    ngx_http_idempotency_upstream_t  *type;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_idempotency_module);
    type = ngx_http_idempotency_passes_by(cf);

    method = NULL;

    if (type->param) {
        params = ngx_http_idempotency_setting(cf, type->module, type->param);

        for (i = 0; *params && i < (*params)->nelts; i++) {
            param = (ngx_http_upstream_param_t *) (*params)->elts + i;

            if (ngx_http_idempotency_key_is(param->key, "REQUEST_METHOD")) {
                method = &param->value;
            }
        }

    } else if (conf->proxy_method && ngx_strcmp(type->pass, "proxy_pass") == 0)
    {
        method = &conf->proxy_method->value;
    }

    return (method == NULL
            || ngx_http_idempotency_key_is(*method, "$request_method"))
           ? is_get : ngx_http_idempotency_key_is(*method, "GET");
}


/*
 * The warning advises "idempotency_correctable", because
 * "idempotency_retryable" would also change the meaning of a 503.
 */

static void
ngx_http_idempotency_warn_of_resends(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_array_t *pages)
{
    u_char               *p, list[NGX_MAX_CONF_ERRSTR];
    ngx_uint_t            i, entry;
    ngx_http_err_page_t  *page;

    page = pages->elts;
    p = list;

    for (i = 0; i < conf->rules.outcomes.refused.count; i++) {
        entry = conf->rules.outcomes.refused.entries[i];

        p = ngx_slprintf(p, list + sizeof(list), " %ui%s",
                         entry % IDEM_STATUS_CLASS,
                         entry > IDEM_STATUS_CLASS ? "xx" : "");
    }

    for (i = 0; i < pages->nelts; i++) {
        p = ngx_slprintf(p, list + sizeof(list), " %i", page[i].status);
    }

    for (i = 0; i < pages->nelts; i++) {
        ngx_http_idempotency_warn_of_block(cf, conf, IDEM_WARN_PAGE_RESENDS,
                                           "%i\n%V\n%*s", page[i].status,
                                           &page[i].value.value,
                                           (size_t) (p - list) - 1, list + 1);
    }
}


/*
 * nginx refuses some requests before they reach the guard.  Warns of an
 * "error_page" that may pass such requests to a backend.
 */

static void
ngx_http_idempotency_check_refusals(ngx_conf_t *cf)
{
    ngx_str_t                 *target;
    ngx_uint_t                 i;
    ngx_http_err_page_t       *page;
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler == NULL || clcf->error_pages == NULL) {
        return;
    }

    page = clcf->error_pages->elts;

    for (i = 0; i < clcf->error_pages->nelts; i++) {
        target = &page[i].value.value;

        if (ngx_http_idempotency_may_pass(page[i].status)
            && target->len && target->data[0] == '@'
            && !ngx_http_idempotency_only_serves_page(cf, target))
        {
            ngx_http_idempotency_warn_of_block(cf, NULL,
                                               IDEM_WARN_SECOND_BACKEND,
                                               "%i\n%V", page[i].status,
                                               target);
            return;
        }
    }
}


/*
 * Does nginx's access control or rate limiting refuse requests with this
 * status? A refused request that "error_page" sends to a backend can run twice:
 * if nginx admits the retry, Idem treats its key as a different one.
 */

static ngx_uint_t
ngx_http_idempotency_may_pass(ngx_int_t status)
{
    return status == NGX_HTTP_SERVICE_UNAVAILABLE
           || status == NGX_HTTP_UNAUTHORIZED
           || status == NGX_HTTP_FORBIDDEN
           || status == NGX_HTTP_TOO_MANY_REQUESTS;
}


static ngx_uint_t
ngx_http_idempotency_only_serves_page(ngx_conf_t *cf, ngx_str_t *name)
{
    ngx_conf_t                        there;
    ngx_http_conf_ctx_t               ctx;
    ngx_http_idempotency_loc_conf_t  *conf;

    ctx = *(ngx_http_conf_ctx_t *) cf->ctx;

    ctx.loc_conf = ngx_http_idempotency_find_named(cf, name);
    if (ctx.loc_conf == NULL) {
        return 0;
    }

    there = *cf;
    there.ctx = &ctx;

    conf = ctx.loc_conf[ngx_http_idempotency_module.ctx_index];

    if (ngx_http_idempotency_try_files_fallback(&there)) {
        return 0;
    }

    if (ngx_http_idempotency_upstream_conf(&there)) {
        return ngx_http_idempotency_passes_get(&there, 0);
    }

    /*
     * a "rewrite" could still lead from this location to a backend; an explicit
     * "idempotency off" counts as the operator's promise that none does
     */

    return conf->core->handler == NULL && conf->own && !conf->enable;
}


/* Returns the configurations of a named location in this server, or NULL. */

static void **
ngx_http_idempotency_find_named(ngx_conf_t *cf, ngx_str_t *name)
{
    ngx_http_core_loc_conf_t  **named;
    ngx_http_core_srv_conf_t   *cscf;

    cscf = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);

    for (named = cscf->named_locations; named && *named; named++) {
        if (ngx_http_idempotency_equal(&(*named)->name, name)) {
            return (*named)->loc_conf;
        }
    }

    return NULL;
}
