
/*
 * Decides whether nginx may send an executing request to another backend.
 */


#include "tries.h"


static bool ngx_http_idempotency_tries_allow(
    const ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next);


/*
 * Notes that the request has reached a location.  A backend that has executed
 * it, or that names a file or a failing page, has not delegated it.
 */

void
ngx_http_idempotency_tries_reach(ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_stop_t *stop)
{
    if (stop->is_get
        && (stop->said_executed || stop->serves_file
            || stop->after_error != tries->after_error))
    {
        tries->delegated = false;
    }
}


/*
 * Notes that a handler runs.  It counts as a backend until it turns out to
 * have an upstream: then pass the result to skip() or start().
 */

bool
ngx_http_idempotency_tries_run_handler(ngx_http_idempotency_tries_t *tries)
{
    bool  was_handled;

    was_handled = tries->handled;
    tries->handled = true;

    return was_handled;
}


/*
 * Notes that the handler has failed before its upstream could start.  Returns
 * true if that upstream counts as the first try, which sent nothing.
 */

bool
ngx_http_idempotency_tries_skip(ngx_http_idempotency_tries_t *tries,
    bool was_handled)
{
    tries->handled = was_handled;

    if (tries->tried || tries->handled) {
        return false;
    }

    tries->tried = true;
    tries->may_resend = true;

    return true;
}


/* Decides about the handler's upstream.  After SEND, call end() for it. */

ngx_http_idempotency_try_e
ngx_http_idempotency_tries_start(ngx_http_idempotency_tries_t *tries,
    bool was_handled, const ngx_http_idempotency_try_t *next)
{
    tries->handled = was_handled;

    if (!tries->tried && !(tries->handled && next->sends_get)) {
        tries->by_get = next->sends_get;

    } else if (next->sends_get && (!tries->by_get || next->own_method)) {

        /* after an execution by GET, only "proxy_method" marks a page */

        tries->page = true;
        tries->delegated = false;

        return NGX_HTTP_IDEMPOTENCY_FETCH_PAGE;

    } else if (!ngx_http_idempotency_tries_allow(tries, next)) {
        return NGX_HTTP_IDEMPOTENCY_REFUSE;
    }

    tries->tried = true;
    tries->may_resend = true;
    tries->handled = false;
    tries->page = false;

    return NGX_HTTP_IDEMPOTENCY_SEND;
}


/*
 * Decides about a subrequest that may be the request itself.  After an
 * upstream, the script of an error page may pass it on in that way.  Any other
 * subrequest is part of a handler's own work, and counts as a page.
 */

ngx_http_idempotency_try_e
ngx_http_idempotency_tries_forward(ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next)
{
    if (!tries->tried || !tries->handled || next->sends_get) {
        return NGX_HTTP_IDEMPOTENCY_FETCH_PAGE;
    }

    if (!ngx_http_idempotency_tries_allow(tries, next)) {
        return NGX_HTTP_IDEMPOTENCY_REFUSE;
    }

    tries->forwarded = true;

    return NGX_HTTP_IDEMPOTENCY_SEND;
}


static bool
ngx_http_idempotency_tries_allow(const ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next)
{
    return next->observing
           || (!next->responding
               && (tries->may_resend || tries->delegated
                   || next->wants_resends));
}


/* Notes the end of the upstream that has had the request. */

void
ngx_http_idempotency_tries_end(ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_end_t *end)
{
    enum idem_judgement   outcome;
    struct idem_evidence  last;

    tries->delegated = end->delegated;
    tries->after_error = end->after_error;

    if (end->responding || end->wants_resends) {
        return;
    }

    last = *end->evidence;
    last.earlier_doubt = false;

    outcome = idem_judge(end->rules, &last);

    /* an intercepted 404 or 302 routes a request; a 500 may follow its work */

    tries->may_resend = (outcome == IDEM_JUDGED_EXECUTED)
                        ? !end->delegated
                          && last.status >= 300 && last.status < 500
                          && last.said == IDEM_JUDGED_NONE
                          && last.configured == IDEM_JUDGED_NONE
                        : outcome != IDEM_JUDGED_UNKNOWN;
}


/*
 * Tells whether a response with this status comes from a handler that has
 * executed the request itself, as with Lua or DAV.  After an upstream, an error
 * is only a page, unless the request was passed to that handler.
 */

bool
ngx_http_idempotency_tries_handler_executes(
    const ngx_http_idempotency_tries_t *tries, bool is_get, unsigned status)
{
    if (!tries->handled || (is_get && !tries->forwarded)) {
        return false;
    }

    return !tries->tried || tries->forwarded || tries->delegated
           || (tries->may_resend && status < 400);
}
