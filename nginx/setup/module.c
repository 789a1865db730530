
/*
 * The module: what nginx calls when it starts, reloads, and ends.
 */


#include "setup.h"
#include "../gateway/gateway.h"


/* What some 40 requests have while their responses are held. */
#define NGX_HTTP_IDEMPOTENCY_HEAP_KEPT  (512 * 1024)


static ngx_int_t ngx_http_idempotency_preconfiguration(ngx_conf_t *cf);
static ngx_int_t ngx_http_idempotency_postconfiguration(ngx_conf_t *cf);
static ngx_int_t ngx_http_idempotency_add_handlers(ngx_conf_t *cf);
static ngx_int_t ngx_http_idempotency_init_process(ngx_cycle_t *cycle);
static void ngx_http_idempotency_keep_heap(ngx_cycle_t *cycle);
static void ngx_http_idempotency_exit_process(ngx_cycle_t *cycle);


static ngx_http_module_t  ngx_http_idempotency_module_ctx = {
    ngx_http_idempotency_preconfiguration,     /* preconfiguration */
    ngx_http_idempotency_postconfiguration,    /* postconfiguration */

    ngx_http_idempotency_create_main_conf,     /* create main configuration */
    ngx_http_idempotency_init_main_conf,       /* init main configuration */

    ngx_http_idempotency_create_srv_conf,      /* create server configuration */
    NULL,                                      /* merge server configuration */

    ngx_http_idempotency_create_loc_conf,      /* create location configuration */
    ngx_http_idempotency_merge_loc_conf        /* merge location configuration */
};


ngx_module_t  ngx_http_idempotency_module = {
    NGX_MODULE_V1,
    &ngx_http_idempotency_module_ctx,          /* module context */
    ngx_http_idempotency_commands,             /* module directives */
    NGX_HTTP_MODULE,                           /* module type */
    NULL,                                      /* init master */
    ngx_http_idempotency_report_to_doctor,     /* init module */
    ngx_http_idempotency_init_process,         /* init process */
    NULL,                                      /* init thread */
    NULL,                                      /* exit thread */
    ngx_http_idempotency_exit_process,         /* exit process */
    NULL,                                      /* exit master */
    NGX_MODULE_V1_PADDING
};


static ngx_int_t
ngx_http_idempotency_preconfiguration(ngx_conf_t *cf)
{
    ngx_http_idempotency_find_doctor();

    if (ngx_http_idempotency_create_registry(cf) != NGX_OK
        || ngx_http_idempotency_add_variables(cf, 0) != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_add_passage(cf);
}


static ngx_int_t
ngx_http_idempotency_postconfiguration(ngx_conf_t *cf)
{
    ngx_uint_t                          i;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    /*
     * Here, and not in an init_module handler: a failure there would end the
     * master, a failure here refuses the configuration.
     */

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {
        if (ngx_http_idempotency_store_prepare(cf, store[i]) != NGX_OK) {
            return NGX_ERROR;
        }
    }

    if (ngx_http_idempotency_prepare_verifiers(cf, mcf) != NGX_OK) {
        return NGX_ERROR;
    }

    ngx_http_idempotency_check_policies(cf, mcf);

    if (mcf->stores.nelts == 0) {
        return ngx_http_idempotency_raise_pending(cf, mcf);
    }

    if (ngx_http_idempotency_check_constants(cf) != NGX_OK) {
        return NGX_ERROR;
    }

    ngx_http_idempotency_check_order(cf);
    ngx_http_idempotency_check_idle(cf, mcf);
    ngx_http_idempotency_finish_origins(cf);

    if (ngx_http_idempotency_check_resends(cf) != NGX_OK
        || ngx_http_idempotency_add_zone(cf) != NGX_OK
        || ngx_http_idempotency_prepare_watches(cf, mcf) != NGX_OK
        || ngx_http_idempotency_prepare_routes(cf, mcf) != NGX_OK
        || ngx_http_idempotency_raise_pending(cf, mcf) != NGX_OK
        || ngx_http_idempotency_add_handlers(cf) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_find_variable(cf, "idempotency_log_digest")
        != NGX_ERROR)
    {
        ngx_http_idempotency_log_body_init();
    }

    ngx_http_idempotency_wrap_upstreams(cf);
    ngx_http_idempotency_body_filter_init();
    ngx_http_idempotency_capture_init();
    ngx_http_idempotency_client_init();
    ngx_http_idempotency_orphans_init(
                    ngx_http_idempotency_find_module(cf, "ngx_http_v2_module"),
                    ngx_http_idempotency_find_module(cf, "ngx_http_v3_module"));

    mcf->slice_range = ngx_http_idempotency_find_variable(cf, "slice_range");

    return NGX_OK;
}


/*
 * After access control, so that a replay is only for those who may ask;
 * "satisfy any" would take an access handler's answer for a permission.
 *
 * The last handler runs first.  The first two are those of "mirror", which is
 * to see first requests alone, and of "try_files"; nginx may have neither.
 * We run after "try_files", so that the final location's headers and access
 * rules apply to replays.
 */

static ngx_int_t
ngx_http_idempotency_add_handlers(ngx_conf_t *cf)
{
    ngx_uint_t                  i, place;
    ngx_array_t                *handlers;
    ngx_http_handler_pt        *h;
    ngx_http_core_main_conf_t  *cmcf;

    static struct {
        ngx_http_phases         phase;
        ngx_http_handler_pt     handler;
    } first[] = {
        { NGX_HTTP_POST_READ_PHASE, ngx_http_idempotency_check_orphans },
        { NGX_HTTP_POST_READ_PHASE, ngx_http_idempotency_mark_probe },
        { NGX_HTTP_SERVER_REWRITE_PHASE, ngx_http_idempotency_expect_sets },
        { NGX_HTTP_SERVER_REWRITE_PHASE, ngx_http_idempotency_after_redirect },
        { NGX_HTTP_REWRITE_PHASE, ngx_http_idempotency_expect_sets },
        { NGX_HTTP_REWRITE_PHASE, ngx_http_idempotency_after_redirect },
        { NGX_HTTP_REWRITE_PHASE, ngx_http_idem_serve_choose_route },
        { NGX_HTTP_PREACCESS_PHASE, ngx_http_idempotency_before_access }
    };

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
    handlers = &cmcf->phases[NGX_HTTP_PRECONTENT_PHASE].handlers;

    if (ngx_array_push_n(handlers, 2) == NULL) {
        return NGX_ERROR;
    }

    place = (ngx_http_idempotency_find_module(cf,
                                             "ngx_http_mirror_module") != NULL);

    h = handlers->elts;

    for (i = handlers->nelts - 2; i > place; i--) {
        h[i] = h[i - 1];
    }

    h[place] = ngx_http_idempotency_before_content;
    h[handlers->nelts - 1] = ngx_http_idempotency_after_access;

    for (i = 0; i < sizeof(first) / sizeof(first[0]); i++) {
        h = ngx_array_push(&cmcf->phases[first[i].phase].handlers);
        if (h == NULL) {
            return NGX_ERROR;
        }

        *h = first[i].handler;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_init_process(ngx_cycle_t *cycle)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_cycle_get_module_main_conf(cycle,
                                              ngx_http_idempotency_module);

    if (mcf == NULL) {
        return NGX_OK;
    }

    ngx_http_idempotency_start_verifiers(cycle, mcf);
    ngx_http_idempotency_join_probers(mcf);

    if (mcf->stores.nelts) {
        ngx_http_idempotency_counters_begin(mcf->table);
        ngx_http_idempotency_keep_heap(cycle);
    }

    if (ngx_http_idempotency_start_census(cycle, mcf) != NGX_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_stores_init_process(cycle, mcf);
}


/*
 * Requests that end in one turn free their memory in a row, and glibc gives the
 * end of its heap back to the kernel whenever 128 KB of it are free, only to
 * ask for it again in the next turn.  It keeps twice as much as the longest
 * piece of its own mapping that was ever freed, unless somebody has told it
 * otherwise: see M_MMAP_THRESHOLD in mallopt(3).
 */

static void
ngx_http_idempotency_keep_heap(ngx_cycle_t *cycle)
{
    void  *p;

    p = ngx_alloc(NGX_HTTP_IDEMPOTENCY_HEAP_KEPT / 2, cycle->log);

    if (p) {
        ngx_free(p);
    }
}


static void
ngx_http_idempotency_exit_process(ngx_cycle_t *cycle)
{
    ngx_uint_t                          i;
    ngx_http_idempotency_store_t      **store;
    ngx_http_idempotency_main_conf_t   *mcf;

    mcf = ngx_http_cycle_get_module_main_conf(cycle,
                                              ngx_http_idempotency_module);
    if (mcf == NULL || mcf->stores.nelts == 0) {
        return;
    }

    store = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts; i++) {
        ngx_http_idempotency_store_close(store[i]);
    }

    ngx_http_idempotency_counters_end(mcf->table);
}
