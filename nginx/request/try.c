
/*
 * The content handler of an execution.  It runs the location's own handler, and
 * lets that handler's upstream send the request only if base/tries.c allows it.
 * By wrapping the handler, we see what nginx is about to send, and need not
 * guess that from the configuration.
 *
 * ngx_http_upstream_init() does nothing while r->aio is set.  So the upstream
 * of any module is paused before it has looked into a cache or sent a byte.
 */


#include "request.h"


static ngx_int_t ngx_http_idempotency_content_handler(ngx_http_request_t *r);
static void ngx_http_idempotency_start_upstream(ngx_http_request_t *r,
    ngx_http_upstream_t *u, ngx_http_idempotency_exec_t *ex, bool was_handled);
static ngx_uint_t ngx_http_idempotency_sends_get(ngx_http_request_t *r,
    ngx_http_upstream_t *u);
static ngx_int_t ngx_http_idempotency_refuse_resend(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static void ngx_http_idempotency_log_resend(ngx_http_request_t *r);
static void ngx_http_idempotency_log_second_backend(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_create_request(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_write_request(void *data,
    ngx_chain_t *in);
static ngx_int_t ngx_http_idempotency_reinit_request(ngx_http_request_t *r);
static void ngx_http_idempotency_finalize_request(ngx_http_request_t *r,
    ngx_int_t rc);


/*
 * Wraps the current location's content handler in
 * ngx_http_idempotency_content_handler(), which prevents unsafe resends.
 * Called in each location that the execution reaches.
 */

void
ngx_http_idempotency_wrap_handler(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    ngx_http_idempotency_stop_t  stop = {
        .is_get = (r->method == NGX_HTTP_GET),
        .after_error = r->error_page,
        .serves_file = !r->content_handler
                       && !ngx_http_idempotency_is_directory(r),
        .said_executed = (ex->evidence.said == IDEM_JUDGED_EXECUTED)
    };

    ngx_http_idempotency_tries_reach(&ex->tries, &stop);

    if (r->content_handler == NULL) {

        if (ngx_http_idempotency_has_backend(r)) {
            (void) ngx_http_idempotency_tries_run_handler(&ex->tries);
        }

    } else if (r->content_handler != ngx_http_idempotency_content_handler) {
        ex->original.content_handler = r->content_handler;
        r->content_handler = ngx_http_idempotency_content_handler;
    }
}


static ngx_int_t
ngx_http_idempotency_content_handler(ngx_http_request_t *r)
{
    bool                          was_handled;
    ngx_int_t                     rc;
    ngx_uint_t                    paused;
    ngx_http_upstream_t          *u, *before;
    ngx_http_idempotency_exec_t  *ex;

    ex = ngx_http_idempotency_get_exec(r->main);

    if (r != r->main) {

        /*
         * nginx has cloned the request to fetch another slice or to update a
         * cache; refuse the clone if it would execute the request again
         */

        if (ex->tries.page || ex->conf->observe) {
            return ex->original.content_handler(r);
        }

        ngx_http_idempotency_log_resend(r);
        return NGX_ERROR;
    }

    before = r->upstream;
    was_handled = ngx_http_idempotency_tries_run_handler(&ex->tries);

    ex->error_page |= ngx_http_idempotency_has_error_page(r,
                                                        NGX_HTTP_BAD_GATEWAY)
                      || ngx_http_idempotency_has_error_page(r,
                                                   NGX_HTTP_GATEWAY_TIME_OUT);
    ex->paused = 1;
    r->aio = 1;

    rc = ex->original.content_handler(r);

    /* ex->paused is already 0 if the handler has responded or redirected */

    paused = ex->paused;
    ngx_http_idempotency_unpause(ex);

    u = r->upstream;

    if (!paused || u == before || u->request_bufs) {
        return rc;
    }

    if (rc == NGX_DONE) {
        ngx_http_idempotency_start_upstream(r, u, ex, was_handled);

    } else if (ngx_http_idempotency_tries_skip(&ex->tries, was_handled)) {
        ex->upstream = u;
    }

    return rc;
}


static void
ngx_http_idempotency_start_upstream(ngx_http_request_t *r,
    ngx_http_upstream_t *u, ngx_http_idempotency_exec_t *ex, bool was_handled)
{
    ngx_http_upstream_conf_t          conf;
    ngx_http_idempotency_try_t        next;
    ngx_http_idempotency_loc_conf_t  *lcf;

    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    next.sends_get = ngx_http_idempotency_sends_get(r, u);
    next.own_method = (lcf->proxy_method
                       && lcf->proxy_method != ex->claimed_in->proxy_method);
    next.wants_resends = ngx_http_idempotency_wants_resends(ex->conf, u->conf);
    next.responding = (ex->state != NGX_HTTP_IDEMPOTENCY_TRYING);
    next.observing = ex->conf->observe;

    switch (ngx_http_idempotency_tries_start(&ex->tries, was_handled, &next)) {

    case NGX_HTTP_IDEMPOTENCY_SEND:
        break;

    case NGX_HTTP_IDEMPOTENCY_FETCH_PAGE:
        ngx_http_upstream_init(r);
        return;

    default:
        ngx_http_finalize_request(r, ngx_http_idempotency_refuse_resend(r, ex));
        return;
    }

    ngx_http_idempotency_log_second_backend(r, ex);
    ngx_http_idempotency_keep_hop(ex);

    ex->upstream = u;
    ex->noted = r->upstream_states ? r->upstream_states->nelts : 0;

    ex->original.method = r->method;
    ex->original.reinit_request = u->reinit_request;
    ex->original.finalize_request = u->finalize_request;

    u->reinit_request = ngx_http_idempotency_reinit_request;
    u->finalize_request = ngx_http_idempotency_finalize_request;

    /*
     * change these settings now, in a temporary copy of u->conf;
     * create_request() would be too late, because nginx reads them before
     * calling it
     */

    conf = *u->conf;
    conf.ignore_client_abort = 1;

    if (!ex->conf->observe) {
#if (NGX_HTTP_CACHE)
        conf.cache = 0;
#endif
        conf.store = 0;
    }

    ex->original.conf = u->conf;
    ex->original.create_request = u->create_request;

    u->conf = &conf;
    u->create_request = ngx_http_idempotency_create_request;

    ngx_http_upstream_init(r);

    if (u->conf == &conf) {
        u->conf = ex->original.conf;
    }
}


/*
 * Tells whether the upstream will send a GET.  "error_page" and
 * "X-Accel-Redirect" change the method to GET, but "proxy_method" or a
 * parameter REQUEST_METHOD may restore the client's method.
 */

static ngx_uint_t
ngx_http_idempotency_sends_get(ngx_http_request_t *r, ngx_http_upstream_t *u)
{
    u_char     *p, *last;
    ngx_str_t   method;

    static char  param[] = "REQUEST_METHOD";

    method = r->method_name;

    if (u->schema.len >= 4
        && ngx_strncasecmp(u->schema.data, (u_char *) "http", 4) == 0)
    {
        method = ngx_http_idempotency_proxy_method(r);

    } else if (r->internal && !u->conf->preserve_output) {

        /*
         * FastCGI's and similar parameters are visible only in a serialized
         * request, so create such a request, search it, and discard it
         */

        if (u->create_request(r) != NGX_OK) {
            return 0;
        }

        p = u->request_bufs->buf->pos;
        last = u->request_bufs->buf->last;

        u->request_bufs = NULL;

        while ((p = memmem(p, last - p, param, sizeof(param) - 1))) {

            /* uwsgi puts a length before the value, SCGI a NUL */

            for (p += sizeof(param) - 1; p < last && *p < ' '; p++) {
                /* void */
            }

            method.data = p;
            method.len = ngx_min(last - p, 3);

            if (!ngx_http_idempotency_key_is(method, "GET")) {
                return 0;
            }
        }
    }

    return ngx_http_idempotency_key_is(method, "GET");
}


/* Refuses a subrequest that would send the request a second time. */

ngx_int_t
ngx_http_idempotency_check_subrequest(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    ngx_http_idempotency_try_t  next = { 0 };

    if (ex == NULL || r->background || r->method != ex->original.method) {
        return NGX_DECLINED;
    }

    next.sends_get = (r->method == NGX_HTTP_GET);
    next.observing = ex->conf->observe;

    /*
     * the response counts as begun only if it comes from an upstream, because a
     * script may begin its own response before it passes the request on
     */

    next.responding = (ex->state != NGX_HTTP_IDEMPOTENCY_TRYING
                       && ex->upstreamed);

    if (ngx_http_idempotency_tries_forward(&ex->tries, &next)
        != NGX_HTTP_IDEMPOTENCY_REFUSE)
    {
        return NGX_DECLINED;
    }

    ngx_http_idempotency_log_resend(r);

    return NGX_HTTP_BAD_GATEWAY;
}


/* Tells whether the guarded location or the upstream asks for resends. */

ngx_uint_t
ngx_http_idempotency_wants_resends(ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_upstream_conf_t *ucf)
{
    return conf->in_doubt == IDEM_HTTP_DOUBT_RETRY
           || (ucf->next_upstream & NGX_HTTP_UPSTREAM_FT_NON_IDEMPOTENT);
}


/*
 * Refuses to resend the request.  The client gets the response that it would
 * have got without the "error_page".
 */

static ngx_int_t
ngx_http_idempotency_refuse_resend(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    struct idem_http_ending  ending;

    ngx_http_idempotency_log_resend(r);

    r->error_page = 1;
    ex->error_page = 0;

    ending = ngx_http_idempotency_describe_ending(ex);

    if (ex->state == NGX_HTTP_IDEMPOTENCY_DELIVERING && !r->filter_finalize
        && idem_http_doubt_is_final(&ex->conf->rules, &ending))
    {
        return ngx_http_idempotency_replace_by_doubt(ex);
    }

    return ex->failure ? ex->failure : NGX_HTTP_BAD_GATEWAY;
}


static void
ngx_http_idempotency_log_resend(ngx_http_request_t *r)
{
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                  "idempotency: location \"%V\" is not allowed to send the "
                  "request again, because a backend may have executed it; if "
                  "that location only fetches a page, set \"proxy_method GET\" "
                  "there",
                  &clcf->name);
}


/*
 * Warns if a request that counts as executed goes to a second backend after an
 * error.  "nginx -t" also warns of this, if it can work out the redirects.
 */

static void
ngx_http_idempotency_log_second_backend(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    u_char                           status[NGX_INT_T_LEN];
    ngx_http_core_loc_conf_t        *clcf;
    ngx_http_idempotency_warning_t   warning = { 0 };

    if (ex->failure == 0 || ex->failure == NGX_HTTP_NOT_FOUND) {
        return;
    }

    if (idem_http_judge_last_try(&ex->conf->rules, &ex->evidence)
        != IDEM_JUDGED_EXECUTED)
    {
        return;
    }

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    warning.kind = IDEM_WARN_REQUEST_RESENT;
    warning.subject.data = status;
    warning.subject.len = ngx_sprintf(status, "%i", ex->failure) - status;
    warning.detail = clcf->name;
    warning.log = r->connection->log;

    ngx_http_idempotency_raise(ex->conf->watch->warnings, &warning);
}


static ngx_int_t
ngx_http_idempotency_create_request(ngx_http_request_t *r)
{
    ngx_http_upstream_t          *u;
    ngx_http_idempotency_exec_t  *ex;

    ex = ngx_http_idempotency_get_exec(r);
    u = r->upstream;

    /*
     * restore u->conf, because newer versions of nginx find idle connections by
     * this pointer
     */

    u->conf = ex->original.conf;

    if (ex->original.create_request(r) != NGX_OK
        || ngx_http_idempotency_watch_frames(u, ex) != NGX_OK)
    {
        return NGX_ERROR;
    }

    /*
     * do not wrap the writer for HTTP/2, which has its own; an HTTP/2 backend
     * refuses an upload without closing the connection
     */

    if (u->output.output_filter == NULL) {
        u->output.output_filter = ngx_http_idempotency_write_request;
        u->output.filter_ctx = &u->writer;
    }

    ngx_http_idempotency_watch_timeouts(u, ex);

    /*
     * mark the method as LOCK, because ngx_http_upstream_next() may repeat a
     * request that was already sent, unless it is a POST, PATCH or LOCK
     */

    if (!(r->method & (NGX_HTTP_POST|NGX_HTTP_PATCH)) && !ex->conf->observe
        && !ngx_http_idempotency_wants_resends(ex->conf, u->conf))
    {
        r->method |= NGX_HTTP_LOCK;
    }

    return NGX_OK;
}


/*
 * Writes the request to the backend.  Many servers refuse an upload at once and
 * close the connection, so the write fails.  If their response is already in
 * the socket, this returns NGX_AGAIN, so that the read event handles it.
 */

static ngx_int_t
ngx_http_idempotency_write_request(void *data, ngx_chain_t *in)
{
    ngx_chain_writer_ctx_t  *writer = data;

    u_char             byte;
    ngx_int_t          rc;
    ngx_connection_t  *c;

    c = writer->connection;

    if (!c->write->error) {
        rc = ngx_chain_writer(writer, in);

        if (rc != NGX_ERROR || !c->write->error
            || recv(c->fd, &byte, 1, MSG_PEEK) != 1)
        {
            return rc;
        }

        /*
         * note the reset: the write has consumed the socket's error, so the
         * read will see a normal end of file
         */

        ngx_http_idempotency_get_exec(c->data)->reset = 1;
    }

    c->write->ready = 0;

    return NGX_AGAIN;
}


/*
 * Notes the previous try before nginx starts the next one, because
 * ngx_http_upstream_reinit() clears the previous response's header fields.
 */

static ngx_int_t
ngx_http_idempotency_reinit_request(ngx_http_request_t *r)
{
    ngx_http_idempotency_exec_t  *ex;

    ex = ngx_http_idempotency_get_exec(r);

    ngx_http_idempotency_note_tries(ex, r->upstream_states->nelts - 1);

    return ex->original.reinit_request(r);
}


/*
 * Notes how the upstream has ended, before nginx follows any internal redirect.
 * rc is NGX_DECLINED if the backend sent "X-Accel-Redirect".
 */

static void
ngx_http_idempotency_finalize_request(ngx_http_request_t *r, ngx_int_t rc)
{
    ngx_http_idempotency_exec_t     *ex;
    ngx_http_idempotency_try_end_t   end;

    ex = ngx_http_idempotency_get_exec(r);

    r->method = ex->original.method;

    ex->original.finalize_request(r, rc);

    ngx_http_idempotency_note_tries(ex, r->upstream_states->nelts);

    ex->failure = (rc >= NGX_HTTP_SPECIAL_RESPONSE) ? rc : 0;

    end.rules = &ex->conf->rules.outcomes;
    end.evidence = &ex->evidence;
    end.delegated = (rc == NGX_DECLINED);
    end.after_error = r->error_page;
    end.wants_resends = ngx_http_idempotency_wants_resends(ex->conf,
                                                           r->upstream->conf);
    end.responding = (ex->state != NGX_HTTP_IDEMPOTENCY_TRYING);

    ngx_http_idempotency_tries_end(&ex->tries, &end);
}
