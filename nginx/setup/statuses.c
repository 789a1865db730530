
/*
 * The directives that say what an answer means.
 */


#include "setup.h"
#include "../../contracts/contracts.h"
#include "../../src/http/statuses.h"


static char *ngx_http_idempotency_set_outcome_rule(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static char *ngx_http_idempotency_set_condition(ngx_conf_t *cf,
    ngx_str_t *value, struct idem_body_test *condition);
static ngx_int_t ngx_http_idempotency_check_retryable(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_int_t ngx_http_idempotency_disjoint(ngx_conf_t *cf,
    ngx_array_t *set, char *name, struct idem_statuses *rule, char *other);
static ngx_uint_t ngx_http_idempotency_listed(ngx_array_t *set,
    ngx_uint_t entry);
static ngx_uint_t ngx_http_idempotency_always_releases(
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t status);
static struct idem_statuses ngx_http_idempotency_statuses(ngx_array_t *set);


char *
ngx_http_idempotency_set_statuses(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    char  *p = conf;

    uint16_t      *status;
    ngx_int_t      n;
    ngx_str_t     *value;
    ngx_uint_t     i;
    ngx_array_t  **list;

    list = (ngx_array_t **) (p + cmd->offset);

    if (*list != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    *list = ngx_array_create(cf->pool, 8, sizeof(uint16_t));
    if (*list == NULL) {
        return NGX_CONF_ERROR;
    }

    value = cf->args->elts;

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "none") == 0) {
        return NGX_CONF_OK;
    }

    for (i = 1; i < cf->args->nelts; i++) {

        n = idem_http_parse_status(ngx_http_idempotency_bytes(&value[i]));

        if (n == 0) {
            return ngx_http_idempotency_invalid(cf, &value[i],
                       "it must be a status from 200 to 599, a class from 2xx "
                       "to 5xx, or \"none\" alone");
        }

        status = ngx_array_push(*list);
        if (status == NULL) {
            return NGX_CONF_ERROR;
        }

        *status = (uint16_t) n;
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_outcome(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_str_t          *value;
    struct idem_bytes   word;

    if (cf->args->nelts > 2) {
        return ngx_http_idempotency_set_outcome_rule(cf, conf);
    }

    value = cf->args->elts;

    word = ngx_http_idempotency_bytes(&value[1]);

    if (word.len && ngx_http_script_variables_count(&value[1]) == 0
        && idem_judgement_parse(word) == IDEM_JUDGED_NONE)
    {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must have a variable, or be \"executed\", \"refused\", "
                   "\"not-executed\", \"unknown\" or empty");
    }

    return ngx_http_idempotency_set_expression(cf, cmd, conf);
}


static char *
ngx_http_idempotency_set_outcome_rule(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                 *value, text;
    ngx_uint_t                 i;
    struct idem_body_test     *each;
    struct idem_content_rule  *rule;

    rule = ngx_pcalloc(cf->pool, sizeof(struct idem_content_rule));
    each = ngx_pcalloc(cf->pool, cf->args->nelts * sizeof(*each));

    if (rule == NULL || each == NULL) {
        return NGX_CONF_ERROR;
    }

    value = cf->args->elts;

    rule->conditions = each;
    rule->outcome = idem_judgement_parse(ngx_http_idempotency_bytes(&value[1]));

    for (i = 2; i < cf->args->nelts; i++) {

        if (ngx_strcmp(value[i].data, "alone") == 0) {
            rule->alone = 1;

        } else if (rule->status == 0
                   && ngx_http_idempotency_after(&value[i], "status=", &text)
                   && idem_http_parse_status(ngx_http_idempotency_bytes(&text)))
        {
            rule->status =
                     idem_http_parse_status(ngx_http_idempotency_bytes(&text));

        } else if (ngx_http_idempotency_set_condition(cf, &value[i],
                                                 &each[rule->condition_count++])
                   != NGX_CONF_OK)
        {
            return NGX_CONF_ERROR;
        }
    }

    /* a success or a server's error needs more evidence than its status */

    if (rule->outcome == IDEM_JUDGED_NONE
        || (rule->condition_count == 0
            && (rule->alone || rule->status < NGX_HTTP_SPECIAL_RESPONSE
                || rule->status >= NGX_HTTP_INTERNAL_SERVER_ERROR)))
    {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "a rule must begin with \"executed\", \"refused\", "
                   "\"not-executed\" or \"unknown\"; it must also have a "
                   "condition (\"body=\", \"absent=\" or \"text=\"), or else a "
                   "single status from 300 to 499");
    }

    return (ngx_http_idempotency_add_outcome_rules(cf, conf, rule, 1) == NGX_OK)
           ? NGX_CONF_OK : NGX_CONF_ERROR;
}


static char *
ngx_http_idempotency_set_condition(ngx_conf_t *cf, ngx_str_t *value,
    struct idem_body_test *condition)
{
    u_char     *p;
    ngx_str_t   text;

    if (ngx_http_idempotency_after(value, "text=", &text)) {

        if (text.len == 0 || text.len > IDEM_BODY_TEXT_MAX
            || text.data[0] <= ' ' || text.data[text.len - 1] <= ' ')
        {
            return ngx_http_idempotency_invalid(cf, value,
                       "the text must have 1 to %d bytes, and no white space "
                       "around it", IDEM_BODY_TEXT_MAX);
        }

        condition->wanted = IDEM_BODY_TEXT;
        condition->value = ngx_http_idempotency_bytes(&text);

        return NGX_CONF_OK;
    }

    if (ngx_http_idempotency_after(value, "absent=", &text)) {
        condition->wanted = IDEM_BODY_ABSENT;

    } else if (ngx_http_idempotency_after(value, "truthy=", &text)) {
        condition->wanted = IDEM_BODY_TRUTHY;

    } else if (ngx_http_idempotency_after(value, "string=", &text)) {
        condition->wanted = IDEM_BODY_STRING;
    }

    if (condition->wanted != IDEM_BODY_VALUE
        ? ngx_strchr(text.data, '=') != NULL
        : !ngx_http_idempotency_after(value, "body=", &text))
    {
        return ngx_http_idempotency_invalid(cf, value,
                   "it must be \"body=POINTER\", \"body=POINTER=TEXT\", "
                   "\"absent=POINTER\", \"truthy=POINTER\", "
                   "\"string=POINTER\", \"text=TEXT\", \"alone\", or one "
                   "status such as \"status=200\" or \"status=2xx\"");
    }

    p = ngx_strlchr(text.data, text.data + text.len, '=');

    if (p) {
        condition->value.data = p + 1;
        condition->value.len = text.data + text.len - (p + 1);
        text.len = p - text.data;
    }

    ngx_http_idempotency_check_pointer(cf, &text);

    condition->member = ngx_http_idempotency_pointer(cf, &text);

    return condition->member ? NGX_CONF_OK : NGX_CONF_ERROR;
}


/* Levels share their lists, so a longer one is a copy. */

ngx_int_t
ngx_http_idempotency_add_outcome_rules(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, struct idem_content_rule *rules,
    ngx_uint_t n)
{
    ngx_array_t               *list;
    struct idem_content_rule  *all;

    list = &conf->outcome_rules;

    if (list->nelts == 0) {
        list->elts = rules;

    } else if (n) {
        all = ngx_palloc(cf->pool, (list->nelts + n) * sizeof(*all));
        if (all == NULL) {
            return NGX_ERROR;
        }

        ngx_memcpy(all, list->elts, list->nelts * sizeof(*all));
        ngx_memcpy(all + list->nelts, rules, n * sizeof(*all));

        list->elts = all;
    }

    list->nelts += n;

    return NGX_OK;
}


char *
ngx_http_idempotency_merge_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_array_t               *correctable;
    struct idem_judge_rules   *rules;
    struct idem_status_lists  *lists;

    correctable = conf->correctable;

    lists = ngx_pcalloc(cf->pool, sizeof(struct idem_status_lists));
    if (lists == NULL) {
        return NGX_CONF_ERROR;
    }

    lists->unknown = ngx_http_idempotency_statuses(conf->unknown);
    lists->retryable = ngx_http_idempotency_statuses(conf->retryable);
    lists->correctable = ngx_http_idempotency_statuses(correctable);

    rules = &conf->rules.outcomes;
    *rules = idem_http_merge_statuses(lists);

    if (ngx_http_idempotency_check_retryable(cf, conf) != NGX_OK
        || ngx_http_idempotency_disjoint(cf, conf->retryable, "retryable",
                                         &rules->unknown, "unknown") != NGX_OK
        || ngx_http_idempotency_disjoint(cf, correctable, "correctable",
                                         &rules->unknown, "unknown") != NGX_OK
        || ngx_http_idempotency_disjoint(cf, correctable, "correctable",
                                         &rules->not_executed, "retryable")
           != NGX_OK)
    {
        if (conf->contract) {
            ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                          "a contract may have set one of these lists: see "
                          "\"idem contract %s\", and set both lists yourself",
                          conf->contract->name);
        }

        return NGX_CONF_ERROR;
    }

    return NGX_CONF_OK;
}


/*
 * A proxy can send 502 or 504 after the work, so these release a key only if
 * both lists say so.
 */

static ngx_int_t
ngx_http_idempotency_check_retryable(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    if (!conf->enable || conf->retryable == NULL || conf->unknown
        || !(ngx_http_idempotency_listed(conf->retryable, 502)
             || ngx_http_idempotency_listed(conf->retryable, 504)))
    {
        return NGX_OK;
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "\"idempotency_retryable\" lists 502 or 504, which a "
                       "proxy can send after the work; remove that status, or "
                       "if its retries should run, set "
                       "\"idempotency_unknown\" too");

    return NGX_ERROR;
}


void
ngx_http_idempotency_check_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t  status;

    for (status = 302; status <= 303; status++) {
        if (ngx_http_idempotency_always_releases(conf, status)) {
            ngx_http_idempotency_warn_of_block(cf, conf,
                                               IDEM_WARN_REDIRECT_RELEASED,
                                               "%ui", status);
            break;
        }
    }
}


/* An entry that a stronger list has, too, would be without effect. */

static ngx_int_t
ngx_http_idempotency_disjoint(ngx_conf_t *cf, ngx_array_t *set, char *name,
    struct idem_statuses *rule, char *other)
{
    u_char      text[sizeof("5xx")];
    ngx_uint_t  i, entry;

    for (i = 0; set && i < rule->count; i++) {
        entry = rule->entries[i];

        if (!ngx_http_idempotency_listed(set, entry)) {
            continue;
        }

        ngx_sprintf(text, "%ui%s%Z", entry % IDEM_STATUS_CLASS,
                    entry > IDEM_STATUS_CLASS ? "xx" : "");

        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "status \"%s\" is listed both in \"idempotency_%s\" "
                           "and in \"idempotency_%s\", it must be left out "
                           "of one of them", text, name, other);
        return NGX_ERROR;
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_listed(ngx_array_t *set, ngx_uint_t entry)
{
    uint16_t    *entries;
    ngx_uint_t   i;

    entries = set->elts;

    for (i = 0; i < set->nelts; i++) {
        if (entries[i] == entry) {
            return 1;
        }
    }

    return 0;
}


static ngx_uint_t
ngx_http_idempotency_always_releases(ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t status)
{
    ngx_uint_t                 i;
    struct idem_content_rule  *rule;

    /* a webhook's sender takes a redirect for a failure, as its contract does */

    if (conf->key_space_body) {
        return 0;
    }

    rule = conf->outcome_rules.elts;

    for (i = 0; i < conf->outcome_rules.nelts; i++) {
        if (rule[i].status == status && rule[i].condition_count == 0) {
            return rule[i].outcome == IDEM_JUDGED_NOT_EXECUTED;
        }
    }

    return ngx_http_idempotency_status_means(conf, status)
           == IDEM_JUDGED_NOT_EXECUTED;
}


static struct idem_statuses
ngx_http_idempotency_statuses(ngx_array_t *set)
{
    if (set == NULL) {
        return (struct idem_statuses) { NULL, 0 };
    }

    return (struct idem_statuses) { set->elts, set->nelts };
}
