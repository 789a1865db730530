
/*
 * Warnings about scopes, each given once for a location and a configuration.
 *
 * A warning goes to the error log and to the status page.  It is also appended,
 * as JSON, to a memfd that "idem doctor" finds among the master's descriptors:
 * an nginx need not have a status page, and logs are rotated.
 */


#include "counters.h"


/* Of the name of a location, so much is shown. */
#define NGX_HTTP_IDEMPOTENCY_LOCATION_SHOWN  255


typedef struct {
    char       *code;
    ngx_str_t   problem;
    ngx_str_t   cure;
} ngx_http_idempotency_warning_t;


static void ngx_http_idempotency_warnings_cleanup(void *data);
static void ngx_http_idempotency_tell_doctor(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind);
static void ngx_http_idempotency_json_warning(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind);


static ngx_http_idempotency_warning_t  ngx_http_idempotency_warnings[] = {

    [NGX_HTTP_IDEMPOTENCY_NO_RECORD] = {
        "no-record",
        ngx_string("it sends the claim, but a handler succeeded without "
                   "committing idem.finish()"),
        ngx_string("call idem.finish() in every handler, or move that handler "
                   "to a location that does not send $idempotency_claim "
                   "(docs/embed.md)") },

    [NGX_HTTP_IDEMPOTENCY_SCOPE_EXPIRES] = {
        "token-expires",
        ngx_string("it is a token that expires before its record does, so a "
                   "retry with a new token is executed again"),
        ngx_string("use \"idempotency_token /path/to/jwks.json;\" and no "
                   "\"idempotency_scope\" (idem serve: --token)") },

    [NGX_HTTP_IDEMPOTENCY_SCOPE_EMPTY] = {
        "often-empty",
        ngx_string("it is often empty, so callers with equal keys get each "
                   "other's responses"),
        ngx_string("use \"idempotency_scope $account required;\" with a "
                   "variable that names each caller (docs/callers.md)") },

    [NGX_HTTP_IDEMPOTENCY_SCOPE_RENEWED] = {
        "cookie-renewed",
        ngx_string("it is a cookie that the backend renews, so a retry with "
                   "the new cookie is executed again"),
        ngx_string("use \"idempotency_scope $account required;\" with the "
                   "account from \"auth_request\" (docs/callers.md)") },

    [NGX_HTTP_IDEMPOTENCY_TOKEN_DROPPED] = {
        "token-dropped",
        ngx_string("requests come from a location whose \"idempotency_token\" "
                   "does not apply here, so tokens are not verified, and a "
                   "retry with a new token may be executed again"),
        ngx_string("repeat \"idempotency_token\" and its scope in this "
                   "location, or write \"idempotency_token off;\" in it") }
};


ngx_int_t
ngx_http_idempotency_add_watch(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_core_loc_conf_t          *clcf;
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    /* "if" and "limit_except" share the very name of their location */

    for (watch = clcf->noname ? mcf->watches : NULL; watch; watch = watch->next)
    {
        if (watch->location.data == clcf->name.data) {
            conf->watch = watch;
            return NGX_OK;
        }
    }

    watch = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_watch_t));
    if (watch == NULL) {
        return NGX_ERROR;
    }

    watch->server = conf->row->zone;
    watch->location.data = clcf->name.len ? clcf->name.data : (u_char *) "";
    watch->location.len = ngx_min(clcf->name.len,
                                  NGX_HTTP_IDEMPOTENCY_LOCATION_SHOWN);

    watch->next = mcf->watches;
    mcf->watches = watch;
    conf->watch = watch;

    return NGX_OK;
}


/* No zone of nginx: a reload begins anew, for it may have mended the scope. */

ngx_int_t
ngx_http_idempotency_prepare_warnings(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_atomic_t                  *said;
    ngx_pool_cleanup_t            *cln;
    ngx_http_idempotency_watch_t  *watch;

    static ngx_str_t  host = ngx_string("host");
    static ngx_str_t  server_name = ngx_string("server_name");

    if (mcf->watches == NULL) {
        return NGX_OK;
    }

    mcf->host = ngx_http_get_variable_index(cf, &host);
    mcf->server_name = ngx_http_get_variable_index(cf, &server_name);

    for (watch = mcf->watches; watch; watch = watch->next) {
        mcf->said.size += NGX_HTTP_IDEMPOTENCY_WARNINGS * sizeof(ngx_atomic_t);
    }

    mcf->said.log = cf->log;
    cln = ngx_pool_cleanup_add(cf->pool, 0);

    if (mcf->host == NGX_ERROR || mcf->server_name == NGX_ERROR || cln == NULL
        || ngx_shm_alloc(&mcf->said) != NGX_OK)
    {
        return NGX_ERROR;
    }

    said = (ngx_atomic_t *) mcf->said.addr;

    for (watch = mcf->watches; watch; watch = watch->next) {
        watch->said = said;
        said += NGX_HTTP_IDEMPOTENCY_WARNINGS;
    }

    cln->handler = ngx_http_idempotency_warnings_cleanup;
    cln->data = mcf;

    /* cli/doctor_scopes.c knows this name */

    mcf->doctor = memfd_create("idempotency-scopes", MFD_CLOEXEC);

    if (mcf->doctor == -1 || fcntl(mcf->doctor, F_SETFL, O_APPEND) == -1) {
        ngx_log_error(NGX_LOG_WARN, cf->log, ngx_errno,
                      "idempotency: \"idem doctor\" will miss warnings about "
                      "scopes");
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_warnings_cleanup(void *data)
{
    ngx_http_idempotency_main_conf_t  *mcf = data;

    mcf->said.log = ngx_cycle->log;
    ngx_shm_free(&mcf->said);

    if (mcf->doctor != -1) {
        (void) ngx_close_file(mcf->doctor);
    }
}


void
ngx_http_idempotency_warn(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_http_idempotency_warning_e kind)
{
    ngx_log_t  log;

    if (watch->said[kind] || !ngx_atomic_cmp_set(&watch->said[kind], 0, 1)) {
        return;
    }

    /*
     * An error, because a stock "error_log" shows nothing less.  Without the
     * handler that adds the request line, which may hold the token.
     */

    log = *r->connection->log;
    log.handler = NULL;

    ngx_log_error(NGX_LOG_ERR, &log, 0,
                  kind == NGX_HTTP_IDEMPOTENCY_NO_RECORD
                  ? "idempotency: location \"%V\" of server \"%V\" can "
                    "execute a request twice: %V; %V"
                  : "idempotency: the scope of location \"%V\" of server "
                    "\"%V\" will not hold: %V; %V",
                  &watch->location, &watch->server,
                  &ngx_http_idempotency_warnings[kind].problem,
                  &ngx_http_idempotency_warnings[kind].cure);

    ngx_http_idempotency_tell_doctor(r, watch, kind);
}


static void
ngx_http_idempotency_tell_doctor(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind)
{
    ngx_buf_t                         *b;
    ngx_http_idempotency_text_t        text;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    /* one warning fits into one chunk, so one write() appends it whole */

    text = (ngx_http_idempotency_text_t) { .pool = r->pool };
    ngx_http_idempotency_json_warning(&text, watch, kind);

    b = text.buf;

    if (text.failed
        || ngx_write_fd(mcf->doctor, b->pos, b->last - b->pos) != text.len)
    {
        ngx_log_error(NGX_LOG_WARN, ngx_cycle->log, ngx_errno,
                      "idempotency: \"idem doctor\" will miss warnings about "
                      "scopes");
    }
}


/* The elements of an array. */

void
ngx_http_idempotency_json_warnings(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                     kind, n;
    ngx_http_idempotency_watch_t  *watch;

    n = 0;

    for (watch = mcf->watches; watch; watch = watch->next) {

        for (kind = 0; kind < NGX_HTTP_IDEMPOTENCY_WARNINGS; kind++) {

            if (watch->said[kind]) {
                ngx_http_idempotency_print(text, n++ ? "," : "");
                ngx_http_idempotency_json_warning(text, watch, kind);
            }
        }
    }
}


static void
ngx_http_idempotency_json_warning(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_watch_t *watch, ngx_uint_t kind)
{
    ngx_http_idempotency_warning_t  *warning;

    warning = &ngx_http_idempotency_warnings[kind];

    ngx_http_idempotency_print(text, "{\"code\":\"%s\",\"server\":",
                               warning->code);
    ngx_http_idempotency_print_json(text, &watch->server);
    ngx_http_idempotency_print(text, ",\"location\":");
    ngx_http_idempotency_print_text(text, &watch->location);
    ngx_http_idempotency_print(text, ",\"problem\":");
    ngx_http_idempotency_print_json(text, &warning->problem);
    ngx_http_idempotency_print(text, ",\"cure\":");
    ngx_http_idempotency_print_json(text, &warning->cure);
    ngx_http_idempotency_print(text, "}");
}
