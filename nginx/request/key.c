
/*
 * Makes the key of a request from its parts, and validates it.
 */


#include "request.h"
#include "../../src/base/utf8.h"
#include "../../src/http/events.h"


static ngx_uint_t ngx_http_idempotency_needs_key(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_int_t ngx_http_idempotency_try_parts(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_part_t *part,
    struct idem_key *key, ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_unquote_key(ngx_pool_t *pool,
    ngx_str_t *key);
static ngx_int_t ngx_http_idempotency_join_parts(
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_idempotency_part_t *part,
    ngx_str_t *value, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_key_missing(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found);
static void ngx_http_idempotency_warn_unreadable(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const char *sentence);


/*
 * Returns NGX_OK if the key was found, NGX_DECLINED with the reason in *found,
 * or NGX_ERROR.  Returns NGX_DONE if the request has no key and
 * "idempotency_double_submit" applies.
 */

ngx_int_t
ngx_http_idempotency_find_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found)
{
    ngx_int_t                     rc;
    ngx_uint_t                    i;
    ngx_http_idempotency_part_t  *part, alone = { ctx->conf->key, .count = 1 };

    part = ctx->conf->key->nparts ? ctx->conf->key->parts : &alone;

    found->detail = NULL;
    ctx->key.len = 0;
    ctx->repeated = 0;
    ctx->body_searched = 0;
    ctx->body_parsed = 0;
    ctx->ignored_key.len = 0;

    if (ctx->conf->jsonrpc) {
        rc = ngx_http_idempotency_read_call(r, ctx, found);

        if (rc != NGX_OK) {
            return rc;
        }
    }

    i = 0;

    do {
        rc = ngx_http_idempotency_try_parts(r, ctx, &part[i], key, found);
        i += part[i].count;

    } while (rc == NGX_DONE && i < ctx->conf->key->nparts);

    if (rc == NGX_DONE && ctx->conf->settings.stops_double_submits
        && (ctx->ignored_key.len
            || !ngx_http_idempotency_needs_key(r, ctx->conf)))
    {
        return NGX_DONE;
    }

    if (rc == NGX_DONE && found->detail == NULL
        && ctx->body_searched && !ctx->body_parsed
        && r->headers_in.content_length_n > 0)
    {
        found->detail = ctx->conf->key->json
                        ? "The key is a member of the request body, which is "
                          "not valid JSON."
                        : "The key is a field of a form, and the request body "
                          "is not a form.";
    }

    if (rc == NGX_DONE
        || (rc == NGX_DECLINED && found->result == IDEM_RESULT_INVALID
            && !ctx->repeated && idem_http_takes_any_id(&ctx->conf->rules)))
    {
        return ngx_http_idempotency_key_missing(r, ctx, found);
    }

    if (rc != NGX_OK) {
        return rc;
    }

    if (ctx->call_id.len && !ctx->conf->observe) {
        ngx_http_idempotency_limit_codings(r);
    }

    if (ctx->key.len == 0) {
        ctx->key.data = (u_char *) key->text;
        ctx->key.len = key->len;
    }

    ctx->key.data = ngx_pstrdup(r->pool, &ctx->key);

    return ctx->key.data ? NGX_OK : NGX_ERROR;
}


/*
 * Makes the key that "idempotency_former_key" selects.  Returns NGX_DECLINED if
 * that directive is not set, or if the request has no valid key there.
 */

ngx_int_t
ngx_http_idempotency_find_former_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key)
{
    ngx_int_t                       rc;
    ngx_uint_t                      repeated;
    ngx_http_idempotency_part_t     part = { ctx->conf->former_key, .count = 1 };
    ngx_http_idempotency_finding_t  found;

    if (part.expression == NULL) {
        return NGX_DECLINED;
    }

    repeated = ctx->repeated;
    rc = ngx_http_idempotency_try_parts(ctx->request, ctx, &part, key, &found);
    ctx->repeated = repeated;

    return (rc == NGX_DONE) ? NGX_DECLINED : rc;
}


/*
 * Tells whether the headers alone show that the request has no key and needs
 * none.
 */

ngx_uint_t
ngx_http_idempotency_keyless(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                    *name;
    ngx_uint_t                    i, j;
    ngx_http_idempotency_key_t   *key;

    if (conf->settings.stops_double_submits
        || ngx_http_idempotency_needs_key(r, conf))
    {
        return 0;
    }

    if (conf->key->nparts == 0) {
        return conf->key->early
               && !ngx_http_idempotency_count_fields(r, conf->key->headers.elts);
    }

    /*
     * This check runs before the token is verified.  Of the keys that consist
     * of parts, it covers only the ids of events, such as a webhook's.  They
     * are recognized by the option "body" of "idempotency_namespace".
     */

    if (!conf->key_space_body || conf->jsonrpc) {
        return 0;
    }

    for (i = 0; i < conf->key->nparts; i++) {
        key = conf->key->parts[i].expression;

        if (key == NULL || !key->fields) {
            return 0;
        }

        name = key->headers.elts;

        for (j = 0; j < key->headers.nelts; j++) {
            if (ngx_http_idempotency_count_fields(r, &name[j])) {
                return 0;
            }
        }
    }

    return 1;
}


static ngx_uint_t
ngx_http_idempotency_needs_key(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                       date;
    ngx_http_idempotency_ctx_t     *ctx;
    ngx_http_idempotency_method_t  *method;

    ctx = ngx_http_idempotency_get_ctx(r);

    /*
     * require a key if the client says when it first sent the request, because
     * such a client expects the request to be guarded
     */

    if (conf->first_sent && conf->first_sent->required && conf->first_sent->date
        && (ngx_http_complex_value(r, conf->first_sent->date, &date) != NGX_OK
            || date.len))
    {
        return 1;
    }

    method = ngx_http_idempotency_find_method(conf, &ctx->method, r);

    return conf->settings.required && !(method && method->optional);
}


ngx_int_t
ngx_http_idempotency_client_key(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *text)
{
    if (!ctx->has_id) {
        return NGX_DECLINED;
    }

    *text = ctx->key;

    return NGX_OK;
}


/*
 * A client may send its key in Latin-1, but operators search for it in UTF-8.
 * If the request has such a key, converts a text that may contain the key.
 */

ngx_int_t
ngx_http_idempotency_recode(ngx_http_idempotency_ctx_t *ctx, ngx_str_t *text)
{
    char  *buf;

    if (idem_is_utf8(ngx_http_idempotency_bytes(&ctx->key))) {
        return NGX_OK;
    }

    buf = ngx_pnalloc(ctx->request->pool, 2 * text->len);
    if (buf == NULL) {
        return NGX_ERROR;
    }

    text->len = idem_utf8_copy(ngx_http_idempotency_bytes(text), buf,
                               2 * text->len);
    text->data = (u_char *) buf;

    return NGX_OK;
}


/*
 * Makes the key from the parts of one of its configured alternatives.  Returns
 * NGX_DONE if the request has none of those parts.
 */

static ngx_int_t
ngx_http_idempotency_try_parts(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_part_t *part,
    struct idem_key *key, ngx_http_idempotency_finding_t *found)
{
    ngx_int_t   rc;
    ngx_str_t   value[IDEM_KEY_PARTS_MAX];
    ngx_uint_t  i, absent, first_absent;

    absent = 0;
    first_absent = 0;

    for (i = 0; i < part->count; i++) {
        rc = ngx_http_idempotency_read_part(r, ctx, &part[i], &value[i], found);

        if (rc != NGX_OK && rc != NGX_DONE) {
            return rc;
        }

        if (rc == NGX_OK && i + 1 == part->count
            && idem_http_is_unset_key(&ctx->conf->rules,
                                      ngx_http_idempotency_bytes(&value[i])))
        {
            found->detail = idem_http_key_unset;
            rc = NGX_DONE;
        }

        if (rc == NGX_DONE && absent++ == 0) {
            first_absent = i;
        }
    }

    if (absent == part->count) {
        return NGX_DONE;
    }

    if (absent) {

        /*
         * do not try a later alternative: it might yield a key that different
         * requests share
         */

        if (found->detail == NULL) {
            ngx_snprintf((u_char *) found->text, sizeof(found->text),
                         "The key has %ui parts, and the request lacks "
                         "part %ui.%Z", part->count, first_absent + 1);
            found->detail = found->text;
        }

        return ngx_http_idempotency_key_missing(r, ctx, found);
    }

    rc = ngx_http_idempotency_join_parts(ctx->conf, part, value, key, found);

    if (rc != NGX_OK || part->count > 1 || ctx->has_id
        || idem_http_takes_any_id(&ctx->conf->rules)
        || idem_is_checkout(&ctx->conf->settings)
        || (key->len == value->len
            && ngx_memcmp(key->text, value->data, key->len) == 0))
    {
        return rc;
    }

    /*
     * keep a non-ASCII key as the client sent it, because "ask=" must name it
     * to the backend in that form
     */

    for (i = 0; i < value->len; i++) {
        if (value->data[i] > 0x7f) {
            break;
        }
    }

    if (i == value->len) {
        return NGX_OK;
    }

    ctx->key = *value;

    if (part->expression && ctx->conf->rules.key.syntax == IDEM_KEY_LENIENT) {
        return ngx_http_idempotency_unquote_key(r->pool, &ctx->key);
    }

    return NGX_OK;
}


/* Removes the quotes and escapes of a valid field, but keeps its encoding. */

static ngx_int_t
ngx_http_idempotency_unquote_key(ngx_pool_t *pool, ngx_str_t *key)
{
    u_char  *p, *out;

    p = key->data;

    while (*p == ' ' || *p == '\t') {
        p++;
    }

    if (*p++ != '"') {
        return NGX_OK;
    }

    out = ngx_pnalloc(pool, key->len);
    if (out == NULL) {
        return NGX_ERROR;
    }

    key->data = out;

    while (*p != '"') {
        p += (*p == '\\');
        *out++ = *p++;
    }

    key->len = out - key->data;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_join_parts(ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_part_t *part, ngx_str_t *value, struct idem_key *key,
    ngx_http_idempotency_finding_t *found)
{
    int                rc;
    ngx_uint_t         i;
    struct idem_bytes  bytes[IDEM_KEY_PARTS_MAX];

    for (i = 0; i < part->count; i++) {
        bytes[i] = ngx_http_idempotency_bytes(&value[i]);
    }

    rc = idem_http_make_key(&conf->rules, bytes, part->count,
                            part[part->count - 1].expression != NULL, key,
                            found->text, sizeof(found->text));

    if (rc == IDEM_E_INVALID) {
        return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_INVALID,
                                        found->text);
    }

    return (rc == IDEM_OK) ? NGX_OK : NGX_ERROR;
}


/*
 * Refuses a request without a key, or lets it pass unguarded.  A request that
 * an earlier location has let pass is not refused.  On entry, found->detail is
 * set if the client may believe that it has sent a key.
 */

static ngx_int_t
ngx_http_idempotency_key_missing(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found)
{
    ctx->keyless |= !ngx_http_idempotency_needs_key(r, ctx->conf);
    ctx->lacks_key = 1;

    if (!ctx->keyless && !ctx->conf->settings.required) {
        return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_INVALID,
                   "A request that says when it was first sent needs a key.");
    }

    if (ctx->keyless && found->detail == idem_http_key_unset) {
        ngx_http_idempotency_warn(r, ctx->conf->watch, IDEM_WARN_KEY_UNSET);

    } else if (ctx->keyless && found->detail) {
        ngx_http_idempotency_warn_unreadable(r, ctx, found->detail);
    }

    if (ctx->keyless) {
        return ngx_http_idempotency_bypass(found);
    }

    /*
     * read a small body before refusing, so that the warning "key-not-found"
     * can name a key in it; but do not invite the client to send one
     */

    if (r->request_body == NULL && r->headers_in.expect == NULL
        && ngx_http_idempotency_may_hide_key(ctx))
    {
        return NGX_AGAIN;
    }

    return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_MISSING,
                                        found->detail);
}


static void
ngx_http_idempotency_warn_unreadable(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const char *sentence)
{
    u_char                          *p, text[NGX_HTTP_IDEMPOTENCY_DETAIL_SIZE];
    ngx_http_idempotency_warning_t   warning = { 0 };

    p = ngx_snprintf(text, sizeof(text), "%s: %s",
                     ngx_http_idempotency_body_too_long(r)
                     ? "a body above 1 MB" : "it", sentence);

    warning.kind = IDEM_WARN_KEY_UNREADABLE;
    warning.detail.data = text;
    warning.detail.len = p - text - (p[-1] == '.');
    warning.log = r->connection->log;

    ngx_http_idempotency_raise(ctx->conf->watch->warnings, &warning);
}
