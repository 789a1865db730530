
/*
 * Handles a request to "idempotency_admin": checks its token, runs the
 * operation, and sends the answer.
 */


#include "admin.h"


typedef struct {
    /* must be first: the callbacks cast the task to this struct */
    struct idem_admin_task   task;
    ngx_http_request_t      *request;
} ngx_http_idempotency_admin_ctx_t;


static ngx_int_t ngx_http_idempotency_admin_page(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_admin_refuse(ngx_http_request_t *r);
static void ngx_http_idempotency_admin_body_handler(ngx_http_request_t *r);
static ngx_int_t ngx_http_idempotency_admin_start(ngx_http_request_t *r,
    struct idem_admin_task *task);
static void ngx_http_idempotency_admin_audit(struct idem_admin_task *task,
    bool confirmed);
static void ngx_http_idempotency_admin_done(struct idem_admin_task *task);
static void ngx_http_idempotency_admin_cleanup(void *data);


ngx_int_t
ngx_http_idempotency_admin_handler(ngx_http_request_t *r)
{
    ngx_int_t                         rc;
    ngx_str_t                         path;
    ngx_http_idempotency_loc_conf_t  *lcf;

    static ngx_str_t  html = ngx_string("text/html");
    static ngx_str_t  json = ngx_string("application/json");
    static ngx_str_t  status = ngx_string("status");

    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    /*
     * check the location's prefix again, because "rewrite ... break" may have
     * changed the URI
     */

    if (r != r->main
        || !ngx_http_idempotency_after(&r->uri,
                                       (char *) lcf->admin->prefix.data, &path))
    {
        return NGX_HTTP_NOT_FOUND;
    }

    if (path.len == 0
        && ngx_http_idempotency_quality(r, &html)
           >= ngx_http_idempotency_quality(r, &json))
    {
        return ngx_http_idempotency_admin_page(r);
    }

    if (!ngx_http_idempotency_admin_has_token(r, lcf->admin)) {
        return ngx_http_idempotency_admin_refuse(r);
    }

    ngx_http_idempotency_watch_admin(r);

    if (path.len == 0 || ngx_http_idempotency_equal(&path, &status)) {
        return ngx_http_idempotency_status_json(r);
    }

    rc = ngx_http_read_client_request_body(r,
                                      ngx_http_idempotency_admin_body_handler);

    return rc >= NGX_HTTP_SPECIAL_RESPONSE ? rc : NGX_DONE;
}


/*
 * Sends the admin page.  It needs no token, because it contains no data; it
 * asks the user for the token.
 */

static ngx_int_t
ngx_http_idempotency_admin_page(ngx_http_request_t *r)
{
    ngx_int_t                          rc;
    ngx_http_idempotency_text_t        text = { .pool = r->pool };
    ngx_http_idempotency_main_conf_t  *mcf;

    rc = ngx_http_idempotency_only_get(r);
    if (rc != NGX_OK) {
        return rc;
    }

    if (ngx_http_idempotency_add_field(r, "Cache-Control", "no-store")
        != NGX_OK)
    {
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    ngx_http_idempotency_status_page(r, &text);

    return ngx_http_idempotency_send_page(r, &text, "text/html; charset=utf-8",
                                          (char *) mcf->status_policy.data);
}


static ngx_int_t
ngx_http_idempotency_admin_refuse(ngx_http_request_t *r)
{
    ngx_int_t                 rc;
    struct idem_admin_answer  answer = { 0 };

    rc = ngx_http_discard_request_body(r);
    if (rc != NGX_OK) {
        return rc;
    }

    idem_admin_refuse(&answer, NGX_HTTP_UNAUTHORIZED, "unauthorized",
                      "The admin token is missing or wrong. Send it as "
                      "\"Authorization: Bearer TOKEN\".");

    rc = ngx_http_idempotency_admin_send(r, &answer);

    json_decref(answer.body);

    return rc;
}


static void
ngx_http_idempotency_admin_body_handler(ngx_http_request_t *r)
{
    ngx_http_cleanup_t                *cln;
    ngx_http_idempotency_admin_ctx_t  *ctx;

    ctx = ngx_pcalloc(r->pool, sizeof(ngx_http_idempotency_admin_ctx_t));
    cln = ngx_http_cleanup_add(r, 0);

    if (ctx == NULL || cln == NULL) {
        ngx_http_finalize_request(r, NGX_HTTP_INTERNAL_SERVER_ERROR);
        return;
    }

    ctx->request = r;

    cln->handler = ngx_http_idempotency_admin_cleanup;
    cln->data = &ctx->task;

    ngx_http_finalize_request(r,
                              ngx_http_idempotency_admin_start(r, &ctx->task));
}


static ngx_int_t
ngx_http_idempotency_admin_start(ngx_http_request_t *r,
    struct idem_admin_task *task)
{
    int                               status;
    ngx_int_t                         rc;
    struct idem_admin_message         message;
    ngx_http_idempotency_store_t     *store;
    ngx_http_idempotency_loc_conf_t  *lcf;

    lcf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);
    store = lcf->admin->store;

    rc = ngx_http_idempotency_admin_read(r, lcf->admin, &message);
    if (rc != NGX_OK) {
        return rc;
    }

    if (!idem_admin_request_parse(&task->request, &message, &task->answer)) {
        return ngx_http_idempotency_admin_send(r, &task->answer);
    }

    status = ngx_http_idempotency_store_open(store, r->connection->log);

    if (status != IDEM_OK) {
        idem_admin_fail(&task->answer, status);
        return ngx_http_idempotency_admin_send(r, &task->answer);
    }

    task->request.host = store->warnings->registry->host;
    task->loop = store->env.loop;
    task->store = store->env.store;
    task->store_name = (char *) store->name.data;
    task->timeout_ms = store->timeout;
    task->has_keyring = (store->keyring != NULL);
    task->secret = lcf->admin->token_hash;
    task->audit = ngx_http_idempotency_admin_audit;
    task->done = ngx_http_idempotency_admin_done;

    idem_admin_task_start(task);

    /* a task is short, so it goes on if the client leaves */

    r->write_event_handler = ngx_http_request_empty_handler;
    r->main->count++;

    return NGX_DONE;
}


/*
 * Logs an operator's change of a key.  The log level is "error", because by
 * default nginx logs nothing below that level.
 */

static void
ngx_http_idempotency_admin_audit(struct idem_admin_task *task, bool confirmed)
{
    char                        id[IDEM_ID_TEXT_LEN];
    u_char                      deed[64];
    ngx_connection_t           *c;
    ngx_http_request_t         *r;
    struct idem_admin_request  *request;

    r = ((ngx_http_idempotency_admin_ctx_t *) task)->request;
    c = r->connection;
    request = &task->request;

    idem_id_text(&request->id, id);

    ngx_sprintf(deed, request->verb == IDEM_ADMIN_RELEASE
                      ? "released%Z" : "given a response with status %ud%Z",
                request->draft.response.status);

    ngx_log_error(NGX_LOG_ERR, c->log, 0,
                  "idempotency admin: key %s of store \"%s\" %s %s by %V "
                  "(it was %s%s%s), who: \"%s\", why: \"%s\"",
                  id, task->store_name, confirmed ? "was" : "may have been",
                  deed, &c->addr_text, task->former_state,
                  task->former_doubt.cause[0] ? ", cause " : "",
                  task->former_doubt.cause, request->who, request->why);
}


static void
ngx_http_idempotency_admin_done(struct idem_admin_task *task)
{
    ngx_connection_t    *c;
    ngx_http_request_t  *r;

    r = ((ngx_http_idempotency_admin_ctx_t *) task)->request;
    c = r->connection;

    ngx_http_finalize_request(r,
                            ngx_http_idempotency_admin_send(r, &task->answer));
    ngx_http_run_posted_requests(c);
}


static void
ngx_http_idempotency_admin_cleanup(void *data)
{
    idem_admin_task_deinit(data);
}
