
/*
 * The log variables that describe the guarding location: its store and its
 * warnings.  Every log line has them, so "idem report" can work from any part
 * of a log.
 */


#include "log.h"
#include "../../src/formats/jwt_hints.h"
#include "../../src/stores/address.h"


#define NGX_HTTP_IDEMPOTENCY_WARNINGS_LEN  2048

/* "idem serve" truncates a longer list of warnings when it logs to a pipe. */
#define NGX_HTTP_IDEMPOTENCY_WARNINGS_CUT  256


typedef struct {
    enum idem_warning   kind;
    const char         *subject;
} ngx_http_idempotency_logged_warning_t;


static ngx_uint_t ngx_http_idempotency_list_warnings(
    ngx_http_idempotency_warnings_t *set,
    ngx_http_idempotency_logged_warning_t *list);
static ngx_uint_t ngx_http_idempotency_token_expires(
    ngx_http_idempotency_ctx_t *ctx);
static size_t ngx_http_idempotency_join_warnings(u_char *text,
    ngx_http_idempotency_logged_warning_t *list, ngx_uint_t n,
    ngx_uint_t with_subjects);


/* Gives the only value of "idempotency_defaults". */

ngx_int_t
ngx_http_idempotency_logged_defaults(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ctx) {
        ngx_http_idempotency_set_text(value, "0.5");
    }

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_logged_store(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    char                           address[ADDRESS_MAX];
    ngx_http_idempotency_store_t  *store;

    if (ctx == NULL) {
        return NGX_OK;
    }

    store = ctx->conf->store;

    if (store->logged.len == 0) {

        if (store->uri.len) {
            (void) idem_address_public((char *) store->uri.data, store->uri.len,
                                       address);

        } else {
            (void) snprintf(address, sizeof(address), "%s:%s",
                            store->kind->name,
                            store->path.len ? store->parsed.address : "");
        }

        if (ngx_http_idempotency_format(ngx_cycle->pool, &store->logged,
                                        ngx_strlen(address), "%s", address)
            != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    *value = store->logged;

    return NGX_OK;
}


ngx_int_t
ngx_http_idempotency_logged_warnings(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    u_char      text[NGX_HTTP_IDEMPOTENCY_WARNINGS_LEN];
    size_t      len;
    ngx_uint_t  n;

    ngx_http_idempotency_loc_conf_t        *conf;
    ngx_http_idempotency_main_conf_t       *mcf;
    ngx_http_idempotency_logged_warning_t   list[3 * IDEM_WARN_COUNT + 1];

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    n = ngx_http_idempotency_list_warnings(mcf->registry->gateway, list);

    conf = ctx ? ctx->conf
               : ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    if (conf->watch) {
        n += ngx_http_idempotency_list_warnings(conf->watch->warnings,
                                                list + n);
        n += ngx_http_idempotency_list_warnings(conf->store->warnings,
                                                list + n);
    }

    if (ctx && ngx_http_idempotency_token_expires(ctx)) {
        list[n].kind = IDEM_WARN_TOKEN_EXPIRES;
        list[n++].subject = "";
    }

    if (n == 0) {
        return NGX_OK;
    }

    len = ngx_http_idempotency_join_warnings(text, list, n, 1);

    if (len > NGX_HTTP_IDEMPOTENCY_WARNINGS_CUT) {
        len = ngx_http_idempotency_join_warnings(text, list, n, 0);
    }

    return ngx_http_idempotency_format(r->pool, value, len, "%*s", len, text);
}


/* Writes the set's active warnings to the list, and returns their number. */

static ngx_uint_t
ngx_http_idempotency_list_warnings(ngx_http_idempotency_warnings_t *set,
    ngx_http_idempotency_logged_warning_t *list)
{
    ngx_uint_t  kind, n, count;

    n = 0;
    count = set->raised->count;

    for (kind = 0; n < count && kind < IDEM_WARN_COUNT; kind++) {
        if (ngx_http_idempotency_holds(set, kind)) {
            list[n].kind = kind;
            list[n++].subject =
                             ngx_http_idempotency_get_texts(set, kind)->subject;
        }
    }

    return n;
}


/*
 * Tells whether, in observe mode, the scope holds a JWT that expires before the
 * record does.  The location's detector of mistakes (conf->watch) skips this
 * check if a pin ties the key to its caller.  It then gives a different
 * warning, and only after a retry has been refused.
 */

static ngx_uint_t
ngx_http_idempotency_token_expires(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    return conf->observe && ctx->has_id
           && !conf->silenced->has[IDEM_WARN_TOKEN_EXPIRES]
           && !ngx_http_idempotency_holds(conf->watch->warnings,
                                          IDEM_WARN_TOKEN_EXPIRES)
           && ctx->request->headers_out.status < NGX_HTTP_BAD_REQUEST
           && idem_jwt_expires(ngx_http_idempotency_bytes(&ctx->scope))
              < ngx_time() + (time_t) (conf->settings.ttl_ms / 1000);
}


/* Writes "CODE" or "CODE=SUBJECT" with ";" between them, the worst first. */

static size_t
ngx_http_idempotency_join_warnings(u_char *text,
    ngx_http_idempotency_logged_warning_t *list, ngx_uint_t n,
    ngx_uint_t with_subjects)
{
    u_char      *p, *last;
    ngx_uint_t   i, harm;

    p = text;
    last = text + NGX_HTTP_IDEMPOTENCY_WARNINGS_LEN;

    for (harm = IDEM_HARM_LEAK; harm <= IDEM_HARM_NOTE; harm++) {
        for (i = 0; i < n; i++) {

            if (idem_warnings[list[i].kind].harm != harm) {
                continue;
            }

            p = ngx_slprintf(p, last, "%s%s", p > text ? ";" : "",
                             idem_warning_code(list[i].kind));

            if (with_subjects && list[i].subject[0]) {
                p = ngx_slprintf(p, last, "=%*s", strcspn(list[i].subject, ";"),
                                 list[i].subject);
            }
        }
    }

    return p - text;
}
