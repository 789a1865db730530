
/*
 * The table of directives: those of settings.def, and those that have a syntax
 * of their own.
 */


#include "setup.h"


#define NGX_HTTP_IDEMPOTENCY_ANYWHERE                                         \
    NGX_HTTP_MAIN_CONF|NGX_HTTP_SRV_CONF|NGX_HTTP_LOC_CONF


#define OPTION(...)

#define SETTING(name, ...)                                                    \
    { ngx_string("idempotency_" #name),                                       \
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,                           \
      ngx_http_idempotency_set_setting,                                       \
      NGX_HTTP_LOC_CONF_OFFSET,                                               \
      0,                                                                      \
      #name },


ngx_command_t  ngx_http_idempotency_commands[] = {

#include "../../src/http/settings.def"

    { ngx_string("idempotency_store"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_2MORE,
      ngx_http_idempotency_set_store,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_idempotency,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_contract"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_contract,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, contract),
      NULL },

    { ngx_string("idempotency_key"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_key,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_former_key"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_former_key,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, former_key),
      NULL },

    { ngx_string("idempotency_key_format"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_key_format,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, key_format),
      NULL },

    { ngx_string("idempotency_key_length"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE2,
      ngx_http_idempotency_set_key_length,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_methods"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_methods,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, methods),
      NULL },

    { ngx_string("idempotency_jsonrpc"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_jsonrpc,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, jsonrpc),
      NULL },

    { ngx_string("idempotency_scope"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE123,
      ngx_http_idempotency_set_scope,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_fallback_scope"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_fallback_scope,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, fallback_scope),
      NULL },

    { ngx_string("idempotency_former_scope"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE123,
      ngx_http_idempotency_set_former_scope,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, former_scope),
      NULL },

    { ngx_string("idempotency_token"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_token,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_token_claim"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE23,
      ngx_http_idempotency_set_token_claim,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_probe"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_probe,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, probe),
      NULL },

    { ngx_string("idempotency_whoami"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE123,
      ngx_http_idempotency_set_whoami,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, whoami),
      NULL },

    { ngx_string("idempotency_namespace"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_namespace,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, key_space),
      NULL },

    { ngx_string("idempotency_fingerprint"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_expression,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, fingerprint),
      NULL },

    { ngx_string("idempotency_label"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_expression,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, label),
      NULL },

    { ngx_string("idempotency_fingerprint_body"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_fingerprint_body,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, body_rules),
      NULL },

    { ngx_string("idempotency_first_sent"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE123,
      ngx_http_idempotency_set_first_sent,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, first_sent),
      NULL },

    { ngx_string("idempotency_retryable"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_statuses,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, retryable),
      NULL },

    { ngx_string("idempotency_unknown"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_statuses,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, unknown),
      NULL },

    { ngx_string("idempotency_correctable"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_statuses,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, correctable),
      NULL },

    { ngx_string("idempotency_login_page"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_login_page,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_outcome"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_outcome,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, outcome),
      NULL },

    { ngx_string("idempotency_in_doubt"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_in_doubt,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, in_doubt),
      NULL },

    { ngx_string("idempotency_stream"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_stream,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      "stream" },

    { ngx_string("idempotency_hide_header"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_hide,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_trace_header"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_trace,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_log_secret"),
      NGX_HTTP_MAIN_CONF|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_log_secret,
      NGX_HTTP_MAIN_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_silence"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_silence,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, silenced),
      NULL },

    { ngx_string("idempotency_answer"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_2MORE,
      ngx_http_idempotency_set_answer,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_response_header"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE23,
      ngx_http_idempotency_set_response_header,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_docs_url"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_docs_url,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_policy"),
      NGX_HTTP_LOC_CONF|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_policy,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_status"),
      NGX_HTTP_LOC_CONF|NGX_CONF_NOARGS,
      ngx_http_idempotency_set_status,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_admin"),
      NGX_HTTP_LOC_CONF|NGX_CONF_ANY,
      ngx_http_idempotency_set_admin,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

      ngx_null_command
};
