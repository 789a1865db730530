
/*
 * A request is prepared for its execution.
 */


#include "request.h"
#include "../../src/http/rollback.h"


/* A field for the backend, and its name behind FastCGI and its like. */
typedef struct {
    ngx_str_t                        name;
    ngx_str_t                        param;
    u_char                          *lowcase;
} ngx_http_idempotency_field_t;


static ngx_int_t ngx_http_idempotency_send_rollback(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
static ngx_int_t ngx_http_idempotency_set_field(ngx_http_request_t *r,
    ngx_http_idempotency_field_t *field, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_drop_deadline(ngx_http_request_t *r);


static ngx_http_idempotency_field_t  ngx_http_idempotency_attempt = {
    ngx_string("Idempotency-Attempt"),
    ngx_string("idempotency_attempt"),
    (u_char *) "idempotency-attempt"
};


static ngx_http_idempotency_field_t  ngx_http_idempotency_execution = {
    ngx_string("Idempotency-Execution"),
    ngx_string("idempotency_execution"),
    (u_char *) "idempotency-execution"
};


static ngx_http_idempotency_field_t  ngx_http_idempotency_rollback = {
    ngx_string(IDEM_ROLLBACK_FIELD),
    ngx_string("idempotency_rollback"),
    (u_char *) "idempotency-rollback"
};


static ngx_http_idempotency_field_t  ngx_http_idempotency_request_id = {
    ngx_string("X-Request-Id"),
    ngx_string("x_request_id"),
    (u_char *) "x-request-id"
};


ngx_int_t
ngx_http_idempotency_prepare_execution(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    u_char                            owner[IDEM_TAG_OWNER_LEN];
    ngx_str_t                         value;
    ngx_http_idempotency_loc_conf_t  *conf;

    /* another guard on the way must not take the request for a duplicate */

    if (idem_guard_owner(ex->ctx->guard, owner) != IDEM_OK
        || ngx_http_idempotency_tokens(r, owner, &value) != NGX_OK
        || ngx_http_idempotency_set_field(r, &ngx_http_idempotency_execution,
                                          &value)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    ex->claimed_in = conf;

    if (ngx_http_idempotency_has_own_scope(ex->ctx, conf) && r->content_handler
        && ngx_http_idempotency_add_hop(ex, NULL) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_drop_deadline(r) != NGX_OK) {
        return NGX_ERROR;
    }

    ngx_http_idempotency_ignore_client(ex);

    if (ex->conf->observe) {
        return NGX_OK;
    }

    /* with the number of the attempt, the backend can fence, too */

    if (ngx_http_idempotency_format(r->pool, &value, NGX_INT32_LEN, "%uD",
                                    ex->ctx->attempt)
        != NGX_OK
        || ngx_http_idempotency_set_field(r, &ngx_http_idempotency_attempt,
                                          &value)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ex->ctx->added_id.len
        && ngx_http_idempotency_set_field(r, &ngx_http_idempotency_request_id,
                                          &ex->ctx->added_id)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ex->conf->store->shares_claims
        && ngx_http_idempotency_send_rollback(r, ex) != NGX_OK)
    {
        return NGX_ERROR;
    }

    /* a 304 or 412 for a file of "X-Accel-Redirect" is no record of it */

    r->disable_not_modified = 1;

    ngx_http_idempotency_disable_slices(r);

    return NGX_OK;
}


/*
 * Writes the claim for the backend, which has IDEM_CLAIM_TEXT_LEN characters.
 * Behind another guard, it is that guard's.  NGX_DECLINED: there is none.
 */

ngx_int_t
ngx_http_idempotency_encode_claim(ngx_http_idempotency_ctx_t *ctx, char *text)
{
    struct idem_claim  claim;

    if (ctx->outer) {
        claim = *ctx->outer;

    } else if (ctx->guard == NULL || ctx->conf->observe
               || idem_guard_claimed(ctx->guard, &claim) != IDEM_OK)
    {
        return NGX_DECLINED;
    }

    idem_claim_encode(&claim, text);

    return NGX_OK;
}


/* Tells the backend's helper which responses it must not commit. */

static ngx_int_t
ngx_http_idempotency_send_rollback(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex)
{
    char                           claim[IDEM_CLAIM_TEXT_LEN + 1];
    char                           buf[IDEM_HTTP_ROLLBACK_MAX];
    ngx_str_t                      value;
    struct idem_bytes              text;
    struct idem_http_rollback      rollback;
    ngx_http_idempotency_ctx_t    *ctx;
    ngx_http_idempotency_field_t  *field;

    ctx = ex->ctx;
    field = &ngx_http_idempotency_rollback;

    if (ngx_http_idempotency_encode_claim(ctx, claim) != NGX_OK) {
        return NGX_OK;
    }

    rollback.rules = &ex->conf->rules;
    rollback.body_rules = ex->conf->outcome_rules.elts;
    rollback.body_rule_count = ex->conf->outcome_rules.nelts;
    rollback.claim.data = claim;
    rollback.claim.len = IDEM_CLAIM_TEXT_LEN;
    rollback.host = ctx->host.name;
    rollback.is_click = idem_http_is_click(ctx->submit);
    rollback.follows_failure = (ctx->attempt > 1);
    rollback.is_call = (ctx->call_id.len != 0);
    rollback.has_expression = (ex->conf->outcome != NULL);

    if (!idem_http_write_rollback(&rollback, buf, &text)) {
        return NGX_ERROR;
    }

    /* without rules, an outer guard's field stays, and a client's is emptied */

    if (text.len == 0
        && (ctx->outer
            || ngx_http_idempotency_count_fields(r, &field->param) == 0))
    {
        return NGX_OK;
    }

    if (ngx_http_idempotency_format(r->pool, &value, text.len + 1, "%*s",
                                    text.len, text.data)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_set_field(r, field, &value);
}


/* What a client sent under that name is replaced. */

static ngx_int_t
ngx_http_idempotency_set_field(ngx_http_request_t *r,
    ngx_http_idempotency_field_t *field, ngx_str_t *value)
{
    ngx_uint_t        found;
    ngx_table_elt_t  *h;

    /*
     * nginx makes no list for a request that it has refused for its line, and
     * that "error_page" leads here, and for one of HTTP/0.9.
     */

    if (r->headers_in.headers.last == NULL
        && ngx_list_init(&r->headers_in.headers, r->pool, 2,
                         sizeof(ngx_table_elt_t))
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    found = 0;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_is_field(h, &field->param)) {
            h->value = *value;
            found |= ngx_http_idempotency_same_name(&h->key, &field->name);
        }
    }

    if (found) {
        return NGX_OK;
    }

    h = ngx_list_push(&r->headers_in.headers);
    if (h == NULL) {
        return NGX_ERROR;
    }

    ngx_memzero(h, sizeof(ngx_table_elt_t));

    h->key = field->name;
    h->value = *value;
    h->lowcase_key = field->lowcase;
    h->hash = ngx_hash_key(field->lowcase, field->name.len);

    return NGX_OK;
}


/*
 * An execution outlives its caller, so the backend must not learn the caller's
 * deadline.  Upstream modules send every element of the list, whatever its
 * hash; and others point into it.  So the list is replaced, not changed.
 */

static ngx_int_t
ngx_http_idempotency_drop_deadline(ngx_http_request_t *r)
{
    ngx_list_t        old;
    ngx_table_elt_t  *h, *copy;

    static ngx_str_t  of_grpc = ngx_string("grpc_timeout");
    static ngx_str_t  of_connect = ngx_string("connect_timeout_ms");

    if (ngx_http_idempotency_count_fields(r, &of_grpc) == 0
        && ngx_http_idempotency_count_fields(r, &of_connect) == 0)
    {
        return NGX_OK;
    }

    old = r->headers_in.headers;

    if (ngx_list_init(&r->headers_in.headers, r->pool, old.nalloc, old.size)
        != NGX_OK)
    {
        r->headers_in.headers = old;
        return NGX_ERROR;
    }

    ngx_http_idempotency_each_field(h, &old) {

        if (ngx_http_idempotency_is_field(h, &of_grpc)
            || ngx_http_idempotency_is_field(h, &of_connect))
        {
            continue;
        }

        copy = ngx_list_push(&r->headers_in.headers);
        if (copy == NULL) {
            return NGX_ERROR;
        }

        *copy = *h;
    }

    return NGX_OK;
}
