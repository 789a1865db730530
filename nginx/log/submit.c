
/*
 * Logs how "idempotency_double_submit" would identify a request without a key,
 * even if that directive is not enabled.  So "idem report" does not need its
 * own rules for cookies.
 */


#include "log.h"
#include "../../src/http/visitor.h"


/* The number of hex digits that are shown of each pseudonym. */
#define NGX_HTTP_IDEMPOTENCY_SUBMIT_DIGITS  (size_t) 12


static ngx_int_t ngx_http_idempotency_imagine_submit(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_submit *submit);
static ngx_int_t ngx_http_idempotency_imagine_visitor(ngx_http_request_t *r,
    struct idem_fields *fields);


/*
 * For a write request without a key, sets *value to "submit=none" if
 * "idempotency_double_submit" would let the request pass unguarded, and
 * otherwise to "submit=PLACE.SENDER".  Both parts are pseudonyms.  PLACE stands
 * for the caller and the host.  A duplicate has the same PLACE and SENDER as
 * its original.  Other requests with the same PLACE count as edits of the
 * original.
 */

ngx_int_t
ngx_http_idempotency_logged_submit(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value)
{
    ngx_int_t                 rc;
    ngx_str_t                 parts[4], place, sender;
    struct idem_bytes         scope;
    struct idem_fingerprint   fields;
    struct idem_http_submit  *submit, imagined;

    if (!ngx_http_idempotency_may_write(r)
        || (ctx && ctx->key.len && !idem_http_is_click(ctx->submit)))
    {
        return NGX_OK;
    }

    if (ctx && ctx->submit) {
        submit = ctx->submit;
        rc = NGX_OK;

    } else {
        submit = &imagined;
        rc = ngx_http_idempotency_imagine_submit(r, ctx, submit);
    }

    if (rc == NGX_DECLINED) {
        ngx_str_set(value, "submit=none");
        return NGX_OK;
    }

    if (rc != NGX_OK || !idem_http_digest_submit_fields(submit, &fields)) {
        return NGX_ERROR;
    }

    scope = submit->visitor.data ? submit->visitor : submit->scope;

    parts[0] = (ngx_str_t) { scope.len, (u_char *) scope.data };
    parts[1] = (ngx_str_t) { sizeof(fields.b), submit->for_guard.place.b };
    parts[2] = (ngx_str_t) { submit->key.len, (u_char *) submit->key.text };
    parts[3] = (ngx_str_t) { sizeof(fields.b), fields.b };

    if (ngx_http_idempotency_pseudonym(r, 'p', parts, 2, &place) != NGX_OK
        || ngx_http_idempotency_pseudonym(r, 'p', parts, 4, &sender) != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_format(r->pool, value,
                     sizeof("submit=.") + place.len + sender.len,
                     "submit=%*s.%*s",
                     NGX_HTTP_IDEMPOTENCY_SUBMIT_DIGITS, place.data,
                     NGX_HTTP_IDEMPOTENCY_SUBMIT_DIGITS, sender.data);
}


/*
 * Fills in *submit as if "idempotency_double_submit" were enabled.  Returns
 * NGX_DECLINED if the request would then pass unguarded.
 */

static ngx_int_t
ngx_http_idempotency_imagine_submit(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_http_submit *submit)
{
    ngx_str_t                         scope;
    enum idem_http_step               step;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx ? ctx->conf
               : ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    ngx_memzero(submit, sizeof(struct idem_http_submit));

    if (ngx_http_idempotency_describe_submit(r, conf, submit) != NGX_OK
        || ngx_http_idempotency_logged_scope(ctx, &scope) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (!conf->settings.stops_double_submits
        && ngx_http_idempotency_imagine_visitor(r, &submit->fields) != NGX_OK)
    {
        return NGX_ERROR;
    }

    submit->method = ngx_http_idempotency_bytes(&r->method_name);
    submit->scope = ngx_http_idempotency_bytes(&scope);

    if (scope.len && ngx_http_idempotency_scope_has_caller(r, conf->scope)) {
        submit->named = ngx_http_idempotency_has_verified_scope(conf)
                        ? IDEM_HTTP_NAMES_VERIFIED : IDEM_HTTP_NAMES_UNVERIFIED;
    }

    step = idem_http_identify_submit(submit);

    if (step == IDEM_HTTP_PASS) {
        return NGX_DECLINED;
    }

    return (step == IDEM_HTTP_CLAIM) ? NGX_OK : NGX_ERROR;
}


/*
 * A browser with a session would have Idem's cookie if any route stopped double
 * submits.  So this adds such a cookie to *fields, made from the session.
 */

static ngx_int_t
ngx_http_idempotency_imagine_visitor(ngx_http_request_t *r,
    struct idem_fields *fields)
{
    u_char                   *text, *value;
    struct idem_jar           jar;
    struct idem_field        *all;
    struct idem_fingerprint   session;

    idem_jar_read(&jar, *fields);

    if (idem_jar_has_visitor(&jar) || !idem_http_is_browser(*fields)
        || !idem_http_digest_sessions(*fields, &session))
    {
        return NGX_OK;
    }

    all = ngx_palloc(r->pool, (fields->count + 1) * sizeof(struct idem_field));
    text = ngx_pnalloc(r->pool, sizeof(IDEM_VISITOR_NAME) + 2 * sizeof(session));

    if (all == NULL || text == NULL) {
        return NGX_ERROR;
    }

    value = ngx_cpymem(text, IDEM_VISITOR_NAME "=", sizeof(IDEM_VISITOR_NAME));
    (void) ngx_hex_dump(value, session.b, sizeof(session.b));

    ngx_memcpy(all, fields->all, fields->count * sizeof(struct idem_field));

    all[fields->count++] = ngx_http_idempotency_field("Cookie", text,
                                  sizeof(IDEM_VISITOR_NAME) + IDEM_VISITOR_LEN);
    fields->all = all;

    return NGX_OK;
}
