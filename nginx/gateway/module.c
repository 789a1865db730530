
/*
 * The directives, variables and hooks of the module for "idem serve".
 */


#include "gateway.h"
#include "../request/request.h"


/*
 * How many bytes of free heap a worker keeps for reuse.  That is enough for the
 * buffers of about 200 concurrent requests.
 */
#define NGX_HTTP_IDEM_SERVE_HEAP_KEPT   (16 * 1024 * 1024)

/*
 * An allocation above this size gets its own mapping, instead of growing the
 * heap.
 */
#define NGX_HTTP_IDEM_SERVE_HEAP_BLOCK  (4 * 1024 * 1024)


static ngx_int_t ngx_http_idem_serve_add_variables(ngx_conf_t *cf);
static ngx_int_t ngx_http_idem_serve_init(ngx_conf_t *cf);
static ngx_int_t ngx_http_idem_serve_quiet_body_file(ngx_http_request_t *r);
static void *ngx_http_idem_serve_create_conf(ngx_conf_t *cf);
static void *ngx_http_idem_serve_create_loc_conf(ngx_conf_t *cf);
static char *ngx_http_idem_serve_merge_loc_conf(ngx_conf_t *cf, void *parent,
    void *child);
static ngx_int_t ngx_http_idem_serve_handler(ngx_http_request_t *r);
static ngx_int_t ngx_http_idem_serve_init_process(ngx_cycle_t *cycle);
static void ngx_http_idem_serve_keep_heap(ngx_cycle_t *cycle);


static ngx_command_t  ngx_http_idem_serve_commands[] = {

    { ngx_string("idem_serve_state"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE2,
      ngx_http_idem_serve_set_state,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_unguarded_timeout"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE1,
      ngx_conf_set_msec_slot,
      NGX_HTTP_MAIN_CONF_OFFSET,
      offsetof(ngx_http_idem_serve_conf_t, unguarded_timeout),
      NULL },

    { ngx_string("idem_serve_follow"),
      NGX_HTTP_UPS_CONF|NGX_CONF_1MORE,
      ngx_http_idem_serve_set_follow,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_headers"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_1MORE,
      ngx_http_idem_serve_set_headers,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_trusted"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE1,
      ngx_http_idem_serve_set_trusted,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_cors"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_FLAG,
      ngx_conf_set_flag_slot,
      NGX_HTTP_MAIN_CONF_OFFSET,
      offsetof(ngx_http_idem_serve_conf_t, cors),
      NULL },

    { ngx_string("idem_serve_route"),
      NGX_HTTP_LOC_CONF|NGX_CONF_TAKE23,
      ngx_http_idem_serve_set_route,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_max_body"),
      NGX_HTTP_LOC_CONF|NGX_CONF_TAKE1,
      ngx_http_idem_serve_set_max_body,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_stream_uploads"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_FLAG,
      ngx_conf_set_flag_slot,
      NGX_HTTP_MAIN_CONF_OFFSET,
      offsetof(ngx_http_idem_serve_conf_t, stream_uploads),
      NULL },

    { ngx_string("idem_serve_keep_streams"),
      NGX_HTTP_MAIN_CONF|NGX_HTTP_LOC_CONF|NGX_CONF_FLAG,
      ngx_conf_set_flag_slot,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idem_serve_loc_conf_t, keep_streams),
      NULL },

    { ngx_string("idem_serve_ready"),
      NGX_HTTP_LOC_CONF|NGX_CONF_NOARGS,
      ngx_http_idem_serve_set_ready,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_json_text"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_2MORE,
      ngx_http_idem_serve_set_json,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      (void *) ngx_http_idem_serve_json_text },

    { ngx_string("idem_serve_log_text"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE2,
      ngx_http_idem_serve_set_json,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      (void *) ngx_http_idem_serve_log_text },

    { ngx_string("idem_serve_json_number"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE2,
      ngx_http_idem_serve_set_json,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      (void *) ngx_http_idem_serve_json_number },

    { ngx_string("idem_serve_options"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_2MORE,
      ngx_http_idem_serve_set_options,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_warning"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE2,
      ngx_http_idempotency_set_warning,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_general_body"),
      NGX_HTTP_LOC_CONF|NGX_CONF_NOARGS,
      ngx_http_idem_serve_set_general_body,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_file_words"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_NOARGS|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_file_words,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

      ngx_null_command
};


static ngx_http_module_t  ngx_http_idem_serve_module_ctx = {
    ngx_http_idem_serve_add_variables,     /* preconfiguration */
    ngx_http_idem_serve_init,              /* postconfiguration */

    ngx_http_idem_serve_create_conf,       /* create main configuration */
    NULL,                                  /* init main configuration */

    NULL,                                  /* create server configuration */
    NULL,                                  /* merge server configuration */

    ngx_http_idem_serve_create_loc_conf,   /* create location configuration */
    ngx_http_idem_serve_merge_loc_conf     /* merge location configuration */
};


ngx_module_t  ngx_http_idem_serve_module = {
    NGX_MODULE_V1,
    &ngx_http_idem_serve_module_ctx,       /* module context */
    ngx_http_idem_serve_commands,          /* module directives */
    NGX_HTTP_MODULE,                       /* module type */
    NULL,                                  /* init master */
    NULL,                                  /* init module */
    ngx_http_idem_serve_init_process,      /* init process */
    NULL,                                  /* init thread */
    NULL,                                  /* exit thread */
    NULL,                                  /* exit process */
    NULL,                                  /* exit master */
    NGX_MODULE_V1_PADDING
};


static ngx_int_t
ngx_http_idem_serve_add_variables(ngx_conf_t *cf)
{
    ngx_http_variable_t  *var, *v;

    static ngx_http_variable_t  variables[] = {
        { ngx_string("idem_serve_server"), NULL,
          ngx_http_idem_serve_server_variable, 0, NGX_HTTP_VAR_NOCACHEABLE, 0 },

        { ngx_string("idem_serve_request_id"), NULL,
          ngx_http_idem_serve_request_id, 0, NGX_HTTP_VAR_NOCACHEABLE, 0 },

          ngx_http_null_variable
    };

    for (v = variables; v->name.len; v++) {
        var = ngx_http_add_variable(cf, &v->name, v->flags);
        if (var == NULL) {
            return NGX_ERROR;
        }

        var->get_handler = v->get_handler;
    }

    return NGX_OK;
}


static void *
ngx_http_idem_serve_create_conf(ngx_conf_t *cf)
{
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_pcalloc(cf->pool, sizeof(ngx_http_idem_serve_conf_t));
    if (conf == NULL) {
        return NULL;
    }

    conf->cors = NGX_CONF_UNSET;
    conf->stream_uploads = NGX_CONF_UNSET;
    conf->unguarded_timeout = NGX_CONF_UNSET_MSEC;

    return conf;
}


static void *
ngx_http_idem_serve_create_loc_conf(ngx_conf_t *cf)
{
    ngx_http_idem_serve_loc_conf_t  *slcf;

    slcf = ngx_palloc(cf->pool, sizeof(ngx_http_idem_serve_loc_conf_t));
    if (slcf == NULL) {
        return NULL;
    }

    slcf->keep_streams = NGX_CONF_UNSET;

    return slcf;
}


static char *
ngx_http_idem_serve_merge_loc_conf(ngx_conf_t *cf, void *parent, void *child)
{
    ngx_http_idem_serve_loc_conf_t *prev = parent;
    ngx_http_idem_serve_loc_conf_t *conf = child;

    ngx_conf_merge_value(conf->keep_streams, prev->keep_streams, 0);

    return NGX_CONF_OK;
}


static ngx_int_t
ngx_http_idem_serve_init(ngx_conf_t *cf)
{
    ngx_http_handler_pt         *h;
    ngx_http_core_main_conf_t   *cmcf;
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idem_serve_module);

    if (ngx_http_idem_serve_check_upstream(cf, conf) != NGX_OK
        || ngx_http_idem_serve_init_cors(cf, conf) != NGX_OK)
    {
        return NGX_ERROR;
    }

    ngx_http_idem_serve_init_streams();

    if (conf->file == NULL && conf->headers == NULL && conf->trusted == NULL) {
        return NGX_OK;
    }

    /*
     * apply the connection-reuse checks of request/reuse.c to all upstreams, so
     * that the gateway does not harm unguarded routes either
     */

    ngx_http_idempotency_guard_upstream(cf, NULL);

    /*
     * nginx runs a phase's handlers in reverse order of addition, so ours sees
     * the client's address before the realip module changes it
     */

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);

    h = ngx_array_push(&cmcf->phases[NGX_HTTP_POST_READ_PHASE].handlers);
    if (h == NULL) {
        return NGX_ERROR;
    }

    *h = ngx_http_idem_serve_handler;

    h = ngx_array_push(&cmcf->phases[NGX_HTTP_PREACCESS_PHASE].handlers);
    if (h == NULL) {
        return NGX_ERROR;
    }

    *h = ngx_http_idem_serve_quiet_body_file;

    if (conf->stream_uploads == 1) {
        h = ngx_array_push(&cmcf->phases[NGX_HTTP_PREACCESS_PHASE].handlers);
        if (h == NULL) {
            return NGX_ERROR;
        }

        *h = ngx_http_idem_serve_stream_upload;
    }

    return ngx_http_idem_serve_watch_unrouted(cf, conf);
}


/*
 * Lowers nginx's warning about a body in a temporary file to the level "info",
 * because such files keep memory bounded.  This runs for each location, because
 * nginx resets the level whenever it chooses one.
 */

static ngx_int_t
ngx_http_idem_serve_quiet_body_file(ngx_http_request_t *r)
{
    if (r->request_body_file_log_level == NGX_LOG_WARN) {
        r->request_body_file_log_level = NGX_LOG_INFO;
    }

    return NGX_DECLINED;
}


static ngx_int_t
ngx_http_idem_serve_handler(ngx_http_request_t *r)
{
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_get_module_main_conf(r, ngx_http_idem_serve_module);

    /*
     * this worker has no upstream address yet, so read the state file now:
     * requests can arrive as soon as any other worker has reported "ready"
     */

    if (conf->upstream && conf->peers == NULL) {
        ngx_http_idem_serve_read_state(conf);
    }

    /*
     * while draining, close the connection after this request, because a TCP
     * load balancer sends only new connections to another gateway
     */

    if (conf->draining) {
        r->keepalive = 0;
    }

    return ngx_http_idempotency_is_probe(r)
           ? NGX_DECLINED : ngx_http_idem_serve_filter_headers(r, conf);
}


static ngx_int_t
ngx_http_idem_serve_init_process(ngx_cycle_t *cycle)
{
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_cycle_get_module_main_conf(cycle,
                                               ngx_http_idem_serve_module);

    if (conf == NULL || ngx_process == NGX_PROCESS_HELPER) {
        return NGX_OK;
    }

    if (conf->file) {
        ngx_http_idem_serve_watch_state(cycle, conf);
        ngx_http_idem_serve_keep_heap(cycle);
    }

    if (conf->readyz && ngx_worker == 0) {
        ngx_http_idem_serve_start_probe(cycle);
    }

    return NGX_OK;
}


/*
 * Makes glibc keep more free heap, instead of returning it to the system.  Each
 * request has a buffer of 64 kB for the response's header, so a burst of
 * requests grows the heap. glibc would shrink it afterwards, and the next burst
 * would cause page faults again.
 *
 * Both thresholds are set, because setting one stops glibc from adapting the
 * other. musl has no such settings.
 */

static void
ngx_http_idem_serve_keep_heap(ngx_cycle_t *cycle)
{
#ifdef __GLIBC__

    if (mallopt(M_MMAP_THRESHOLD, NGX_HTTP_IDEM_SERVE_HEAP_BLOCK) == 0
        || mallopt(M_TRIM_THRESHOLD, NGX_HTTP_IDEM_SERVE_HEAP_KEPT) == 0)
    {
        ngx_log_error(NGX_LOG_INFO, cycle->log, 0, "mallopt() failed, ignored");
    }

#endif
}
