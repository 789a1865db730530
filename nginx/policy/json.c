
/*
 * The published policy for programs.
 *
 * Most members have the name of their setting.  "expires_after_seconds" is the
 * ttl.  "key" says where to send the key: in headers ("fields"), a JSON
 * "member", a "form_field", or one of several "alternatives".
 * "not_kept_statuses" release the key, and "not_kept_with_retry_after" do so
 * only with Retry-After.  "problems" describes each possible error.
 */


#include "policy.h"


static void ngx_http_idempotency_policy_key(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_uint_t ngx_http_idempotency_policy_part(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_part_t *part);
static void ngx_http_idempotency_policy_problems(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_loc_conf_t *conf,
    ngx_str_t *docs_url);


void
ngx_http_idempotency_policy_json(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *docs_url)
{
    ngx_uint_t                      i, n;
    ngx_http_idempotency_method_t  *method;

    ngx_http_idempotency_print(text, "{\"prefix\":");
    ngx_http_idempotency_policy_path(text, &policy->prefix,
                                     ngx_http_idempotency_print_json);

    if (conf == NULL) {
        ngx_http_idempotency_print(text, ",\"guarded\":false}\n");
        return;
    }

    ngx_http_idempotency_print(text, ",\"guarded\":true,\"observed\":%s,"
                               "\"methods\":[",
                               conf->observe ? "true" : "false");

    method = conf->methods->elts;

    for (i = 0; i < conf->methods->nelts; i++) {
        ngx_http_idempotency_print(text, "%s\"%V\"", i ? "," : "",
                                   &method[i].name);
    }

    for (i = 0, n = 0; i < conf->methods->nelts; i++) {

        if (method[i].optional || method[i].prefix.len) {
            ngx_http_idempotency_print(text,
                       "%s{\"method\":\"%V\",\"key_optional\":%s,\"prefix\":",
                       n++ ? "," : "],\"method_limits\":[", &method[i].name,
                       method[i].optional ? "true" : "false");
            ngx_http_idempotency_policy_path(text, &method[i].prefix,
                                             ngx_http_idempotency_print_json);
            ngx_http_idempotency_print(text, "}");
        }
    }

    ngx_http_idempotency_print(text, "],\"key\":{");
    ngx_http_idempotency_policy_key(text, conf);

    ngx_http_idempotency_print(text,
                               "},\"scope_required\":%s,"
                               "\"fingerprint\":{\"body\":\"%s\"},"
                               "\"expires_after_seconds\":%uL.%03uL,"
                               "\"wait_seconds\":%uL.%03uL,"
                               "\"retry_after_seconds\":%uL,",
                               ngx_http_idempotency_needs_caller(conf)
                               ? "true" : "false",
                               conf->body.mode == IDEM_BODY_JSON ? "json"
                               : conf->body.mode == IDEM_BODY_OFF ? "off"
                               : conf->body.mode == IDEM_BODY_RAW ? "raw"
                               : "auto",
                               conf->settings.ttl_ms / 1000,
                               conf->settings.ttl_ms % 1000,
                               conf->settings.wait_ms / 1000,
                               conf->settings.wait_ms % 1000,
                               (conf->settings.retry_after_ms + 999) / 1000);

    if (conf->settings.stops_double_submits) {
        ngx_http_idempotency_print(text, "\"window_seconds\":%uL.%03uL,",
                                 idem_http_find_window(&conf->settings) / 1000,
                                 idem_http_find_window(&conf->settings) % 1000);
    }

    if (conf->jsonrpc) {
        ngx_http_idempotency_print(text, "\"jsonrpc_methods\":[");
        ngx_http_idempotency_policy_calls(text, conf,
                                          ngx_http_idempotency_print_json);
        ngx_http_idempotency_print(text, "],");
    }

    if (conf->key_space) {
        ngx_http_idempotency_print(text, "\"namespace\":{\"body\":%s},",
                                   conf->key_space_body ? "true" : "false");
    }

    ngx_http_idempotency_print(text, "\"not_kept_statuses\":[");
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_NOT_EXECUTED,
                                         0);
    ngx_http_idempotency_print(text, "],\"unknown_statuses\":[");
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_UNKNOWN, 0);
    ngx_http_idempotency_print(text, "],\"correctable_statuses\":[");
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_REFUSED, 0);
    ngx_http_idempotency_print(text, "],\"not_kept_with_retry_after\":[%s],",
                               conf->rules.outcomes.trust_retry_after
                               ? "503" : "");

    ngx_http_idempotency_print(text,
                               "\"in_doubt\":\"%s\",\"store_error\":\"%s\","
                               "\"max_response_bytes\":%uz,\"problems\":[",
                               conf->in_doubt == IDEM_HTTP_DOUBT_RETRY
                               ? "retry"
                               : conf->in_doubt == IDEM_HTTP_DOUBT_ASK
                               ? "ask" : "reject",
                               conf->settings.passes_store_errors
                               ? "pass" : "fail",
                               (size_t) conf->settings.max_response);

    ngx_http_idempotency_policy_problems(text, conf, docs_url);

    ngx_http_idempotency_print(text, "]}\n");
}


static void
ngx_http_idempotency_policy_key(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                    i;
    ngx_http_idempotency_part_t  *part, alone = { .expression = conf->key };

    part = conf->key->nparts ? conf->key->parts : &alone;

    if (conf->key->nparts > 1) {

        for (i = 0; i < conf->key->nparts; i++) {
            ngx_http_idempotency_print(text, i == 0 ? "\"alternatives\":[[{"
                                             : part[i].count ? "}],[{" : "},{");
            (void) ngx_http_idempotency_policy_part(text, &part[i]);
        }

        ngx_http_idempotency_print(text, "}]],");

    } else if (ngx_http_idempotency_policy_part(text, part)) {
        ngx_http_idempotency_print(text, ",");
    }

    ngx_http_idempotency_print(text,
                               "\"required\":%s,\"syntax\":\"%s\","
                               "\"format\":\"%s\",\"min_length\":%ui,"
                               "\"max_length\":%ui",
                               conf->settings.required ? "true" : "false",
                               conf->settings.key_syntax == IDEM_KEY_STRICT
                               ? "strict"
                               : conf->settings.key_syntax == IDEM_KEY_TEXT
                               ? "text" : "lenient",
                               conf->key_format != IDEM_KEY_ANY
                               ? "uuid" : "any",
                               conf->key_min, conf->key_max);
}


/* Prints one member and returns true, unless clients cannot be told. */

static ngx_uint_t
ngx_http_idempotency_policy_part(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_part_t *part)
{
    if (part->expression == NULL) {
        ngx_http_idempotency_print(text, "\"%s\":",
                                   part->pointer ? "member" : "form_field");
        ngx_http_idempotency_print_json(text, &part->name);
        return 1;
    }

    if (!ngx_http_idempotency_policy_fields(part->expression)) {
        return 0;
    }

    ngx_http_idempotency_print(text, "\"fields\":[");
    ngx_http_idempotency_policy_names(text, part->expression, "\"%*s\"", ",");
    ngx_http_idempotency_print(text, "]");

    return 1;
}


static void
ngx_http_idempotency_policy_problems(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *docs_url)
{
    ngx_str_t                      body;
    ngx_uint_t                     i, n;
    ngx_http_idempotency_answer_t  answer;

    n = 0;

    for (i = 0; i < IDEM_PROBLEM_COUNT; i++) {

        if (!ngx_http_idempotency_policy_answers(conf, i)) {
            continue;
        }

        answer = ngx_http_idempotency_find_answer(conf, i);

        ngx_http_idempotency_print(text,
                                   "%s{\"code\":\"%s\",\"status\":%ui,"
                                   "\"title\":\"%s\",\"type\":\"%V#%s\"",
                                   n++ ? "," : "", idem_problem_name(i),
                                   answer.status, idem_problem_title(i),
                                   docs_url, idem_problem_name(i));

        if (answer.text) {
            body = ngx_http_idempotency_policy_body(text, &answer, i);

            ngx_http_idempotency_print(text, ",\"content_type\":");
            ngx_http_idempotency_print_json(text, &answer.type);
            ngx_http_idempotency_print(text, ",\"example\":");
            ngx_http_idempotency_print_json(text, &body);
        }

        ngx_http_idempotency_print(text, "}");
    }
}
