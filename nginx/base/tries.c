
/*
 * Decides whether nginx may send an executing request to another backend.
 */


#include "tries.h"


static bool ngx_http_idempotency_tries_allow(
    const ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next);


/*
 * Notes that the request has reached a location.  A GET there does not count as
 * delegated by the last backend if that backend said that it has executed the
 * request, if the location serves a file, or if an error page has led here.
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
 * Notes that a content handler runs.  The handler counts as a backend itself,
 * unless it turns out to have an upstream.  In that case, pass the return value
 * as was_handled to ngx_http_idempotency_tries_skip() or _start().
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
 * true if this failure counts as the first try, which has sent nothing.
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


/*
 * Decides whether the handler's upstream may run.  If the result is SEND, call
 * ngx_http_idempotency_tries_end() when that upstream ends.
 */

ngx_http_idempotency_try_e
ngx_http_idempotency_tries_start(ngx_http_idempotency_tries_t *tries,
    bool was_handled, const ngx_http_idempotency_try_t *next)
{
    tries->handled = was_handled;

    if (!tries->tried && !(tries->handled && next->sends_get)) {
        tries->by_get = next->sends_get;

    } else if (next->sends_get && (!tries->by_get || next->own_method)) {

        /*
         * This GET only fetches a page.  If the request itself was also sent as
         * a GET, the location must have its own "proxy_method" to count as a
         * page.
         */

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
 * Decides whether a subrequest may run.  After an upstream has ended, an error
 * page's script can use a subrequest to send the request again.  Any other
 * subrequest is part of a handler's own work, and the result is FETCH_PAGE.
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

    /*
     * Allow a resend after an intercepted 404 or 302, which only routes the
     * request.  Do not allow it after a 500, because the backend may have done
     * its work.
     */

    tries->may_resend = (outcome == IDEM_JUDGED_EXECUTED)
                        ? !end->delegated
                          && last.status >= 300 && last.status < 500
                          && last.said == IDEM_JUDGED_NONE
                          && last.configured == IDEM_JUDGED_NONE
                        : outcome != IDEM_JUDGED_UNKNOWN;
}


/*
 * Tells whether a response with this status comes from a handler that has
 * executed the request itself, as Lua or DAV does.  If an upstream had the
 * request before, an error status counts as a mere error page, unless the
 * request was delegated or forwarded.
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
