
/*
 * Decides whether nginx may send an executing request to another backend.
 */


#include "tries.h"


static bool ngx_http_idempotency_tries_allow(
    const ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next);


/*
 * Notes that the request has reached a location.  After "X-Accel-Redirect", a
 * GET may be a mere download, which does not execute the request.  This
 * function assumes so, and clears tries->delegated, in three cases: the last
 * backend said that it has executed the request, the location serves a file, or
 * an "error_page" has led here.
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
 * Notes that a content handler runs, by setting tries->handled.  Returns the
 * flag's old value.  If the handler creates an upstream instead of executing
 * the request itself, pass that value as was_handled to
 * ngx_http_idempotency_tries_skip() or _start().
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
 * Notes that the content handler has created an upstream, but has failed before
 * sending anything.  Returns true if no backend has had the request yet; the
 * failure then counts as the first try.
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
         * Treat this GET as a fetch of content such as an error page, and not
         * as a resend.  If the client's request was itself sent as a GET, this
         * applies only in a location with its own "proxy_method".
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
 * Decides whether a subrequest may run.  It can be refused only if it resends
 * the request, as a script may do after an "error_page".  Returns FETCH_PAGE
 * for a subrequest that is not a resend.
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


/*
 * Notes that an upstream has finished its try of the request, and decides
 * whether a resend is allowed.
 */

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
     * Allow a resend after an intercepted 3xx or 4xx, because a backend uses a
     * status such as 404 or 302 only to route the request elsewhere.  Do not
     * allow it after a 500, because the backend may have done its work.
     */

    tries->may_resend = (outcome == IDEM_JUDGED_EXECUTED)
                        ? !end->delegated
                          && last.status >= 300 && last.status < 500
                          && last.said == IDEM_JUDGED_NONE
                          && last.configured == IDEM_JUDGED_NONE
                        : outcome != IDEM_JUDGED_UNKNOWN;
}


/*
 * Tells whether the response comes from a content handler that has executed the
 * request itself, as Lua or DAV does.  After an upstream has had the request,
 * an error status counts as a mere error page, unless "X-Accel-Redirect" or a
 * subrequest has passed the request on.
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
