
/*
 * The log's variables for the location that guards a request: its level, its
 * store and its warnings.  Every line has them, so any part of a log is enough
 * for "idem report".
 */


#include "log.h"
#include "../../src/formats/jwt_hints.h"
#include "../../src/stores/address.h"


#define NGX_HTTP_IDEMPOTENCY_WARNINGS_LEN  1024


static ngx_uint_t ngx_http_idempotency_warning_holds(
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t kind);


ngx_int_t
ngx_http_idempotency_logged_defaults(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    if (ctx) {
        ngx_http_idempotency_set_text(value,
                                 idem_level_names[ctx->conf->defaults->level]);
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


/* "CODE" or "CODE=SUBJECT" for each, with ";" between them. */

ngx_int_t
ngx_http_idempotency_logged_warnings(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    u_char      *p, text[NGX_HTTP_IDEMPOTENCY_WARNINGS_LEN];
    ngx_uint_t   kind;
    const char  *subject;

    p = text;

    for (kind = 0; ctx && kind < IDEM_WARN_COUNT; kind++) {

        if (ctx->conf->silenced->has[kind]
            || !ngx_http_idempotency_warning_holds(ctx, kind))
        {
            continue;
        }

        atomic_thread_fence(memory_order_acquire);

        subject = (kind < IDEM_WARN_ROUTE_COUNT)
                  ? ctx->conf->watch->said[kind].subject : "";

        p = ngx_slprintf(p, text + sizeof(text), "%s%s%s%s",
                         p > text ? ";" : "", idem_warning_code(kind),
                         subject[0] ? "=" : "", subject);
    }

    if (p == text) {
        return NGX_OK;
    }

    return ngx_http_idempotency_format(r->pool, value, p - text, "%*s",
                                       (size_t) (p - text), text);
}


static ngx_uint_t
ngx_http_idempotency_warning_holds(ngx_http_idempotency_ctx_t *ctx,
    ngx_uint_t kind)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    if (kind < IDEM_WARN_ROUTE_COUNT && conf->watch->said[kind].given) {
        return 1;
    }

    switch (kind) {

    case IDEM_WARN_TOKEN_EXPIRES:

        /* with a pin, the detector is silent until a retry has been refused */

        return conf->observe && ctx->has_id
               && ctx->request->headers_out.status < NGX_HTTP_BAD_REQUEST
               && idem_jwt_expires(ngx_http_idempotency_bytes(&ctx->scope))
                  < ngx_time() + (time_t) (conf->settings.ttl_ms / 1000);

    case IDEM_WARN_STORE_TOO_SMALL:
    case IDEM_WARN_STORE_FILLING:
        return conf->store->warned.has[kind];

    case IDEM_WARN_KEY_UNREADABLE:
        return ctx->key_unreadable;

    case IDEM_WARN_WHOAMI_GUEST:
        return conf->whoami && conf->whoami->guest_logged;

    default:
        return 0;
    }
}
