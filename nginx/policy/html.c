
/*
 * The published policy for people: what they have to know who write a client.
 */


#include "policy.h"


static void ngx_http_idempotency_policy_who(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_uint_t ngx_http_idempotency_policy_parts(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_key_t *key);
static void ngx_http_idempotency_policy_what(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf);
static void ngx_http_idempotency_policy_time(ngx_http_idempotency_text_t *text,
    ngx_msec_t time);
static void ngx_http_idempotency_policy_table(
    ngx_http_idempotency_text_t *text, ngx_http_idempotency_loc_conf_t *conf);


static char  ngx_http_idempotency_policy_head[] =
    "<!DOCTYPE html>\n"
    "<html lang=\"en\">\n"
    "<meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width\">\n"
    "<title>Idempotency policy</title>\n"
    "<meta name=\"color-scheme\" content=\"light dark\">\n"
    "<h1>Idempotency policy</h1>\n";


void
ngx_http_idempotency_policy_html(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_idempotency_print(text, "%s", ngx_http_idempotency_policy_head);

    ngx_http_idempotency_print(text, "<p>For requests whose path begins with "
                               "<code>");
    ngx_http_idempotency_policy_path(text, &policy->prefix,
                                     ngx_http_idempotency_print_html);
    ngx_http_idempotency_print(text, "</code>.</p>\n");

    if (conf == NULL) {
        ngx_http_idempotency_print(text, "<p>They are not guarded: a request "
                                   "that is sent twice may be executed "
                                   "twice.</p>\n</html>\n");
        return;
    }

    if (conf->observe) {
        ngx_http_idempotency_print(text, "<p><b>Not in force yet</b>: this "
                                   "policy is in a dry run, and every request "
                                   "is executed.</p>\n");
    }

    ngx_http_idempotency_policy_who(text, conf);
    ngx_http_idempotency_policy_what(text, conf);
    ngx_http_idempotency_policy_table(text, conf);

    ngx_http_idempotency_print(text, "</html>\n");
}


static void
ngx_http_idempotency_policy_who(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                      i, several;
    ngx_http_idempotency_method_t  *method;

    several = 0;

    ngx_http_idempotency_print(text, "<h2>Keys</h2>\n<p>");

    method = conf->methods->elts;

    for (i = 0; i < conf->methods->nelts; i++) {
        ngx_http_idempotency_print(text, "%s<code>%V%s", i ? ", " : "",
                                   &method[i].name,
                                   method[i].prefix.len ? " " : "");
        ngx_http_idempotency_policy_path(text, &method[i].prefix,
                                         ngx_http_idempotency_print_html);
        ngx_http_idempotency_print(text, "</code>%s",
                                   method[i].optional && conf->settings.required
                                   ? " (key optional)" : "");
    }

    ngx_http_idempotency_print(text, " requests %s a key",
                               conf->settings.required ? "need" : "may have");

    if (conf->key->nparts) {
        several = ngx_http_idempotency_policy_parts(text, conf->key);

    } else if (ngx_http_idempotency_policy_fields(conf->key)) {

        ngx_http_idempotency_print(text, ", in the header field ");
        ngx_http_idempotency_policy_names(text, conf->key, "<code>%*s</code>",
                                          ", ");
    }

    ngx_http_idempotency_print(text, "%s%s%ui to %ui %scharacters"
                               "%s. Use a new random key for each operation. "
                               "To retry, send the same request with the same "
                               "key.</p>\n",
                               several ? ". The last part should have " : ": ",
                               conf->key_format != IDEM_KEY_ANY
                               ? "a UUID, " : "",
                               conf->key_min, conf->key_max,
                               conf->settings.key_syntax == IDEM_KEY_TEXT
                               ? ""
                               : conf->settings.key_syntax == IDEM_KEY_STRICT
                               ? "visible ASCII " : "visible ",
                               conf->settings.key_syntax == IDEM_KEY_STRICT
                               ? ", as an RFC 9651 String, within quotes"
                               : "");

    if (conf->jsonrpc) {
        ngx_http_idempotency_print(text, "<p>Only these JSON-RPC methods are "
                                   "guarded: <code>");
        ngx_http_idempotency_policy_calls(text, conf,
                                          ngx_http_idempotency_print_html);
        ngx_http_idempotency_print(text, "</code>. A replay has the "
                                   "<code>id</code> of its retry.</p>\n");
    }

    if (conf->key_space) {
        ngx_http_idempotency_print(text, "<p>Keys have namespaces, such as an "
                                   "account or a path. The same key in another "
                                   "namespace%s is another operation, and is "
                                   "executed.</p>\n",
                                   conf->key_space_body
                                   ? ", or with another body," : "");
    }
}


/* Returns whether an alternative has several parts. */

static ngx_uint_t
ngx_http_idempotency_policy_parts(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_t *key)
{
    ngx_uint_t                    i, several;
    ngx_http_idempotency_part_t  *part;

    several = 0;

    for (i = 0; i < key->nparts; i++) {
        part = &key->parts[i];
        several |= (part->count > 1);

        ngx_http_idempotency_print(text, i == 0 ? ", in "
                                         : part->count ? ", or in " : " and ");

        if (part->expression == NULL) {
            ngx_http_idempotency_print(text, "the %s <code>",
                                       part->pointer ? "member" : "field");
            ngx_http_idempotency_print_html(text, &part->name);
            ngx_http_idempotency_print(text, "</code> of their %s",
                                       part->pointer ? "JSON body" : "form");

        } else if (ngx_http_idempotency_policy_fields(part->expression)) {
            ngx_http_idempotency_print(text, "the header field ");
            ngx_http_idempotency_policy_names(text, part->expression,
                                              "<code>%*s</code>", ", ");

        } else {
            ngx_http_idempotency_print(text, "another part of the request");
        }
    }

    return several;
}


static void
ngx_http_idempotency_policy_what(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf)
{
    if (idem_is_checkout(&conf->settings)) {
        ngx_http_idempotency_print(text, "<h2>One request for each cart</h2>\n"
                                   "<p>The key names a cart. A request that "
                                   "arrives while another one runs for that "
                                   "cart is not executed, unless the other "
                                   "gets a 4xx. If it repeats that request and "
                                   "its cookies, it gets the same response, "
                                   "also for ");
        ngx_http_idempotency_policy_time(text, conf->settings.window_ms);
        ngx_http_idempotency_print(text, " after that response. Any later "
                                   "request is executed, unless the last one "
                                   "got a 5xx or no answer.</p>\n");
        return;
    }

    if (conf->settings.stops_double_submits) {
        ngx_http_idempotency_print(text, "<h2>Without a key</h2>\n<p>A POST "
                                   "that repeats %s gets the same response, "
                                   "unless that was a 4xx. This holds while "
                                   "the first is running, and then for ",
                                   conf->settings.takes_edits
                                   ? "its caller's last write"
                                   : "any request of its verified caller");
        ngx_http_idempotency_policy_time(text,
                                        idem_http_find_window(&conf->settings));
        ngx_http_idempotency_print(text, "%s. The rest of this page is about "
                                   "requests with a key.</p>\n",
                                   conf->settings.window_ms
                                   ? ""
                                   : " (half a second, unless its caller is "
                                     "verified)");
    }

    ngx_http_idempotency_print(text, "<h2>What is kept</h2>\n<p>The first "
                               "request with a key is executed, and retries "
                               "get its response for ");
    ngx_http_idempotency_policy_time(text, conf->settings.ttl_ms);
    ngx_http_idempotency_print(text, ", with <code>Idempotent-Replayed: true"
                               "</code>. After that, the key counts as new%s. If "
                               "the first request is still running, a retry "
                               "waits for up to ",
                               conf->first_sent
                               ? ", unless the request shows its age" : "");
    ngx_http_idempotency_policy_time(text, conf->settings.wait_ms);
    ngx_http_idempotency_print(text, ". Response bodies above %uz bytes are "
                               "not kept.</p>\n<ul>\n<li>Statuses after which "
                               "a retry is executed again: ",
                               (size_t) conf->settings.max_response);
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_NOT_EXECUTED,
                                         1);
    ngx_http_idempotency_print(text, "%s.\n<li>Statuses after which a "
                               "corrected request may reuse the key: ",
                               conf->rules.outcomes.trust_retry_after
                               ? ", and 503 with <code>Retry-After</code>"
                               : "");
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_REFUSED, 1);
    ngx_http_idempotency_print(text, ".\n<li>Other statuses that leave the "
                               "outcome unknown: ");
    ngx_http_idempotency_policy_statuses(text, conf, IDEM_JUDGED_UNKNOWN, 1);
    ngx_http_idempotency_print(text, ".\n</ul>\n<p>The outcome is also unknown "
                               "if the service's response was incomplete. It "
                               "stays unknown if a later attempt gets an error "
                               "with <code>Retry-After</code>. While it is "
                               "unknown, %s.</p>\n",
                               conf->in_doubt == IDEM_HTTP_DOUBT_RETRY
                               ? "a retry is executed again"
                               : conf->in_doubt == IDEM_HTTP_DOUBT_ASK
                               ? "each retry makes the service check what "
                                 "happened. The retry then gets the first "
                                 "response, is executed, or is refused"
                               : "retries are refused until an operator "
                                 "resolves the key");
}


static void
ngx_http_idempotency_policy_time(ngx_http_idempotency_text_t *text,
    ngx_msec_t time)
{
    ngx_uint_t  i;

    static struct {
        ngx_msec_t   unit;
        char        *name;
    } units[] = {
        { 86400000, "days" },
        { 3600000, "hours" },
        { 60000, "minutes" },
        { 1000, "seconds" },
        { 1, "milliseconds" }
    };

    /* the largest in which it is a whole number, and more than one */

    for (i = 0; i < 4; i++) {
        if (time % units[i].unit == 0 && time / units[i].unit > 1) {
            break;
        }
    }

    if (time % 1000 == 0 && i == 4) {
        i = 3;
    }

    ngx_http_idempotency_print(text, "%M %s", time / units[i].unit,
                               units[i].name);
}


static void
ngx_http_idempotency_policy_table(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                      body;
    ngx_uint_t                     i, texts, documents;
    ngx_http_idempotency_answer_t  answer;

    texts = 0;
    documents = 0;

    ngx_http_idempotency_print(text, "<h2>Errors</h2>\n<table>\n"
                               "<tr><th>code<th>status<th>meaning\n");

    for (i = 0; i < IDEM_PROBLEM_COUNT; i++) {

        if (!ngx_http_idempotency_policy_answers(conf, i)) {
            continue;
        }

        answer = ngx_http_idempotency_find_answer(conf, i);

        ngx_http_idempotency_print(text,
                                   "<tr id=\"%s\"><td><code>%s</code><td>%ui"
                                   "<td>%s. %s\n", idem_problem_name(i),
                                   idem_problem_name(i), answer.status,
                                   idem_problem_title(i),
                                   idem_problem_detail(i));

        if (i == IDEM_PROBLEM_IN_PROGRESS && conf->settings.late_ms) {
            ngx_http_idempotency_print(text, "A slow first request gets this "
                                       "error too, and may have status 504.\n");

        } else if (i == IDEM_PROBLEM_OUTCOME_UNKNOWN) {
            ngx_http_idempotency_print(text, "For the first request, the status "
                                       "may be 502 or 504.\n");
        }

        if (answer.text == NULL) {
            documents++;
            continue;
        }

        texts++;
        body = ngx_http_idempotency_policy_body(text, &answer, i);

        ngx_http_idempotency_print(text, "<br>Sent as ");
        ngx_http_idempotency_print_html(text, &answer.type);
        ngx_http_idempotency_print(text, "<br><code>");
        ngx_http_idempotency_print_html(text, &body);
        ngx_http_idempotency_print(text, "</code>\n");
    }

    ngx_http_idempotency_print(text, "</table>\n");

    if (documents) {
        ngx_http_idempotency_print(text, "<p>%s are problem documents "
                                   "(RFC 9457) with the member "
                                   "<code>code</code>.</p>\n",
                                   texts ? "The others" : "They");
    }
}
