
/*
 * What both forms of the policy say of a location.
 */

#include "policy.h"


/* Clients can be told of header fields, and not of other variables. */

ngx_uint_t
ngx_http_idempotency_policy_fields(ngx_http_idempotency_loc_conf_t *conf)
{
    return conf->key->fields && conf->key->headers.nelts;
}


/* "idempotency_key" is "Idempotency-Key" */

void
ngx_http_idempotency_policy_field(ngx_str_t *variable, u_char *name)
{
    size_t      i;
    ngx_uint_t  first;

    first = 1;

    for (i = 0; i < ngx_min(variable->len, NGX_HTTP_IDEMPOTENCY_POLICY_FIELD);
         i++)
    {
        name[i] = (variable->data[i] == '_') ? '-' : variable->data[i];

        if (first) {
            name[i] = ngx_toupper(name[i]);
        }

        first = (name[i] == '-');
    }
}


ngx_uint_t
ngx_http_idempotency_policy_answers(ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t code)
{
    switch (code) {

    case IDEM_PROBLEM_KEY_MISSING:
        return conf->required;

    case IDEM_PROBLEM_SCOPE_MISSING:
        return conf->scope_required;

    case IDEM_PROBLEM_OUTCOME_UNKNOWN:
        return conf->in_doubt != NGX_HTTP_IDEMPOTENCY_RETRY;

    case IDEM_PROBLEM_STORE_UNAVAILABLE:
        return !conf->store_error_pass;

    case IDEM_PROBLEM_TOKEN_INVALID:
    case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
        return conf->verifier != NULL;

    case IDEM_PROBLEM_KEY_INVALID:
    case IDEM_PROBLEM_KEY_REUSED:
    case IDEM_PROBLEM_IN_PROGRESS:
    case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
        return 1;

    default:
        return 0;
    }
}


/* The statuses with this meaning, or the text "none" if there are none. */

void
ngx_http_idempotency_policy_statuses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf, enum idem_judgement judgement,
    char *none)
{
    ngx_uint_t  status, n;

    n = 0;

    for (status = 200; status <= 599; status++) {
        if (ngx_http_idempotency_status_means(conf, status) == judgement) {
            ngx_http_idempotency_print(text, "%s%ui", n++ ? ", " : "", status);
        }
    }

    if (n == 0) {
        ngx_http_idempotency_print(text, "%s", none);
    }
}
