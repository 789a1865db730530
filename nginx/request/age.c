
/*
 * "idempotency_first_sent": reads and checks the time at which the client says
 * that it first sent the request.
 */


#include "request.h"
#include "../../src/engine/guard_known.h"


#define NGX_HTTP_IDEMPOTENCY_SKEW  (5 * 60 * 1000)


/*
 * Reads when the client first sent the request.  Returns NGX_OK, NGX_DECLINED
 * with the reason in *found, or NGX_ERROR.
 */

ngx_int_t
ngx_http_idempotency_read_first_sent(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found)
{
    time_t                              time;
    ngx_str_t                           date = ngx_null_string;
    ngx_http_idempotency_first_sent_t  *rule;

    rule = ctx->conf->first_sent;

    if (rule->date == NULL) {
        ctx->dated = idem_http_read_uuid7(ngx_http_idempotency_bytes(&ctx->key),
                                          &ctx->first_sent);

    } else if (ngx_http_idempotency_expand(ctx, rule->date, &date) != NGX_OK) {
        return NGX_ERROR;

    } else if (date.len) {
        time = ngx_parse_http_time(date.data, date.len);

        ctx->dated = (time >= 0);
        ctx->first_sent = (uint64_t) time * 1000;
    }

    if (ctx->dated || (!rule->required && date.len == 0)) {
        return NGX_OK;
    }

    return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_INVALID,
               rule->date ? "The request must say when it was first sent, as "
                            "an HTTP date such as Sun, 06 Nov 1994 08:49:37 GMT."
                          : "The key is not a UUID of version 7.");
}


/*
 * Checks how long ago the request was first sent.  This runs just before the
 * claim, because reading the body may have taken a long time.
 */

void
ngx_http_idempotency_check_age(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_msec_t   skew;
    ngx_time_t  *now;

    now = ngx_timeofday();
    skew = ctx->conf->first_sent->skew;

    if (skew == NGX_CONF_UNSET_MSEC) {
        skew = ngx_min(NGX_HTTP_IDEMPOTENCY_SKEW,
                       ctx->conf->settings.ttl_ms / 4);
    }

    ctx->age = idem_http_judge_age(ctx->first_sent,
                                   (uint64_t) now->sec * 1000 + now->msec,
                                   ctx->conf->settings.ttl_ms, skew);

    if (ctx->age != IDEM_HTTP_AGE_RECENT) {
        idem_guard_require_known(ctx->guard);
    }
}
