
/*
 * Searches a request for its key, and decides on a request that has none.
 */


#include "request.h"
#include "../../src/base/ascii.h"
#include "../../src/base/bytes.h"
#include "../../src/base/utf8.h"
#include "../../src/http/events.h"


static ngx_uint_t ngx_http_idempotency_needs_key(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
static enum idem_key_finding ngx_http_idempotency_search_key(
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);
static ngx_int_t ngx_http_idempotency_keep_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key_search *search, struct idem_key *key);
static void ngx_http_idempotency_unquote_key(ngx_str_t *key);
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
    ngx_int_t  rc;

    found->detail = NULL;

    ctx->key.len = 0;
    ctx->ignored_key.len = 0;

    if (ctx->conf->jsonrpc) {
        rc = ngx_http_idempotency_read_call(r, ctx, found);

        if (rc != NGX_OK) {
            return rc;
        }
    }

    switch (ngx_http_idempotency_search_key(ctx, key, found)) {

    case IDEM_KEY_FOUND:

        if (ctx->call_id.len && !ctx->conf->observe) {
            ngx_http_idempotency_limit_codings(r);
        }

        return NGX_OK;

    case IDEM_KEY_ABSENT:

        if (ctx->conf->settings.stops_double_submits
            && (ctx->ignored_key.len
                || !ngx_http_idempotency_needs_key(r, ctx->conf)))
        {
            return NGX_DONE;
        }

        return ngx_http_idempotency_key_missing(r, ctx, found);

    case IDEM_KEY_UNUSABLE:
        return ngx_http_idempotency_key_missing(r, ctx, found);

    case IDEM_KEY_INVALID:
        return ngx_http_idempotency_decline(found, IDEM_PROBLEM_KEY_INVALID,
                                            found->detail);

    default:
        return NGX_ERROR;
    }
}


/*
 * Makes the key that "idempotency_former_key" selects.  Returns NGX_DECLINED if
 * that directive is not set, or if the request has no valid key there.
 */

ngx_int_t
ngx_http_idempotency_find_former_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key)
{
    char                           buf[IDEM_HTTP_DETAIL_MAX];
    ngx_http_idempotency_part_t    part = { ctx->conf->former_key, .count = 1 };
    ngx_http_idempotency_search_t  search = {
        { &ctx->conf->rules, part.expression ? 1 : 0,
          ngx_http_idempotency_read_part, .buf = buf },
        ctx, &part
    };

    /* the search for an expression leaves no memory to free */

    switch (idem_http_find_key(&search.base, key)) {

    case IDEM_KEY_FOUND:
        return NGX_OK;

    case IDEM_KEY_FAILED:
        return NGX_ERROR;

    default:
        return NGX_DECLINED;
    }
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


/* Sets ctx->key, ctx->ignored_key, ctx->repeated and found->detail. */

static enum idem_key_finding
ngx_http_idempotency_search_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key, ngx_http_idempotency_finding_t *found)
{
    enum idem_key_finding          finding;
    ngx_http_idempotency_key_t    *place = ctx->conf->key;
    ngx_http_idempotency_part_t    alone = { place, .count = 1 };
    ngx_http_idempotency_search_t  search = {
        { &ctx->conf->rules, ngx_max(place->nparts, 1),
          ngx_http_idempotency_read_part, found->text,
          .detail = found->detail },
        ctx, place->nparts ? place->parts : &alone
    };

    finding = idem_http_find_key(&search.base, key);

    found->detail = search.base.detail;
    ctx->repeated = search.base.is_joined;

    if (finding == IDEM_KEY_FOUND
        && ngx_http_idempotency_keep_key(ctx, &search.base, key) != NGX_OK)
    {
        finding = IDEM_KEY_FAILED;
    }

    if (search.base.ignored.len) {
        ctx->ignored_key.data = (u_char *) search.base.ignored.data;
        ctx->ignored_key.len = search.base.ignored.len;
        ctx->ignored_key.data = ngx_pstrdup(ctx->request->pool,
                                            &ctx->ignored_key);
        if (ctx->ignored_key.data == NULL) {
            finding = IDEM_KEY_FAILED;
        }
    }

    ngx_free(search.base.memory);
    ngx_free(search.base.ignored_memory);

    return finding;
}


/*
 * Copies the key to ctx->key.  A non-ASCII key stays as the client sent it,
 * because "ask=" must name it to the backend in that form.
 */

static ngx_int_t
ngx_http_idempotency_keep_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key_search *search, struct idem_key *key)
{
    ngx_uint_t         as_sent;
    struct idem_bytes  text = { key->text, key->len };

    as_sent = !idem_bytes_equal(search->sent, text)
              && !idem_is_ascii(search->sent)
              && !idem_http_takes_any_id(&ctx->conf->rules)
              && !idem_is_checkout(&ctx->conf->settings);

    if (as_sent) {
        text = search->sent;
    }

    ctx->key.data = ngx_pnalloc(ctx->request->pool, text.len);
    if (ctx->key.data == NULL) {
        return NGX_ERROR;
    }

    ngx_memcpy(ctx->key.data, text.data, text.len);
    ctx->key.len = text.len;

    if (as_sent && search->is_field
        && ctx->conf->rules.key.syntax == IDEM_KEY_LENIENT)
    {
        ngx_http_idempotency_unquote_key(&ctx->key);
    }

    return NGX_OK;
}


/* Removes the quotes and escapes of a valid field, but keeps its encoding. */

static void
ngx_http_idempotency_unquote_key(ngx_str_t *key)
{
    u_char  *p, *out;

    p = key->data;
    out = key->data;

    while (*p == ' ' || *p == '\t') {
        p++;
    }

    if (*p++ != '"') {
        return;
    }

    while (*p != '"') {
        p += (*p == '\\');
        *out++ = *p++;
    }

    key->len = out - key->data;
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
