
/*
 * The module's handlers for nginx's phases, and the cleanup at a request's end.
 * Each handler runs again in each location that the request reaches.
 */


#include "flow.h"


static ngx_int_t ngx_http_idempotency_guard_here(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_cleanup_request(void *data);
static void ngx_http_idempotency_detach(ngx_http_idempotency_ctx_t *ctx);


/*
 * Runs in both rewrite phases, before nginx's own handler, and notes an
 * internal redirect of an executing request.
 */

ngx_int_t
ngx_http_idempotency_after_redirect(ngx_http_request_t *r)
{
    ngx_str_t                        *target;
    ngx_http_core_loc_conf_t         *clcf;
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_exec_t      *ex;
    ngx_http_idempotency_loc_conf_t  *conf;

    if (!r->internal || r != r->main) {
        return NGX_DECLINED;
    }

    ctx = ngx_http_idempotency_get_ctx(r);
    ex = ctx ? ctx->exec : NULL;

    if (ex) {
        ngx_http_idempotency_unpause(ex);
    }

    if (ctx && r->post_action) {
        /*
         * stop waiting for the store: "post_action" also runs if the client has
         * left during that wait
         */
        ngx_http_idempotency_detach(ctx);
    }

    if (ex == NULL || r->post_action) {
        return NGX_DECLINED;
    }

    if (ex->read_handler) {
        ngx_http_idempotency_ignore_client(ex);
    }

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    /*
     * test for "@" instead of clcf->named, which is not set in a "limit_except"
     * block of a named location
     */

    target = (clcf->name.len && clcf->name.data[0] == '@') ? &clcf->name
                                                           : &r->uri;

    if (!ex->redirected && ngx_http_idempotency_add_hop(ex, target) != NGX_OK) {
        return NGX_ERROR;
    }

    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    ex->scripted |= conf->has_if;

    return NGX_DECLINED;
}


/* Runs before "try_files". */

ngx_int_t
ngx_http_idempotency_after_access(ngx_http_request_t *r)
{
    ngx_uint_t                        i, admitted;
    ngx_http_cleanup_t               *cln;
    ngx_http_idempotency_ctx_t       *ctx;
    ngx_http_idempotency_loc_conf_t  *conf;

    if (r != r->main || r->post_action || ngx_http_idempotency_is_probe(r)) {
        return NGX_DECLINED;
    }

    ctx = ngx_http_idempotency_get_ctx(r);
    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    if (ngx_http_idempotency_note_login(r, conf) != NGX_OK) {
        return NGX_ERROR;
    }

    admitted = ngx_http_idempotency_admitted(r, ctx && ctx->deferred);

    if (ctx == NULL) {

        if (conf->store == NULL) {
            return NGX_DECLINED;
        }

        cln = ngx_http_cleanup_add(r, 0);
        ctx = cln ? ngx_http_idempotency_create_ctx(r, conf) : NULL;

        if (ctx == NULL) {
            return NGX_ERROR;
        }

        cln->handler = ngx_http_idempotency_cleanup_request;
        cln->data = ctx;
    }

    for (i = 0; ctx->exec && i < NGX_HTTP_IDEMPOTENCY_ACCESS; i++) {

        if (conf->access[i]
            && conf->access[i] != ctx->exec->claimed_in->access[i])
        {
            ngx_http_idempotency_keep_hop(ctx->exec);
        }
    }

    if (ctx->state == NGX_HTTP_IDEMPOTENCY_RETRACING && ctx->hop->steps == 1
        && ngx_http_idempotency_ends_hop(r, ctx->hop))
    {
        /* skip "try_files", because a replay does not need the file */

        return ngx_http_idempotency_before_content(r);
    }

    if (ctx->state == NGX_HTTP_IDEMPOTENCY_PASSING && ctx->keyless
        && !ctx->has_id && conf->store && conf->key != ctx->conf->key)
    {
        ngx_http_idempotency_set_state(ctx, NGX_HTTP_IDEMPOTENCY_ROUTING);

        ctx->deferred = 0;
        ctx->body_seen = 0;
    }

    if (ctx->state != NGX_HTTP_IDEMPOTENCY_ROUTING) {
        ngx_http_idempotency_check_enforced(r, ctx);
        return NGX_DECLINED;
    }

    ctx->refused = !admitted;

    return (ngx_http_idempotency_choose_conf(r, ctx) == NGX_OK) ? NGX_DECLINED
                                                                : NGX_ERROR;
}


/* Runs after "try_files", and again when a waiting request is resumed. */

ngx_int_t
ngx_http_idempotency_before_content(ngx_http_request_t *r)
{
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL || r->main->post_action) {
        return NGX_DECLINED;
    }

    if (r == ctx->whoami) {
        return ngx_http_idempotency_check_whoami_method(r);
    }

    if (r != r->main) {
        return ngx_http_idempotency_check_subrequest(r, ctx->exec);
    }

    switch (ctx->state) {

    case NGX_HTTP_IDEMPOTENCY_ROUTING:
        return ngx_http_idempotency_guard_here(r, ctx);

    case NGX_HTTP_IDEMPOTENCY_READING:

        /*
         * the body could not be read, and "error_page" has redirected the
         * request here; let it pass unguarded
         */

        return ngx_http_idempotency_pass(ctx, IDEM_RESULT_BYPASS);

    case NGX_HTTP_IDEMPOTENCY_RETRACING:

        if (--ctx->hop->steps && !ngx_http_idempotency_has_backend(r)) {
            return NGX_DECLINED;
        }

        ngx_http_idempotency_resume(r, ctx,
                                    ngx_http_idempotency_found_record(r, ctx));
        return NGX_DONE;

    case NGX_HTTP_IDEMPOTENCY_EXECUTING:

        if (ctx->exec->redirected
            && ngx_http_idempotency_extend_hop(ctx->exec,
                                       !ngx_http_idempotency_admitted(r, 1))
               != NGX_OK)
        {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }

        ngx_http_idempotency_wrap_handler(r, ctx->exec);

        return NGX_DECLINED;

    case NGX_HTTP_IDEMPOTENCY_PASSING:
        return NGX_DECLINED;

    default:

        /*
         * an "error_page" has redirected a request that Idem was refusing or
         * replaying; do not let it reach a backend
         */

        return (ngx_http_idempotency_has_backend(r)
                && ngx_http_idempotency_guards_method(r, ctx))
               ? NGX_HTTP_INTERNAL_SERVER_ERROR : NGX_DECLINED;
    }
}


/*
 * Starts to guard the request in this location.  If the location may redirect
 * the request, the claim is left to the location that executes it.
 */

static ngx_int_t
ngx_http_idempotency_guard_here(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    ctx->result = IDEM_RESULT_BYPASS;

    if (ctx->off || !ngx_http_idempotency_guards_method(r, ctx)) {
        return NGX_DECLINED;
    }

    if (ngx_http_idempotency_may_redirect(r)) {
        ctx->deferred = 1;
        return NGX_DECLINED;
    }

    if (ngx_http_idempotency_keyless(r, ctx->conf)) {
        ctx->keyless = 1;
        ctx->lacks_key = 1;
        return ngx_http_idempotency_pass(ctx, IDEM_RESULT_BYPASS);
    }

    if (ngx_http_idempotency_spares_body(r, ctx->conf)) {
        return ngx_http_idempotency_pass(ctx, IDEM_RESULT_BYPASS);
    }

    /* the guard needs the whole body, even if gateway/uploads.c would stream */

    r->request_body_no_buffering = 0;

    ctx->result = IDEM_RESULT_NONE;

    if (ngx_http_idempotency_note_lenient(ctx) != NGX_OK) {
        return NGX_ERROR;
    }

    if (ctx->met_token && !ctx->conf->verifier && !ctx->conf->token_off) {
        ngx_http_idempotency_warn(r, ctx->conf->watch,
                                  IDEM_WARN_TOKEN_DROPPED);
    }

    if (r->stream) {

        /*
         * Start to read an HTTP/2 body at once.  Otherwise nginx makes an extra
         * copy of the data that arrives meanwhile, and treats the body as empty
         * after a client error.
         */

        ngx_http_idempotency_read_request(r, ctx);
        return NGX_DONE;
    }

    /* a write event must not restart nginx's phases while we wait */

    r->write_event_handler = ngx_http_request_empty_handler;

    ngx_http_idempotency_turn_join(ctx, NGX_HTTP_IDEMPOTENCY_TURN_CLAIM,
                                   ngx_http_idempotency_read_request);

    return NGX_AGAIN;
}


/*
 * Runs when the request ends in whatever way, after the cleanup of an upstream
 * and before the pool is gone.
 */

static void
ngx_http_idempotency_cleanup_request(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_uint_t  cell;

    ngx_http_idempotency_detach(ctx);

    ngx_http_idempotency_guarded -= ngx_http_idempotency_is_guarded(ctx->state);

    ngx_http_idempotency_watch_end(ctx);

    cell = ctx->conf->observe ? NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED
                              : NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS;

    ngx_http_idempotency_add(ctx->conf->row, cell + ctx->result, 1);
    ngx_http_idempotency_count_route(ctx);

    if (ctx->result == IDEM_RESULT_IN_DOUBT && ctx->exec
        && !ctx->conf->observe
        && (ctx->conf->settings.is_repeatable
            || ngx_strcmp(ctx->exec->cause, IDEM_CAUSE_UNFINISHED) == 0))
    {
        ngx_http_idempotency_add(ctx->conf->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_UNFINISHED, 1);
    }

    if (ctx->counted) {
        ngx_http_idempotency_add(ctx->conf->row,
                                 NGX_HTTP_IDEMPOTENCY_CELL_RUNNING, -1);
    }
}


/*
 * Cancels all of the module's waits and events for the request, so that none
 * resumes it.  It is safe to call this twice.
 */

static void
ngx_http_idempotency_detach(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->observed && ctx->exec == NULL) {
        ngx_http_idempotency_heed_client(ctx->observed);
    }

    if (ctx->waiting && ctx->conf->observe) {
        /*
         * in observe mode, this duplicate has ended before the original
         * request; count it as the replay that it would have waited for
         */
        ctx->result = IDEM_RESULT_REPLAYED;
    }

    ngx_http_idempotency_turn_leave(ctx);
    ngx_http_idempotency_leave_hold(ctx);
    ngx_http_idempotency_peek_cancel(ctx);
    ngx_http_idempotency_waiter_remove(ctx);
    ngx_http_idempotency_ask_restore(ctx->ask);

    if (ctx->exec) {
        ngx_http_idempotency_abandon(ctx->exec);

    } else if (ctx->guard && idem_guard_verdict(ctx->guard) == IDEM_EXECUTE
               && idem_guard_release(ctx->guard) != IDEM_E_INVALID)
    {
        ctx->result = IDEM_RESULT_RELEASED;
    }

    if (ctx->exec ? ctx->exec->evidence.recorded
                  : ctx->state == NGX_HTTP_IDEMPOTENCY_ANSWERED && ctx->guard
                    && idem_guard_verdict(ctx->guard) == IDEM_REPLAY)
    {
        /*
         * do not free the guard: the response points into the guard's record,
         * and may still be read
         */

        return;
    }

    /* store operations that have begun finish even after the guard is freed */

    idem_guard_free(ctx->guard);
    ctx->guard = NULL;
}
