
/*
 * Notices tenants whom the scope does not tell apart: one key that comes for
 * two hosts, or one caller with two values of a claim such as "org_id".  In the
 * same way, it notices an event that returns with another body.
 *
 * All workers share a table of recent executions.  A slot is one word, with 40
 * bits of hash for what it is about and 24 for the tenant.  It needs no lock:
 * if it is overwritten, the warning only comes with a later request.
 */


#include "response.h"


#define NGX_HTTP_IDEMPOTENCY_TENANT_BITS  0xffffff

/* A forged or a reused id alone raises no warning. */
#define NGX_HTTP_IDEMPOTENCY_RETURNS  10


static void ngx_http_idempotency_watch_host(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t about);
static void ngx_http_idempotency_watch_claims(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t scope, uint64_t key);
static void ngx_http_idempotency_watch_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t scope);
static ngx_uint_t ngx_http_idempotency_other_tenant(
    ngx_http_idempotency_ctx_t *ctx, uint64_t about, ngx_str_t *tenant);
static uint64_t ngx_http_idempotency_mix(uint64_t hash, ngx_str_t *text);


/* For an execution that the backend has accepted, a replay and a mismatch. */

void
ngx_http_idempotency_watch_tenants(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    uint64_t  store, scope, key;

    if (ctx->refused) {
        return;
    }

    if (ctx->former_id && !ctx->exec
        && ngx_memcmp(&ctx->id, ctx->former_id, IDEM_ID_LEN) == 0)
    {
        /* a fault of the former scope is already cured */
        return;
    }

    store = (uintptr_t) ctx->conf->store;

    ngx_memcpy(&scope, ctx->id.b, sizeof(scope));
    ngx_memcpy(&key, ctx->id.b + IDEM_ID_LEN / 2, sizeof(key));

    ngx_http_idempotency_watch_host(r, ctx, store ^ key);

    if (ctx->conf->verifier && !ctx->fallback) {
        ngx_http_idempotency_watch_claims(r, ctx, store ^ scope, store ^ ~key);
    }

    if (ctx->conf->key_space_body && ctx->exec
        && r->headers_out.status < NGX_HTTP_SPECIAL_RESPONSE)
    {
        ngx_http_idempotency_watch_body(r, ctx, store ^ ~scope);
    }
}


/* An address, or a name with and without "www.", is no other tenant. */

static void
ngx_http_idempotency_watch_host(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t about)
{
    ngx_str_t  *host, name;

    host = &r->headers_in.server;

    if (host->len == 0 || host->data[0] == '['
        || ngx_inet_addr(host->data, host->len) != INADDR_NONE)
    {
        return;
    }

    if (!ngx_http_idempotency_after(host, "www.", &name)) {
        name = *host;
    }

    if (ngx_http_idempotency_other_tenant(ctx, about, &name) && !ctx->exec) {
        ngx_http_idempotency_warn_about(r, ctx->conf->watch,
                                        NGX_HTTP_IDEMPOTENCY_HOST_IGNORED,
                                        host);
    }
}


/* By caller, because colleagues may share the scope of their account. */

static void
ngx_http_idempotency_watch_claims(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t scope, uint64_t key)
{
    u_char                             n;
    uint64_t                           about;
    ngx_str_t                          caller, name, count;
    ngx_keyval_t                       claim;
    ngx_http_idempotency_said_t       *said;
    ngx_http_idempotency_watch_t      *watch;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    watch = ctx->conf->watch;
    said = &watch->said[NGX_HTTP_IDEMPOTENCY_CLAIM_IGNORED];

    if (said->taken
        || ngx_http_complex_value(r, mcf->caller->value, &caller) != NGX_OK)
    {
        return;
    }

    scope = ngx_http_idempotency_mix(scope, &caller);
    ngx_str_null(&name);

    for (n = 0;
         ngx_http_idempotency_token_tenant(r, ctx->conf, n, &claim) == NGX_OK;
         n++)
    {
        name = claim.key;
        about = ngx_http_idempotency_mix(scope, &name);

        if (ngx_http_idempotency_other_tenant(ctx, about, &claim.value)) {
            ngx_http_idempotency_warn_about(r, watch,
                                    NGX_HTTP_IDEMPOTENCY_CLAIM_IGNORED, &name);
        }
    }

    /* of two tokens with one key, one may lack the claim, and so its name */

    if (name.len && said->subject[0] == '\0') {
        ngx_http_idempotency_note_subject(said, &name);
    }

    count.data = &n;
    count.len = 1;
    about = ngx_http_idempotency_mix(key, &caller);

    if (ngx_http_idempotency_other_tenant(ctx, about, &count) && !ctx->exec) {
        ngx_http_idempotency_warn_about(r, watch,
                                    NGX_HTTP_IDEMPOTENCY_CLAIM_IGNORED, &name);
    }
}


/* The body is a part of the id, so the same event with another has a new id. */

static void
ngx_http_idempotency_watch_body(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, uint64_t scope)
{
    uint64_t                          about;
    ngx_str_t                         space, id;
    ngx_http_idempotency_said_t      *said;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;
    said = &conf->watch->said[NGX_HTTP_IDEMPOTENCY_BODY_VARIES];

    if (said->taken || ctx->outer
        || ngx_http_idempotency_expand(ctx, conf->key_space, &space) != NGX_OK)
    {
        return;
    }

    about = ngx_http_idempotency_mix(scope, &ctx->key);
    about = ngx_http_idempotency_mix(~about, &space);

    id.data = ctx->id.b;
    id.len = IDEM_ID_LEN;

    /* a second slot remembers that this id has been counted */

    if (ngx_http_idempotency_other_tenant(ctx, about, &id)
        && !ngx_http_idempotency_other_tenant(ctx, ~about, &id)
        && ngx_atomic_fetch_add(&said->count, 1) + 1
           >= NGX_HTTP_IDEMPOTENCY_RETURNS)
    {
        ngx_http_idempotency_warn(r, conf->watch,
                                  NGX_HTTP_IDEMPOTENCY_BODY_VARIES);
    }
}


/* Was the last execution for another tenant?  An execution notes its own. */

static ngx_uint_t
ngx_http_idempotency_other_tenant(ngx_http_idempotency_ctx_t *ctx,
    uint64_t about, ngx_str_t *tenant)
{
    uint64_t                           before, now;
    volatile uint64_t                 *slot;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(ctx->request,
                                        ngx_http_idempotency_module);

    slot = (volatile uint64_t *) mcf->tenants
           + about % NGX_HTTP_IDEMPOTENCY_TENANTS;

    now = (about & ~(uint64_t) NGX_HTTP_IDEMPOTENCY_TENANT_BITS)
          | (ngx_murmur_hash2(tenant->data, tenant->len)
             & NGX_HTTP_IDEMPOTENCY_TENANT_BITS);

    before = *slot;

    if (ctx->exec) {
        *slot = now;
    }

    return before != now && (before ^ now) <= NGX_HTTP_IDEMPOTENCY_TENANT_BITS;
}


/* FNV-1a. */

static uint64_t
ngx_http_idempotency_mix(uint64_t hash, ngx_str_t *text)
{
    size_t  i;

    for (i = 0; i < text->len; i++) {
        hash = (hash ^ text->data[i]) * 0x100000001b3;
    }

    return hash;
}
