
/*
 * Renders Idem's error response as an HTML page, for a person who has sent a
 * form.
 */


#include "response.h"


static char *ngx_http_idempotency_advice(enum idem_problem_code code);


static char  ngx_http_idempotency_page_format[] =
    "<!DOCTYPE html>\n"
    "<html lang=\"en\">\n"
    "<meta name=\"viewport\" content=\"width=device-width\">\n"
    "<meta name=\"color-scheme\" content=\"light dark\">\n"
    "<title>Your request</title>\n"
    "<body style=\"font: 1.1em/1.5 system-ui, sans-serif; max-width: 36em; "
    "margin: 3em auto; padding: 0 1em\">\n"
    "%s\n"
    "<p>Code for support: <code>%s</code>\n";


ngx_uint_t
ngx_http_idempotency_wants_page(ngx_http_request_t *r)
{
    ngx_uint_t  quality;

    static ngx_str_t  html = ngx_string("text/html");
    static ngx_str_t  json = ngx_string("application/json");
    static ngx_str_t  problem = ngx_string(IDEM_PROBLEM_MEDIA_TYPE);
    static ngx_str_t  gif = ngx_string("image/gif");

    quality = ngx_http_idempotency_quality(r, &html);

    /*
     * the test for GIF excludes Java's HttpURLConnection, which by default
     * accepts HTML and GIF equally
     */

    return quality > ngx_http_idempotency_quality(r, &json)
           && quality > ngx_http_idempotency_quality(r, &problem)
           && quality > ngx_http_idempotency_quality(r, &gif);
}


ngx_int_t
ngx_http_idempotency_problem_page(ngx_http_request_t *r,
    enum idem_problem_code code, ngx_str_t *page)
{
    size_t       max;
    const char  *advice, *name;

    advice = ngx_http_idempotency_advice(code);
    name = idem_problem_name(code);

    max = sizeof(ngx_http_idempotency_page_format) + ngx_strlen(advice)
          + ngx_strlen(name);

    return ngx_http_idempotency_format(r->pool, page, max,
                                       ngx_http_idempotency_page_format, advice,
                                       name);
}


static char *
ngx_http_idempotency_advice(enum idem_problem_code code)
{
    switch (code) {

    case IDEM_PROBLEM_IN_PROGRESS:
        return "<h1>Your request is still being processed</h1>\n"
               "<p>Wait a moment, then reload this page to see the result.";

    case IDEM_PROBLEM_KEY_REUSED:
        return "<h1>This form was already sent</h1>\n"
               "<p>Your changes were not applied. Check what became of the "
               "first request before you fill in a new form.";

    case IDEM_PROBLEM_OUTCOME_UNKNOWN:
    case IDEM_PROBLEM_KEY_EXPIRED:
    case IDEM_PROBLEM_CALLER_CHANGED:
        return "<h1>Your request may have gone through</h1>\n"
               "<p>We have no confirmation. Check your account or contact "
               "support before you fill in a new form.";

    case IDEM_PROBLEM_RESPONSE_NOT_KEPT:
        return "<h1>Your request was already processed</h1>\n"
               "<p>Its result cannot be shown again. Check your account.";

    case IDEM_PROBLEM_STORE_UNAVAILABLE:
    case IDEM_PROBLEM_TOKEN_KEY_UNKNOWN:
    case IDEM_PROBLEM_CALLER_UNAVAILABLE:
        return "<h1>We cannot take your request right now</h1>\n"
               "<p>Wait a moment, then reload this page.";

    case IDEM_PROBLEM_SCOPE_MISSING:
    case IDEM_PROBLEM_TOKEN_INVALID:
        return "<h1>You are not signed in</h1>\n"
               "<p>Sign in, then send the same form again.";

    default:
        return "<h1>This form could not be accepted</h1>\n"
               "<p>Go back, reload the form, and send it again.";
    }
}
