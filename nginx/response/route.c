
/*
 * Records the internal redirects ("hops") of an execution after its claim.  If
 * a backend fails or sends X-Accel-Redirect, another location may execute the
 * request, with its own access control and scope.  A retry would not reach that
 * location by itself, because it does not contact the backend.  So the record
 * lists the hops, and each replay follows them too.
 *
 * The key stays claimed in the first location.  If the claim moved to the
 * second, a retry could be executed again by the first backend, once that
 * backend has recovered.
 *
 * Each hop is recorded in base64, as an Idempotency-Outcome field.  Such a
 * record has 0x10 in host_flags.
 */


#include "response.h"


static ngx_http_idempotency_hop_t *ngx_http_idempotency_last_hop(
    ngx_http_idempotency_exec_t *ex);
static ngx_uint_t ngx_http_idempotency_used_upstream(ngx_http_request_t *r);
static ngx_http_idempotency_loc_conf_t *ngx_http_idempotency_hop_conf(
    ngx_http_idempotency_ctx_t *ctx);
static ngx_int_t ngx_http_idempotency_hop_caller(
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *scope, enum idem_trust *trust);
static ngx_int_t ngx_http_idempotency_hop_scope(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *digest);
static int ngx_http_idempotency_hop_location(ngx_http_request_t *r,
    struct idem_fingerprint *digest);


/*
 * Appends an internal redirect (a "hop") to ex->route.  If target is NULL, the
 * entry is not a redirect, and only records the scope of the current location.
 */

ngx_int_t
ngx_http_idempotency_add_hop(ngx_http_idempotency_exec_t *ex, ngx_str_t *target)
{
    ngx_str_t                   *entry;
    ngx_http_request_t          *r;
    ngx_http_idempotency_hop_t  *hop;

    r = ex->request;

    if (ex->route == NULL) {
        ex->route = ngx_array_create(r->pool, 1, sizeof(ngx_str_t));
    }

    hop = ngx_pcalloc(r->pool, sizeof(ngx_http_idempotency_hop_t)
                               + (target ? target->len + r->args.len : 0) + 1);

    entry = (hop && ex->route) ? ngx_array_push(ex->route) : NULL;
    if (entry == NULL) {
        return NGX_ERROR;
    }

    hop->get = (r->method == NGX_HTTP_GET);
    hop->error_page = r->error_page;

    entry->data = (u_char *) hop;
    entry->len = ngx_sprintf(hop->target,
                             target == NULL ? "%Z"
                                            : r->args.len ? "%V%Z%V" : "%V%Z",
                             target, &r->args)
                 - entry->data;

    ex->redirected = 1;
    ex->scripted = 0;

    (void) ngx_http_idempotency_used_upstream(r);

    return NGX_OK;
}


static ngx_http_idempotency_hop_t *
ngx_http_idempotency_last_hop(ngx_http_idempotency_exec_t *ex)
{
    ngx_str_t  *entries;

    entries = ex->route->elts;

    return (ngx_http_idempotency_hop_t *) entries[ex->route->nelts - 1].data;
}


/*
 * Completes the last entry of ex->route with the location, the scope, and
 * whether access was denied.  Called when a redirected request reaches a
 * content phase.
 */

ngx_int_t
ngx_http_idempotency_extend_hop(ngx_http_idempotency_exec_t *ex,
    ngx_uint_t denied)
{
    ngx_http_idempotency_hop_t       *hop;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_get_module_loc_conf(ex->request,
                                        ngx_http_idempotency_module);

    hop = ngx_http_idempotency_last_hop(ex);

    hop->needed |= ngx_http_idempotency_has_own_scope(ex->ctx, conf);
    hop->steps++;
    hop->denied = denied;

    ex->error_page |= denied;

    /*
     * Replays must repeat a redirect that went through a block with an "if",
     * because the "if" may refuse a caller.  The exception is an "if" that read
     * $upstream_ variables, which are empty in a replay.
     */

    hop->needed |= (ex->scripted
                    && !ngx_http_idempotency_used_upstream(ex->request));

    ex->redirected = (ex->request->content_handler == NULL);

    return (ngx_http_idempotency_hop_location(ex->request, &hop->location)
            == IDEM_OK)
           ? ngx_http_idempotency_hop_scope(ex->ctx, &hop->scope) : NGX_ERROR;
}


/* Was a variable such as $upstream_http_x read since the last call? */

static ngx_uint_t
ngx_http_idempotency_used_upstream(ngx_http_request_t *r)
{
    ngx_str_t                   rest;
    ngx_uint_t                  i, used;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;
    used = 0;

    for (i = 0; i < cmcf->variables.nelts; i++) {

        if (r->variables[i].valid && r->variables[i].no_cacheable
            && ngx_http_idempotency_after(&v[i].name, "upstream_", &rest))
        {
            r->variables[i].valid = 0;
            used = 1;
        }
    }

    return used;
}


/*
 * Marks the last internal redirect, if there is one, so that replays repeat it.
 */

void
ngx_http_idempotency_keep_hop(ngx_http_idempotency_exec_t *ex)
{
    if (ex->route) {
        ngx_http_idempotency_last_hop(ex)->needed = 1;
    }
}


/*
 * Returns the configuration of the current location if it has its own scope,
 * and otherwise that of the guarded location.
 */

static ngx_http_idempotency_loc_conf_t *
ngx_http_idempotency_hop_conf(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_get_module_loc_conf(ctx->request,
                                        ngx_http_idempotency_module);

    return ngx_http_idempotency_has_own_scope(ctx, conf) ? conf : ctx->conf;
}


static ngx_int_t
ngx_http_idempotency_hop_scope(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *digest)
{
    ngx_str_t        scope;
    enum idem_trust  trust;

    return (ngx_http_idempotency_hop_caller(ctx, &scope, &trust) == NGX_OK)
           ? ngx_http_idempotency_scope_digest(&scope, trust, digest)
           : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_hop_caller(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *scope, enum idem_trust *trust)
{
    ngx_int_t                         rc;
    ngx_http_idempotency_key_t       *expression;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_idempotency_hop_conf(ctx);

    expression = conf->fallback_scope;
    rc = ngx_http_idempotency_falls_back(ctx, conf, scope);

    if (rc == NGX_DECLINED) {
        expression = conf->scope;
        rc = ngx_http_idempotency_expand(ctx, expression->value, scope);
    }

    return (rc == NGX_OK)
           ? ngx_http_idempotency_judge_scope(ctx, conf, expression, scope,
                                              trust)
           : NGX_ERROR;
}


/*
 * Checks that this request's scope matches the one that was recorded for the
 * internal redirect "hop".  Also tries "idempotency_former_scope".  Returns
 * NGX_DECLINED if neither scope matches.
 */

ngx_int_t
ngx_http_idempotency_same_caller(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_hop_t *hop)
{
    ngx_int_t        rc;
    ngx_str_t        scope;
    enum idem_trust  trust;

    if (ngx_http_idempotency_hop_caller(ctx, &scope, &trust) != NGX_OK) {
        return NGX_ERROR;
    }

    rc = ngx_http_idempotency_scope_matches(&scope, trust, &hop->scope);
    if (rc != NGX_DECLINED) {
        return rc;
    }

    rc = ngx_http_idempotency_former_scope(ctx,
                                   ngx_http_idempotency_hop_conf(ctx), &scope);

    return (rc == NGX_OK)
           ? ngx_http_idempotency_scope_matches(&scope, ctx->former_trust,
                                                &hop->scope)
           : rc;
}


static int
ngx_http_idempotency_hop_location(ngx_http_request_t *r,
    struct idem_fingerprint *digest)
{
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_get_module_loc_conf(r, ngx_http_core_module);

    return idem_fingerprint_make(ngx_http_idempotency_bytes(&clcf->name), NULL,
                                 digest);
}


/*
 * "hop" is an internal redirect of the original execution.  Is the request now
 * in the location where that redirect ended?
 */

ngx_uint_t
ngx_http_idempotency_ends_hop(ngx_http_request_t *r,
    ngx_http_idempotency_hop_t *hop)
{
    struct idem_fingerprint  here;

    return ngx_http_idempotency_hop_location(r, &here) == IDEM_OK
           && ngx_memcmp(&here, &hop->location, sizeof(here)) == 0;
}


/*
 * Appends a field to ex->response for each internal redirect that replays must
 * repeat.
 */

ngx_int_t
ngx_http_idempotency_record_route(ngx_http_idempotency_exec_t *ex,
    struct idem_field *fields)
{
    ngx_str_t                    text, *entry;
    ngx_uint_t                   i;
    ngx_http_idempotency_hop_t  *hop;

    for (i = 0; ex->route && i < ex->route->nelts; i++) {
        entry = (ngx_str_t *) ex->route->elts + i;
        hop = (ngx_http_idempotency_hop_t *) entry->data;

        if (!hop->needed || hop->steps == 0) {
            continue;
        }

        text.data = ngx_pnalloc(ex->request->pool,
                                ngx_base64_encoded_length(entry->len));
        if (text.data == NULL) {
            return NGX_ERROR;
        }

        ngx_encode_base64(&text, entry);

        ex->response.host_flags |= IDEM_RECORD_ROUTED;
        fields[ex->response.field_count++] =
            ngx_http_idempotency_field(IDEM_OUTCOME_FIELD, text.data, text.len);
    }

    return NGX_OK;
}


/*
 * Sets ctx->hop to the next internal redirect that the record lists.  Returns
 * NGX_DECLINED if there is none.
 */

ngx_int_t
ngx_http_idempotency_next_hop(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *record)
{
    ngx_str_t          text, hop;
    ngx_uint_t         n;
    struct idem_bytes  run;
    struct idem_field  field;

    run = record->field_run;
    n = 0;

    do {
        if (!(record->host_flags & IDEM_RECORD_ROUTED)
            || !idem_response_next(&run, &field))
        {
            return NGX_DECLINED;
        }

        n += ngx_http_idempotency_key_is(field.name, IDEM_OUTCOME_FIELD);

    } while (n <= ctx->hops_taken);

    text.data = (u_char *) field.value.data;
    text.len = field.value.len;

    /*
     * two extra zero bytes terminate the target and its arguments, even if the
     * record is malformed
     */

    hop.data = ngx_pcalloc(ctx->request->pool, text.len + 2);

    if (hop.data == NULL || ngx_decode_base64(&hop, &text) != NGX_OK
        || hop.len <= sizeof(ngx_http_idempotency_hop_t))
    {
        ngx_log_error(NGX_LOG_CRIT, ctx->request->connection->log, 0,
                      "idempotency: the list of internal redirects in a record "
                      "cannot be read");
        return NGX_ERROR;
    }

    ctx->hop = (ngx_http_idempotency_hop_t *) hop.data;
    ctx->hops_taken++;

    return NGX_OK;
}


/* Repeats an internal redirect of the original execution.  Returns NGX_DONE. */

ngx_int_t
ngx_http_idempotency_take_hop(ngx_http_request_t *r,
    ngx_http_idempotency_hop_t *hop)
{
    ngx_str_t  target, args;

    target.data = hop->target;
    target.len = ngx_strlen(target.data);

    args.data = target.data + target.len + 1;
    args.len = ngx_strlen(args.data);

    if (hop->get) {
        r->method = NGX_HTTP_GET;
        r->method_name = ngx_http_core_get_method;
    }

    r->error_page = hop->error_page;
    r->read_event_handler = ngx_http_block_reading;

    return (target.data[0] == '@')
           ? ngx_http_named_location(r, &target)
           : ngx_http_internal_redirect(r, &target, &args);
}
