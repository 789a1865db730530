
/*
 * Gives the detectors of src/warnings/ the facts of a request.
 */


#include "response.h"
#include "../../src/engine/value.h"
#include "../../src/stores/encryption/keyring.h"
#include "../../contracts/contracts.h"


static void ngx_http_idempotency_watch_keys(ngx_http_idempotency_ctx_t *ctx);
static void ngx_http_idempotency_watch_found_key(
    ngx_http_idempotency_ctx_t *ctx);
static struct idem_bytes ngx_http_idempotency_copy_small_body(
    ngx_http_request_t *r);
static void ngx_http_idempotency_describe_caller(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_facts *facts);
static void ngx_http_idempotency_take_warning(void *data,
    enum idem_warning kind, struct idem_bytes subject);
static struct idem_fields ngx_http_idempotency_request_fields(void *data);


#define ngx_http_idempotency_facts(ctx)                                       \
    { .detector = &(ctx)->conf->watch->detector,                              \
      .request = ctx,                                                         \
      .warn = ngx_http_idempotency_take_warning,                              \
      .list_fields = ngx_http_idempotency_request_fields }


/* Called with the header of an execution's response. */

void
ngx_http_idempotency_watch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_facts  facts = ngx_http_idempotency_facts(ctx);

    ngx_str_t                         space;
    ngx_table_elt_t                  *h;
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ctx->conf;

    facts.rules = &conf->rules;
    facts.pin = ctx->pin.kind;
    facts.has_new_path = ctx->route_pin.was_reached;
    facts.status = r->headers_out.status;

    if (!idem_store_encrypts_labels(conf->store->env.store)) {
        facts.label = ngx_http_idempotency_bytes(&ctx->label);
    }

    /* these warnings are about configured scopes, and about keys */

    if (!ctx->refused
        && !(ctx->submit
             && (ctx->submit->visitor.data || !ctx->submit->has_key)))
    {
        ngx_http_idempotency_describe_caller(r, ctx, &facts);

        facts.scope = ngx_http_idempotency_bytes(&ctx->scope);
        facts.names_nobody = !ctx->fallback
                            && ngx_http_idempotency_scope_empty(r, conf->scope);
        facts.kept_until = ngx_time() + (time_t) (conf->settings.ttl_ms / 1000);
    }

    if (facts.id_has_body && ctx->outer == NULL
        && ngx_http_idempotency_expand(ctx, conf->key_space, &space) == NGX_OK)
    {
        facts.key = ngx_http_idempotency_bytes(&ctx->key);
        facts.key_space = ngx_http_idempotency_bytes(&space);
    }

    ngx_http_idempotency_each_field(h, &r->headers_out.headers) {

        if (ngx_http_idempotency_key_is(h->key, "Set-Cookie")
            && facts.response_fields.all == NULL)
        {
            facts.response_fields = ngx_http_idempotency_list_fields(r->pool,
                                                       &r->headers_out.headers);
        }
    }

    idem_detect_execution(&facts);
    idem_detect_clicks(&facts, ctx->submit, ngx_time());
}


/* Called when an execution, or the answer to a question, has been judged. */

void
ngx_http_idempotency_watch_outcome(ngx_http_idempotency_exec_t *ex)
{
    struct idem_facts  facts = ngx_http_idempotency_facts(ex->ctx);

    struct idem_bytes                 start = { NULL, 0 };
    ngx_http_idempotency_loc_conf_t  *conf;

    if (ex == ex->ctx->ask) {

        if (ex->copy && ex->body == NGX_HTTP_IDEMPOTENCY_KEPT) {
            start.data = ex->copy->buf->start;
            start.len = ex->copy->buf->last - ex->copy->buf->start;
        }

        idem_detect_answer(&facts, ex->outcome, start);
        return;
    }

    conf = ex->ctx->conf;

    facts.rules = &conf->rules;
    facts.response_fields.all = ex->response.fields;
    facts.response_fields.count = ex->response.field_count;

    idem_detect_outcome(&facts, &ex->evidence);

    if (ex->ctx->attempt > 1 && conf->in_doubt == IDEM_HTTP_DOUBT_RETRY
        && !ex->evidence.claim_sent && !conf->settings.is_repeatable
        && conf->contract && ngx_strcmp(conf->contract->name, "acp") == 0)
    {
        ngx_http_idempotency_warn(ex->request, conf->watch,
                                  IDEM_WARN_DOUBT_RETRIED);
    }
}


/* Called when the store has the backend's own record of an execution. */

void
ngx_http_idempotency_watch_commit(ngx_http_idempotency_exec_t *ex)
{
    struct idem_facts  facts = ngx_http_idempotency_facts(ex->ctx);

    facts.rules = &ex->conf->rules;
    facts.guard = ex->ctx->guard;

    idem_detect_commit(&facts, &ex->evidence);
}


/* Called for a replay and for a mismatch. */

void
ngx_http_idempotency_watch_duplicate(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_facts  facts = ngx_http_idempotency_facts(ctx);

    /* a fault of the former scope is already cured */

    if (ctx->refused
        || (ctx->former_id
            && ngx_memcmp(&ctx->id, ctx->former_id, IDEM_ID_LEN) == 0))
    {
        return;
    }

    facts.guard = ctx->guard;
    facts.rules = &ctx->conf->rules;

    ngx_http_idempotency_describe_caller(r, ctx, &facts);
    idem_detect_duplicate(&facts);
}


/* Called with a verdict, if the guard has reached the pin of its route. */

void
ngx_http_idempotency_watch_changes(ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_facts        facts = ngx_http_idempotency_facts(ctx);
    struct idem_store_facts  store = {
        .uri = &ctx->conf->store->parsed,
        .unwrapped = idem_store_unwrap(ctx->conf->store->env.store),
        .now = ngx_time(),
        .ttl_ms = ctx->conf->settings.ttl_ms
    };

    idem_detect_changes(&facts, &ctx->route_pin, &store);
}


/* Called when a request has ended. */

void
ngx_http_idempotency_watch_end(ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_facts  facts;

    ngx_http_idempotency_watch_keys(ctx);

    if (ctx->result == IDEM_RESULT_REPLAYED && !ctx->conf->observe) {
        facts = (struct idem_facts) ngx_http_idempotency_facts(ctx);
        facts.status = ctx->request->headers_out.status;

        idem_detect_replay(&facts);
    }

    ngx_http_idempotency_watch_client(ctx);
}


static void
ngx_http_idempotency_watch_keys(ngx_http_idempotency_ctx_t *ctx)
{
    struct idem_facts    facts;
    ngx_http_request_t  *r;

    r = ctx->request;

    if (ctx->has_id) {
        ngx_http_idempotency_watch_found_key(ctx);
        return;
    }

    if (!ctx->lacks_key
        || (ctx->relayed && ctx->conf->settings.stops_double_submits))
    {
        return;
    }

    facts = (struct idem_facts) ngx_http_idempotency_facts(ctx);
    facts.status = ngx_max(r->headers_out.status, r->err_status);
    facts.rules = &ctx->conf->rules;
    facts.was_refused = (ctx->result == IDEM_RESULT_MISSING);

    /* the optional methods of a route that requires keys need none */

    if (!facts.was_refused && ctx->conf->settings.required) {
        return;
    }

    if (ngx_http_idempotency_may_hide_key(ctx)) {
        facts.json = ngx_http_idempotency_copy_small_body(r);
    }

    idem_detect_keyless(&facts);
}


static void
ngx_http_idempotency_watch_found_key(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_uint_t                     i, has_warned;
    ngx_http_idempotency_watch_t  *watch;

    enum idem_warning  kinds[] = {
        idem_keyless_warning(&ctx->conf->rules),
        IDEM_WARN_KEY_IN_JSON,
        IDEM_WARN_KEY_REFUSED
    };

    watch = ctx->conf->watch;
    has_warned = 0;

    for (i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        has_warned |= ngx_http_idempotency_holds(watch->warnings, kinds[i]);
    }

    if (!idem_detect_key(&watch->detector, has_warned)) {
        return;
    }

    for (i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        ngx_http_idempotency_withdraw(watch->warnings, kinds[i]);
    }
}


/*
 * Tells whether the body of a request without a key should be searched for one.
 * It must be JSON, and small enough to stay in memory.
 */

ngx_uint_t
ngx_http_idempotency_may_hide_key(ngx_http_idempotency_ctx_t *ctx)
{
    ngx_http_headers_in_t     *in;
    ngx_http_core_loc_conf_t  *clcf;

    in = &ctx->request->headers_in;
    clcf = ngx_http_get_module_loc_conf(ctx->request, ngx_http_core_module);

    return in->content_length_n > 0
           && in->content_length_n <= (off_t) clcf->client_body_buffer_size
           && in->content_type
           && idem_is_json_type(
                           ngx_http_idempotency_bytes(&in->content_type->value))
           && idem_detector_seeks_key(&ctx->conf->watch->detector);
}


/* Returns no bytes unless the whole body is in memory. */

static struct idem_bytes
ngx_http_idempotency_copy_small_body(ngx_http_request_t *r)
{
    size_t             len;
    u_char            *copy;
    ngx_chain_t       *cl;
    struct idem_bytes  none = { NULL, 0 };

    if (r->request_body == NULL || r->request_body->temp_file) {
        return none;
    }

    len = 0;

    for (cl = r->request_body->bufs; cl; cl = cl->next) {
        len += cl->buf->last - cl->buf->pos;
    }

    copy = ((off_t) len == r->headers_in.content_length_n)
           ? ngx_pnalloc(r->pool, len) : NULL;

    if (copy == NULL) {
        return none;
    }

    len = 0;

    for (cl = r->request_body->bufs; cl; cl = cl->next) {

        if (ngx_buf_in_memory(cl->buf)) {
            ngx_memcpy(copy + len, cl->buf->pos, cl->buf->last - cl->buf->pos);
            len += cl->buf->last - cl->buf->pos;
        }
    }

    return (struct idem_bytes) { copy, len };
}


static void
ngx_http_idempotency_describe_caller(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_facts *facts)
{
    ngx_str_t                          caller;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    facts->id = &ctx->id;
    facts->store = (uintptr_t) ctx->conf->store;
    facts->host = ctx->host.name;
    facts->sender = ctx->sender;
    facts->pins_holder = ctx->pin.is_for_holder;
    facts->fingerprint = &ctx->fingerprint;
    facts->id_has_body = ctx->conf->key_space_body;
    facts->has_namespace = (ctx->conf->key_space != NULL);

    if (ctx->conf->verifier && !ctx->fallback
        && ngx_http_complex_value(r, mcf->caller->value, &caller) == NGX_OK)
    {
        facts->caller = ngx_http_idempotency_bytes(&caller);
        facts->tenants = ngx_http_idempotency_token_tenants(r, ctx->conf);
    }
}


static void
ngx_http_idempotency_take_warning(void *data, enum idem_warning kind,
    struct idem_bytes subject)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    ngx_str_t  text = { subject.len, (u_char *) subject.data };

    ngx_http_idempotency_warn_about(ctx->request, ctx->conf->watch, kind,
                                    &text);
}


static struct idem_fields
ngx_http_idempotency_request_fields(void *data)
{
    ngx_http_idempotency_ctx_t  *ctx = data;

    return ngx_http_idempotency_list_fields(ctx->request->pool,
                                            &ctx->request->headers_in.headers);
}
