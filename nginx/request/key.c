
/*
 * Finds and validates the key of a request.
 */


#include "request.h"


static ngx_int_t ngx_http_idempotency_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_key_member(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_key_missing(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found,
    const char *detail);
static ngx_int_t ngx_http_idempotency_key_unread(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_key_invalid(
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found, enum idem_key_fault fault);


/* NGX_OK; NGX_DECLINED, and *found says why; or NGX_ERROR. */

ngx_int_t
ngx_http_idempotency_find_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found)
{
    if (ctx->conf->key_pointer) {
        return ngx_http_idempotency_key_member(r, ctx, key, found);
    }

    return ngx_http_idempotency_key(r, ctx, key, found);
}


/* No key, and none is required: known at once, if a field is to carry it. */

ngx_uint_t
ngx_http_idempotency_keyless(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    return !conf->required && conf->key && conf->key->early
           && ngx_http_idempotency_count_fields(r, conf->key->headers.elts)
              == 0;
}


/* Few requests need the key's text, so it is parsed again for those. */

ngx_int_t
ngx_http_idempotency_client_key(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *text)
{
    struct idem_key    key;
    struct idem_bytes  bytes;

    if (!ctx->has_id) {
        return NGX_DECLINED;
    }

    if (ctx->conf->key_pointer) {
        *text = ctx->key;
        return NGX_OK;
    }

    bytes = ngx_http_idempotency_bytes(&ctx->key);

    if (idem_key_parse(&ctx->conf->key_rules, bytes, &key) != IDEM_KEY_OK) {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_format(ctx->request->pool, text, key.len, "%*s",
                                       (size_t) key.len, key.text);
}


static ngx_int_t
ngx_http_idempotency_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found)
{
    ngx_str_t                         value, *name;
    ngx_uint_t                        i, n, fields;
    struct idem_bytes                 bytes;
    enum idem_key_fault               fault;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;
    fields = 0;

    /* lines are counted before nginx combines them */

    name = conf->key->headers.elts;

    for (i = 0; i < conf->key->headers.nelts; i++) {

        n = ngx_http_idempotency_count_fields(r, &name[i]);

        if (n > 1) {
            return ngx_http_idempotency_decline(found,
                       NGX_HTTP_IDEMPOTENCY_INVALID, IDEM_PROBLEM_KEY_INVALID,
                       "The field that carries the key was sent more than "
                       "once. Send it in one field line.");
        }

        fields += n;
    }

    if (ngx_http_idempotency_evaluate(ctx, conf->key, &value) != NGX_OK) {
        return NGX_ERROR;
    }

    /* what is constant around fields that were not sent is no key */

    if (fields == 0 && (value.len == 0 || conf->key->fields)) {
        return ngx_http_idempotency_key_missing(ctx, found, NULL);
    }

    bytes = ngx_http_idempotency_bytes(&value);

    fault = idem_key_parse(&conf->key_rules, bytes, key);

    if (fault != IDEM_KEY_OK) {
        return ngx_http_idempotency_key_invalid(ctx->conf, found, fault);
    }

    ctx->key = value;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_key_member(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found)
{
    struct idem_bytes    text;
    enum idem_key_fault  fault;

    switch (idem_body_member(ctx->body, ctx->conf->key_pointer, &text)) {

    case IDEM_MEMBER_FOUND:
        break;

    case IDEM_MEMBER_NOT_TEXT:
        return ngx_http_idempotency_decline(found, NGX_HTTP_IDEMPOTENCY_INVALID,
                   IDEM_PROBLEM_KEY_INVALID,
                   "The member of the request body that holds the key is "
                   "neither a string nor an integer.");

    default:
        return ngx_http_idempotency_body_too_long(r)
               ? ngx_http_idempotency_key_unread(r, ctx, found)
               : ngx_http_idempotency_key_missing(ctx, found, NULL);
    }

    fault = idem_key_from_text(&ctx->conf->key_rules, text, key);

    if (fault != IDEM_KEY_OK) {
        return ngx_http_idempotency_key_invalid(ctx->conf, found, fault);
    }

    /* the body is freed before anybody reads the key */

    return ngx_http_idempotency_format(r->pool, &ctx->key, key->len, "%*s",
                                       (size_t) key->len, key->text);
}


/* A later location does not refuse what an earlier one has passed. */

static ngx_int_t
ngx_http_idempotency_key_missing(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found, const char *detail)
{
    ngx_http_idempotency_result_e  result;

    ctx->keyless |= !ctx->conf->required;

    result = ctx->keyless ? NGX_HTTP_IDEMPOTENCY_BYPASS
                          : NGX_HTTP_IDEMPOTENCY_MISSING;

    return ngx_http_idempotency_decline(found, result, IDEM_PROBLEM_KEY_MISSING,
                                        detail);
}


static ngx_int_t
ngx_http_idempotency_key_unread(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found)
{
    if ((ctx->keyless || !ctx->conf->required)
        && ngx_http_idempotency_log_due(&ctx->conf->watch->unread_logged))
    {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency: a request passes unguarded, because no key "
                      "is read from a body above 1 MB");
    }

    return ngx_http_idempotency_key_missing(ctx, found,
               "The key is a member of the request body, and a body above 1 MB "
               "is not read as JSON.");
}


static ngx_int_t
ngx_http_idempotency_key_invalid(ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found, enum idem_key_fault fault)
{
    (void) idem_key_fault_text(fault, &conf->key_rules, found->text,
                               sizeof(found->text));

    return ngx_http_idempotency_decline(found, NGX_HTTP_IDEMPOTENCY_INVALID,
                                        IDEM_PROBLEM_KEY_INVALID, found->text);
}
