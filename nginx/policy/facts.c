
/*
 * The facts about a location that the HTML and JSON forms of
 * "idempotency_policy" both show.
 */

#include "policy.h"
#include "../../src/formats/path_secrets.h"


/*
 * Is the key made only of header fields? The policy page can tell clients about
 * header fields, but not about other nginx variables.
 */

ngx_uint_t
ngx_http_idempotency_policy_fields(ngx_http_idempotency_key_t *key)
{
    return key->fields && key->headers.nelts;
}


/*
 * Prints the name of each header field of the key with fmt.  The variable name
 * "idempotency_key" becomes "Idempotency-Key".
 */

void
ngx_http_idempotency_policy_names(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_t *key, char *fmt, char *separator)
{
    u_char       ch, name[128];
    size_t       n;
    ngx_str_t   *variable;
    ngx_uint_t   i;

    variable = key->headers.elts;

    for (i = 0; i < key->headers.nelts; i++) {

        for (n = 0; n < ngx_min(variable[i].len, sizeof(name)); n++) {
            ch = (variable[i].data[n] == '_') ? '-' : variable[i].data[n];
            name[n] = (n == 0 || name[n - 1] == '-') ? ngx_toupper(ch) : ch;
        }

        ngx_http_idempotency_print(text, i ? separator : "");
        ngx_http_idempotency_print(text, fmt, n, name);
    }
}


/* The methods of "idempotency_jsonrpc", with commas between them. */

void
ngx_http_idempotency_policy_calls(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf,
    void (*print)(ngx_http_idempotency_text_t *text, ngx_str_t *value))
{
    ngx_str_t           name;
    ngx_uint_t          i;
    struct idem_bytes  *method;

    method = conf->jsonrpc->elts;

    for (i = 0; i < conf->jsonrpc->nelts; i++) {
        name.data = (u_char *) method[i].data;
        name.len = method[i].len;

        ngx_http_idempotency_print(text, i ? ", " : "");
        print(text, &name);
    }
}


/* Everybody can read the page, so a path is shown without its secrets. */

void
ngx_http_idempotency_policy_path(ngx_http_idempotency_text_t *text,
    ngx_str_t *path,
    void (*print)(ngx_http_idempotency_text_t *text, ngx_str_t *value))
{
    ngx_str_t  shown;

    shown = *path;

    if (path->len) {
        shown.data = ngx_pstrdup(text->pool, path);
        if (shown.data == NULL) {
            text->failed = 1;
            return;
        }

        shown.len = idem_path_mask((char *) shown.data, shown.len,
                                   IDEM_PATH_CONFIGURED);
    }

    print(text, &shown);
}


ngx_uint_t
ngx_http_idempotency_policy_answers(ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t code)
{
    switch (code) {

    case IDEM_PROBLEM_KEY_MISSING:
        return conf->settings.required;

    case IDEM_PROBLEM_KEY_EXPIRED:
        return conf->first_sent != NULL;

    case IDEM_PROBLEM_SCOPE_MISSING:
        return ngx_http_idempotency_needs_caller(conf);

    case IDEM_PROBLEM_CALLER_CHANGED:
        return conf->rules.settings->pins_callers
               || conf->rules.settings->pins_hosts;

    case IDEM_PROBLEM_CALLER_UNAVAILABLE:
        return conf->whoami != NULL;

    case IDEM_PROBLEM_OUTCOME_UNKNOWN:
        return conf->in_doubt != IDEM_HTTP_DOUBT_RETRY;

    case IDEM_PROBLEM_TOKEN_INVALID:
    case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
        return conf->verifier != NULL;

    case IDEM_PROBLEM_KEY_INVALID:
    case IDEM_PROBLEM_KEY_REUSED:
    case IDEM_PROBLEM_IN_PROGRESS:
    case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
    /* even with "store_error pass", duplicates can get this answer */
    case IDEM_PROBLEM_STORE_UNAVAILABLE:
        return 1;

    default:
        return 0;
    }
}


/*
 * Returns an example of the body that is configured for the error with this
 * code.
 */

ngx_str_t
ngx_http_idempotency_policy_body(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_answer_t *answer, ngx_uint_t code)
{
    ngx_str_t            body = ngx_string("");
    struct idem_problem  problem = { .code = code, .status = answer->status };

    if (ngx_http_idempotency_sample(text->pool, answer->text, &problem, &body)
        != NGX_OK)
    {
        text->failed = 1;
    }

    return body;
}


/*
 * Prints the statuses that have this outcome.  With for_people, three or more
 * consecutive statuses are printed as a range.
 */

void
ngx_http_idempotency_policy_statuses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf, enum idem_judgement judgement,
    ngx_uint_t for_people)
{
    ngx_uint_t  status, last, n;

    n = 0;

    for (status = 200; status <= 599; status++) {

        if (ngx_http_idempotency_status_means(conf, status) != judgement) {
            continue;
        }

        ngx_http_idempotency_print(text, "%s%ui", n++ ? ", " : "", status);

        last = status;

        while (for_people && last < 599
               && ngx_http_idempotency_status_means(conf, last + 1)
                  == judgement)
        {
            last++;
        }

        if (last > status + 1) {
            ngx_http_idempotency_print(text, " to %ui", last);
            status = last;
        }
    }

    if (n == 0 && for_people) {
        ngx_http_idempotency_print(text, "none");
    }
}
