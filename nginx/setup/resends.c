
/*
 * Warns of an "error_page" that passes an executed request to a second backend.
 * It predicts what request/try.c will allow.  That file logs the routes that
 * cannot be followed here, such as those through "rewrite" and "if".
 */


#include "setup.h"


typedef struct {
    ngx_conf_t                       *cf;
    ngx_http_core_srv_conf_t         *server;
    ngx_http_idempotency_loc_conf_t  *conf;       /* of the guarded location */
    ngx_uint_t                        by_get;     /* it may execute by GET */
    ngx_uint_t                        allowed;    /* Idem permits a resend */
    ngx_uint_t                        made_get;   /* by "error_page" */
    ngx_uint_t                        redirects;  /* that nginx still allows */
} ngx_http_idempotency_resend_t;


static ngx_http_upstream_conf_t *ngx_http_idempotency_upstream_conf(
    ngx_conf_t *cf);
static void ngx_http_idempotency_check_page(ngx_conf_t *cf,
    ngx_http_err_page_t *page);
static ngx_uint_t ngx_http_idempotency_target_resends(
    ngx_http_idempotency_resend_t *resend, ngx_str_t *target);
static ngx_uint_t ngx_http_idempotency_location_resends(
    ngx_http_idempotency_resend_t *resend, void **loc_conf);
static ngx_uint_t ngx_http_idempotency_passes_get(ngx_conf_t *cf,
    ngx_uint_t is_get);
static void ngx_http_idempotency_warn_of_resend(ngx_conf_t *cf,
    ngx_http_err_page_t *page);


/* For each guarded location.  The targets may not have been merged yet. */

ngx_int_t
ngx_http_idempotency_note_intercepts(ngx_conf_t *cf)
{
    ngx_http_conf_ctx_t               *ctx;
    ngx_http_upstream_conf_t          *ucf;
    ngx_http_idempotency_main_conf_t  *mcf;

    ucf = ngx_http_idempotency_upstream_conf(cf);

    if (ucf == NULL || !ucf->intercept_errors) {
        return NGX_OK;
    }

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


/* NULL: the location passes nothing on. */

static ngx_http_upstream_conf_t *
ngx_http_idempotency_upstream_conf(ngx_conf_t *cf)
{
    ngx_http_idempotency_upstream_t  *type;

    type = ngx_http_idempotency_passes_by(cf);

    /* each module's own structure begins with this one */

    return type ? ngx_http_idempotency_setting(cf, type->module, type->pass)
                : NULL;
}


void
ngx_http_idempotency_check_resends(ngx_conf_t *cf)
{
    ngx_uint_t                         i, j, first;
    ngx_conf_t                         here;
    ngx_http_err_page_t               *page;
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    here = *cf;

    for (i = 0; mcf->intercepting && i < mcf->intercepting->nelts; i++) {
        here.ctx = (ngx_http_conf_ctx_t *) mcf->intercepting->elts + i;

        clcf = ngx_http_conf_get_module_loc_conf((&here), ngx_http_core_module);

        for (j = 0; clcf->error_pages && j < clcf->error_pages->nelts; j++) {
            page = clcf->error_pages->elts;

            for (first = 0; page[first].status != page[j].status; first++) {
                /* nginx takes the first page of a status */
            }

            /* a 404 is the usual way to route a request */

            if (first == j && page[j].status != NGX_HTTP_NOT_FOUND) {
                ngx_http_idempotency_check_page(&here, &page[j]);
            }
        }
    }
}


static void
ngx_http_idempotency_check_page(ngx_conf_t *cf, ngx_http_err_page_t *page)
{
    enum idem_judgement               declared, outcome;
    ngx_http_idempotency_resend_t     resend;
    ngx_http_idempotency_loc_conf_t  *conf;

    static ngx_str_t  get = ngx_string("GET");

    conf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_idempotency_module);

    /* an expression with variables is no word, and may turn out empty */

    declared = conf->outcome
               ? idem_judgement_parse(
                             ngx_http_idempotency_bytes(&conf->outcome->value))
               : IDEM_JUDGED_NONE;

    outcome = (declared == IDEM_JUDGED_NONE)
              ? ngx_http_idempotency_status_means(conf, page->status)
              : declared;

    if (outcome != IDEM_JUDGED_EXECUTED) {
        return;
    }

    resend.cf = cf;
    resend.server = ngx_http_conf_get_module_srv_conf(cf, ngx_http_core_module);
    resend.conf = conf;
    resend.by_get = ngx_http_idempotency_passes_get(cf,
                           ngx_http_idempotency_is_among(&get, conf->methods));
    resend.allowed = (declared == IDEM_JUDGED_NONE
                      && page->status < NGX_HTTP_INTERNAL_SERVER_ERROR)
                     || conf->in_doubt == NGX_HTTP_IDEMPOTENCY_RETRY
                     || (ngx_http_idempotency_upstream_conf(cf)->next_upstream
                         & NGX_HTTP_UPSTREAM_FT_NON_IDEMPOTENT);
    resend.made_get = (page->value.value.data[0] == '/');
    resend.redirects = NGX_HTTP_MAX_URI_CHANGES;

    if (ngx_http_idempotency_target_resends(&resend, &page->value.value)) {
        ngx_http_idempotency_warn_of_resend(cf, page);
    }
}


/* Of a target with variables, only what precedes them is known. */

static ngx_uint_t
ngx_http_idempotency_target_resends(ngx_http_idempotency_resend_t *resend,
    ngx_str_t *target)
{
    ngx_str_t                   known;
    ngx_uint_t                  open;
    ngx_http_core_loc_conf_t  **named;

    known = *target;

    /* "try_files" counts a final NUL */

    for (known.len = 0; known.len < target->len; known.len++) {
        if (memchr("$?", known.data[known.len], sizeof("$?"))) {
            break;
        }
    }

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
    ngx_uint_t                        page;
    ngx_conf_t                        there;
    ngx_http_conf_ctx_t               ctx;
    ngx_http_upstream_conf_t         *ucf;
    ngx_http_idempotency_loc_conf_t  *conf;

    ctx = *(ngx_http_conf_ctx_t *) resend->cf->ctx;
    ctx.loc_conf = loc_conf;

    there = *resend->cf;
    there.ctx = &ctx;

    conf = loc_conf[ngx_http_idempotency_module.ctx_index];
    ucf = ngx_http_idempotency_upstream_conf(&there);

    if (ucf) {
        page = ngx_http_idempotency_passes_get(&there, resend->made_get)
               && (!resend->by_get
                   || (conf->proxy_method
                       && conf->proxy_method != resend->conf->proxy_method));

        if (!page
            && (resend->allowed
                || (ucf->next_upstream & NGX_HTTP_UPSTREAM_FT_NON_IDEMPOTENT)))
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


/* The cure is not "idempotency_retryable", which changes other defaults. */

static void
ngx_http_idempotency_warn_of_resend(ngx_conf_t *cf, ngx_http_err_page_t *page)
{
    u_char                           *p, list[NGX_MAX_CONF_ERRSTR];
    ngx_uint_t                        i, entry;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_loc_conf_t  *conf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);
    conf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_idempotency_module);

    p = list;

    for (i = 0; i < conf->outcomes.refused.count; i++) {
        entry = conf->outcomes.refused.entries[i];

        p = ngx_slprintf(p, list + sizeof(list), "%ui%s ",
                         entry % IDEM_STATUS_CLASS,
                         entry > IDEM_STATUS_CLASS ? "xx" : "");
    }

    ngx_log_error(NGX_LOG_WARN, cf->log, 0,
                  "\"error_page %i ... %V\" sends a request that counts as "
                  "executed to a second backend in guarded location \"%V\"; "
                  "remove it, or let it fetch a page with \"GET\"; if no "
                  "backend has an effect before that status, set "
                  "\"idempotency_correctable %*s%i\"",
                  page->status, &page->value.value, &clcf->name,
                  (size_t) (p - list), list, page->status);
}
