
/*
 * The table of directives.
 */


#include "setup.h"


static ngx_http_idempotency_choice_t  ngx_http_idempotency_syntaxes[] = {
    { "lenient", IDEM_KEY_LENIENT },
    { "strict", IDEM_KEY_STRICT },
    { "text", IDEM_KEY_TEXT },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_formats[] = {
    { "any", IDEM_KEY_ANY },
    { "uuid", IDEM_KEY_UUID },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_conflicts[] = {
    { "409", 409 },
    { "429", 429 },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_doubt_statuses[] = {
    { "409", 0 },
    { "5xx", 1 },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_refusals[] = {
    { "unknown", 0 },
    { "not-executed", 1 },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_empty_keys[] = {
    { "invalid", 0 },
    { "absent", 1 },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_token_types[] = {
    { "any", 0 },
    { "access", 1 },
    { NULL, 0 }
};


static ngx_http_idempotency_choice_t  ngx_http_idempotency_store_errors[] = {
    { "fail", 0 },
    { "pass", 1 },
    { NULL, 0 }
};


/* The words for 0 and for 1. */

#define ngx_http_idempotency_either(no, yes)                                  \
    (ngx_http_idempotency_choice_t []) { { no, 0 }, { yes, 1 }, { NULL, 0 } }


static ngx_http_idempotency_choice_t  ngx_http_idempotency_request_ids[] = {
    { "off", NGX_HTTP_IDEMPOTENCY_IDS_OFF },
    { "keep", NGX_HTTP_IDEMPOTENCY_IDS_KEEP },
    { "add", NGX_HTTP_IDEMPOTENCY_IDS_ADD },
    { NULL, 0 }
};


#define NGX_HTTP_IDEMPOTENCY_YEAR  (365 * 24 * 3600 * (ngx_msec_t) 1000)


static ngx_http_idempotency_time_range_t  ngx_http_idempotency_ttl_range = {
    1000, 10 * NGX_HTTP_IDEMPOTENCY_YEAR, "a time from 1s to 10y"
};


static ngx_http_idempotency_time_range_t  ngx_http_idempotency_lease_range = {
    100, 24 * 3600 * 1000, "a time from 100ms to 1d"
};


static ngx_http_idempotency_time_range_t  ngx_http_idempotency_late_range = {
    0, 24 * 3600 * 1000, "a time from 0 to 1d"
};


static ngx_http_idempotency_time_range_t  ngx_http_idempotency_wait_range = {
    0, 3600 * 1000, "a time from 0 to 1h"
};


static ngx_http_idempotency_time_range_t  ngx_http_idempotency_retry_range = {
    1000, 24 * 3600 * 1000, "a time from 1s to 1d"
};


static ngx_conf_num_bounds_t  ngx_http_idempotency_waiters_bounds = {
    ngx_conf_check_num_bounds, 1, 10000
};


#define NGX_HTTP_IDEMPOTENCY_ANYWHERE                                         \
    NGX_HTTP_MAIN_CONF|NGX_HTTP_SRV_CONF|NGX_HTTP_LOC_CONF


ngx_command_t  ngx_http_idempotency_commands[] = {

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

    { ngx_string("idempotency_defaults"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_defaults,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, defaults),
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

    { ngx_string("idempotency_key_syntax"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, key_syntax),
      &ngx_http_idempotency_syntaxes },

    { ngx_string("idempotency_key_format"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_key_format,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, key_format),
      &ngx_http_idempotency_formats },

    { ngx_string("idempotency_key_length"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE2,
      ngx_http_idempotency_set_key_length,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_required"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_FLAG,
      ngx_conf_set_flag_slot,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, required),
      NULL },

    { ngx_string("idempotency_empty_key"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, empty_is_absent),
      &ngx_http_idempotency_empty_keys },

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

    { ngx_string("idempotency_anonymous"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, refuses_anonymous),
      ngx_http_idempotency_either("share", "refuse") },

    { ngx_string("idempotency_new_credential"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, pins_callers),
      ngx_http_idempotency_either("execute", "refuse") },

    { ngx_string("idempotency_random_keys"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, keys_are_random),
      ngx_http_idempotency_either("uuid", "all") },

    { ngx_string("idempotency_other_host"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, pins_hosts),
      ngx_http_idempotency_either("replay", "refuse") },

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

    { ngx_string("idempotency_token_type"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, only_access_tokens),
      &ngx_http_idempotency_token_types },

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

    { ngx_string("idempotency_ttl"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_time,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, ttl),
      &ngx_http_idempotency_ttl_range },

    { ngx_string("idempotency_first_sent"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE123,
      ngx_http_idempotency_set_first_sent,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, first_sent),
      NULL },

    { ngx_string("idempotency_lease"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_time,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, lease),
      &ngx_http_idempotency_lease_range },

    { ngx_string("idempotency_late"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_time,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, late),
      &ngx_http_idempotency_late_range },

    { ngx_string("idempotency_wait"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_time,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, wait),
      &ngx_http_idempotency_wait_range },

    { ngx_string("idempotency_waiters"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_conf_set_num_slot,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, waiters),
      &ngx_http_idempotency_waiters_bounds },

    { ngx_string("idempotency_retry_after"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_time,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, retry_after),
      &ngx_http_idempotency_retry_range },

    { ngx_string("idempotency_conflict_status"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, conflict_status),
      &ngx_http_idempotency_conflicts },

    { ngx_string("idempotency_doubt_status"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, doubt_is_5xx),
      &ngx_http_idempotency_doubt_statuses },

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

    { ngx_string("idempotency_redirects"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, keeps_redirects),
      ngx_http_idempotency_either("release", "record") },

    { ngx_string("idempotency_login_page"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_login_page,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_status_lists"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, has_own_lists),
      ngx_http_idempotency_either("coupled", "independent") },

    { ngx_string("idempotency_outcome"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_outcome,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, outcome),
      NULL },

    { ngx_string("idempotency_refused_stream"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, trusts_refusals),
      &ngx_http_idempotency_refusals },

    { ngx_string("idempotency_in_doubt"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_in_doubt,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, in_doubt),
      NULL },

    { ngx_string("idempotency_ask_proof"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, needs_explicit_proof),
      ngx_http_idempotency_either("status", "explicit") },

    { ngx_string("idempotency_store_error"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, store_error_pass),
      &ngx_http_idempotency_store_errors },

    { ngx_string("idempotency_local_store"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, refuses_local_store),
      ngx_http_idempotency_either("allow", "refuse") },

    { ngx_string("idempotency_store_checks"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, checks_store),
      ngx_http_idempotency_either("off", "on") },

    { ngx_string("idempotency_max_response"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_size,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, max_response),
      NULL },

    { ngx_string("idempotency_stream"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE12,
      ngx_http_idempotency_set_stream,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, stream),
      NULL },

    { ngx_string("idempotency_resume"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_conf_set_flag_slot,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, resume),
      NULL },

    { ngx_string("idempotency_clean_close"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_FLAG,
      ngx_conf_set_flag_slot,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, clean_close),
      NULL },

    { ngx_string("idempotency_hide_header"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_1MORE,
      ngx_http_idempotency_set_hide,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_session_cookies"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, hides_sessions),
      ngx_http_idempotency_either("replay", "hide") },

    { ngx_string("idempotency_replay_coding"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, decodes_replays),
      ngx_http_idempotency_either("recorded", "accepted") },

    { ngx_string("idempotency_trace_header"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_trace,
      NGX_HTTP_LOC_CONF_OFFSET,
      0,
      NULL },

    { ngx_string("idempotency_request_ids"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, request_ids),
      ngx_http_idempotency_request_ids },

    { ngx_string("idempotency_doubt_caller"),
      NGX_HTTP_IDEMPOTENCY_ANYWHERE|NGX_CONF_TAKE1,
      ngx_http_idempotency_set_choice,
      NGX_HTTP_LOC_CONF_OFFSET,
      offsetof(ngx_http_idempotency_loc_conf_t, keeps_caller),
      ngx_http_idempotency_either("off", "on") },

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
