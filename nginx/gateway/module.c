
/*
 * The directives, variables and hooks of the module for "idem serve".
 */


#include "gateway.h"
#include "../../src/base/utf8.h"


/* A variable for the JSON log. */

typedef struct {
    ngx_int_t   source;    /* the index of the variable that it is made of */
    ngx_int_t   max_len;   /* of a text, once it is escaped */
} ngx_http_idem_serve_json_t;


static ngx_int_t ngx_http_idem_serve_add_variable(ngx_conf_t *cf);
static ngx_int_t ngx_http_idem_serve_init(ngx_conf_t *cf);
static void *ngx_http_idem_serve_create_conf(ngx_conf_t *cf);
static ngx_int_t ngx_http_idem_serve_handler(ngx_http_request_t *r);
static ngx_int_t ngx_http_idem_serve_init_process(ngx_cycle_t *cycle);
static char *ngx_http_idem_serve_set_json(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
static ngx_int_t ngx_http_idem_serve_json_text(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);
static size_t ngx_http_idem_serve_character_len(u_char *p, u_char *last);
static ngx_int_t ngx_http_idem_serve_json_number(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);


static ngx_command_t  ngx_http_idem_serve_commands[] = {

    { ngx_string("idem_serve_state"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE2,
      ngx_http_idem_serve_set_state,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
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

    { ngx_string("idem_serve_ready"),
      NGX_HTTP_LOC_CONF|NGX_CONF_NOARGS,
      ngx_http_idem_serve_set_ready,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idem_serve_json_text"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE23,
      ngx_http_idem_serve_set_json,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      (void *) ngx_http_idem_serve_json_text },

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

      ngx_null_command
};


static ngx_http_module_t  ngx_http_idem_serve_module_ctx = {
    ngx_http_idem_serve_add_variable,      /* preconfiguration */
    ngx_http_idem_serve_init,              /* postconfiguration */

    ngx_http_idem_serve_create_conf,       /* create main configuration */
    NULL,                                  /* init main configuration */

    NULL,                                  /* create server configuration */
    NULL,                                  /* merge server configuration */

    NULL,                                  /* create location configuration */
    NULL                                   /* merge location configuration */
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
ngx_http_idem_serve_add_variable(ngx_conf_t *cf)
{
    ngx_http_variable_t  *v;

    static ngx_str_t  name = ngx_string("idem_serve_server");

    v = ngx_http_add_variable(cf, &name, NGX_HTTP_VAR_NOCACHEABLE);
    if (v == NULL) {
        return NGX_ERROR;
    }

    v->get_handler = ngx_http_idem_serve_server_variable;

    return NGX_OK;
}


static void *
ngx_http_idem_serve_create_conf(ngx_conf_t *cf)
{
    return ngx_pcalloc(cf->pool, sizeof(ngx_http_idem_serve_conf_t));
}


static ngx_int_t
ngx_http_idem_serve_init(ngx_conf_t *cf)
{
    ngx_http_handler_pt         *h;
    ngx_http_core_main_conf_t   *cmcf;
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idem_serve_module);

    if (ngx_http_idem_serve_check_upstream(cf, conf) != NGX_OK) {
        return NGX_ERROR;
    }

    if (conf->file == NULL && conf->headers == NULL && conf->trusted == NULL) {
        return NGX_OK;
    }

    /* the last handler runs first, so this sees the peer before realip */

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);

    h = ngx_array_push(&cmcf->phases[NGX_HTTP_POST_READ_PHASE].handlers);
    if (h == NULL) {
        return NGX_ERROR;
    }

    *h = ngx_http_idem_serve_handler;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idem_serve_handler(ngx_http_request_t *r)
{
    ngx_http_idem_serve_conf_t  *conf;

    conf = ngx_http_get_module_main_conf(r, ngx_http_idem_serve_module);

    /* another worker may have seen the first address, and said "ready" */

    if (conf->upstream && conf->peers == NULL) {
        ngx_http_idem_serve_read_state(conf);
    }

    /* a TCP balancer moves only new connections to another replica */

    if (conf->draining) {
        r->keepalive = 0;
    }

    return ngx_http_idem_serve_filter_headers(r, conf);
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
    }

    if (conf->readyz && ngx_worker == 0) {
        ngx_http_idem_serve_start_probe(cycle);
    }

    return NGX_OK;
}


/* $NEW $SOURCE [MAX_LEN] */

static char *
ngx_http_idem_serve_set_json(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_str_t                   *value;
    ngx_uint_t                   i;
    ngx_http_variable_t         *v;
    ngx_http_idem_serve_json_t  *json;

    value = cf->args->elts;

    for (i = 1; i <= 2; i++) {
        if (value[i].data[0] != '$') {
            return "needs two variables";
        }

        value[i].data++;
        value[i].len--;
    }

    json = ngx_palloc(cf->pool, sizeof(ngx_http_idem_serve_json_t));
    v = ngx_http_add_variable(cf, &value[1],
                              NGX_HTTP_VAR_NOCACHEABLE|NGX_HTTP_VAR_NOHASH);
    if (json == NULL || v == NULL) {
        return NGX_CONF_ERROR;
    }

    json->source = ngx_http_get_variable_index(cf, &value[2]);
    if (json->source == NGX_ERROR) {
        return NGX_CONF_ERROR;
    }

    json->max_len = (cf->args->nelts > 3)
                    ? ngx_atoi(value[3].data, value[3].len)
                    : NGX_MAX_INT_T_VALUE;

    if (json->max_len == NGX_ERROR) {
        return "has an invalid length";
    }

    v->get_handler = (ngx_http_get_variable_pt) cmd->post;
    v->data = (uintptr_t) json;

    return NGX_CONF_OK;
}


/* A byte that is not UTF-8 becomes U+FFFD.  A cut text ends in "...". */

static ngx_int_t
ngx_http_idem_serve_json_text(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_http_idem_serve_json_t *json = (ngx_http_idem_serve_json_t *) data;

    size_t                      len, escaped;
    u_char                     *p, *last, *text, *out;
    ngx_str_t                   character;
    ngx_http_variable_value_t  *source;

    static ngx_str_t  replacement = ngx_string("\xef\xbf\xbd");

    source = ngx_http_get_flushed_variable(r, json->source);

    if (source == NULL || source->not_found || source->len == 0) {
        *v = ngx_http_variable_null_value;
        return NGX_OK;
    }

    text = ngx_pnalloc(r->pool, source->len * replacement.len);
    if (text == NULL) {
        return NGX_ERROR;
    }

    out = text;
    last = source->data + source->len;
    escaped = 0;

    for (p = source->data; p < last; p += ngx_max(len, 1)) {
        len = ngx_http_idem_serve_character_len(p, last);
        character = len ? (ngx_str_t) { len, p } : replacement;

        escaped += character.len + ngx_escape_json(NULL, p, 1);

        if (escaped > (size_t) json->max_len) {
            out = ngx_cpymem(out, "...", 3);
            break;
        }

        out = ngx_cpymem(out, character.data, character.len);
    }

    *v = (ngx_http_variable_value_t) {
        .len = out - text, .valid = 1, .data = text
    };

    return NGX_OK;
}


/* 0: p is at no character.  ngx_utf8_decode() would accept surrogates. */

static size_t
ngx_http_idem_serve_character_len(u_char *p, u_char *last)
{
    size_t  len;

    len = (*p < 0x80) ? 1 : (*p < 0xe0) ? 2 : (*p < 0xf0) ? 3 : 4;

    return (len <= (size_t) (last - p)
            && idem_is_utf8((struct idem_bytes) { p, len }))
           ? len : 0;
}


/* JSON allows no leading zeros.  A value that is no number becomes 0. */

static ngx_int_t
ngx_http_idem_serve_json_number(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_http_idem_serve_json_t *json = (ngx_http_idem_serve_json_t *) data;

    u_char                     *text;
    ngx_int_t                   n;
    ngx_http_variable_value_t  *source;

    source = ngx_http_get_flushed_variable(r, json->source);

    n = (source && !source->not_found) ? ngx_atoi(source->data, source->len)
                                       : NGX_ERROR;

    text = ngx_pnalloc(r->pool, NGX_INT_T_LEN);
    if (text == NULL) {
        return NGX_ERROR;
    }

    *v = (ngx_http_variable_value_t) {
        .len = ngx_sprintf(text, "%i", ngx_max(n, 0)) - text,
        .valid = 1, .data = text
    };

    return NGX_OK;
}
