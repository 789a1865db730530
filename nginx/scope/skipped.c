
/*
 * Refuses a scope that depends on a skipped or overwritten "set", because
 * different callers would share that scope.
 *
 * nginx skips a location's "set" if the request goes to a "limit_except" block
 * or a nested location.  It also skips a "set" after "break" or a final
 * "rewrite".  That matters only if the variable now lacks a value that the
 * "set" would have given it. setup/constants.c decides when it is harmless to
 * skip a "set" that assigns a constant.
 */


#include "scope.h"
#include "../counters/counters.h"


/* What is known of each of nginx's variables. */
typedef struct {
    /* the last "set" that should assign the variable has been found */
    unsigned  decided:1;
    /* the variable lacks the value that its last "set" should give it */
    unsigned  lost:1;
    unsigned  needed:1;   /* the scope depends on the variable */
    /*
     * the variable's "set" was skipped or overwritten, but that matters only if
     * another variable is computed from this one
     */
    unsigned  harmless:1;
} ngx_http_idempotency_marks_t;


static ngx_int_t ngx_http_idempotency_find_lost(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *real,
    ngx_uint_t *index);
static ngx_uint_t ngx_http_idempotency_is_wanted(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate, ngx_http_complex_value_t *expression);
static ngx_uint_t ngx_http_idempotency_is_fallback(
    ngx_http_idempotency_fate_t *fate, ngx_http_complex_value_t *expression);
static ngx_uint_t ngx_http_idempotency_is_lost(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate, ngx_http_variable_value_t *real);
static ngx_int_t ngx_http_idempotency_trace_reads(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_complex_value_t *expression,
    ngx_http_idempotency_marks_t *marks, ngx_uint_t *index);
static ngx_uint_t ngx_http_idempotency_is_harmless(
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_assignment_t *set,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *real);
static void ngx_http_idempotency_read_variables(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_idempotency_marks_t *marks);


/* Returns NGX_OK, or NGX_ERROR if the scope is refused or memory runs out. */

ngx_int_t
ngx_http_idempotency_check_skipped(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression)
{
    ngx_int_t                        rc;
    ngx_log_t                       *log;
    ngx_str_t                       *name;
    ngx_uint_t                       level, index;
    ngx_http_request_t              *r;
    ngx_http_core_main_conf_t       *cmcf;
    ngx_http_idempotency_fate_t     *fate;
    ngx_http_idempotency_scratch_t   scratch;

    r = ctx->request;
    log = r->connection->log;

    fate = ngx_http_idempotency_latest_set(r);

    if (!ngx_http_idempotency_may_have_lost(fate)) {
        return NGX_OK;
    }

    if (ngx_http_idempotency_scratch_begin(r, &scratch) != NGX_OK) {
        return NGX_ERROR;
    }

    /*
     * suppress nginx's warnings about uninitialized variables during the search
     */

    level = log->log_level;
    log->log_level = ngx_min(level, NGX_LOG_ERR);

    index = 0;
    rc = ngx_http_idempotency_find_lost(ctx, expression, scratch.variables,
                                        &index);

    log->log_level = level;
    ngx_http_idempotency_scratch_end(r, &scratch);

    if (rc != NGX_OK) {
        return (rc == NGX_DECLINED) ? NGX_OK : NGX_ERROR;
    }

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    name = &((ngx_http_variable_t *) cmcf->variables.elts)[index].name;

    ngx_http_idempotency_warn_about(r, ctx->conf->watch,
                                    IDEM_WARN_SET_SKIPPED, name);

    ngx_log_error(NGX_LOG_ERR, log, 0,
                  "idempotency: the scope is refused, because it depends on "
                  "$%V, and nginx has skipped or undone the \"set\" of that "
                  "variable", name);

    return ngx_http_idempotency_refuse_scope(ctx);
}


/*
 * Searches for a variable that the expression depends on, and whose "set" was
 * skipped or overwritten.  Returns NGX_OK and sets *index, or NGX_DECLINED if
 * there is none.  "real" holds the request's actual variables. r->variables
 * must be a copy, because this function changes it.
 */

static ngx_int_t
ngx_http_idempotency_find_lost(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *real,
    ngx_uint_t *index)
{
    ngx_int_t                      rc;
    ngx_uint_t                     i;
    ngx_http_request_t            *r;
    ngx_http_core_main_conf_t     *cmcf;
    ngx_http_idempotency_fate_t   *fate;
    ngx_http_idempotency_marks_t  *marks, *own;

    r = ctx->request;
    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);

    marks = ngx_pcalloc(r->pool, cmcf->variables.nelts * sizeof(*marks));
    if (marks == NULL) {
        return NGX_ERROR;
    }

    rc = NGX_DECLINED;

    for (fate = ngx_http_idempotency_latest_set(r); fate; fate = fate->earlier) {
        own = &marks[fate->set->index];
        fate->matters = !own->decided;

        if (fate->matters
            && ngx_http_idempotency_is_wanted(r, fate, expression))
        {
            own->decided = !fate->set->reads_itself;
            own->lost |= ngx_http_idempotency_is_lost(r, fate, real);
            own->harmless = own->lost
                            && ngx_http_idempotency_is_harmless(ctx, fate->set,
                                                             expression, real);

            rc = own->lost ? NGX_AGAIN : rc;
        }
    }

    while (rc == NGX_AGAIN) {

        for (i = 0; i < cmcf->variables.nelts; i++) {
            r->variables[i] = marks[i].needed
                              ? real[i] : (ngx_http_variable_value_t) { 0 };
        }

        rc = ngx_http_idempotency_trace_reads(ctx, expression, marks, index);
    }

    return rc;
}


/*
 * Tells whether the configuration intends this "set" to apply to the request.
 * Returns false if the condition of the enclosing "if" is false; if nginx never
 * reached that "if", the condition is evaluated here.  Also returns false if
 * the "set" only supplies a fallback value.
 */

static ngx_uint_t
ngx_http_idempotency_is_wanted(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate, ngx_http_complex_value_t *expression)
{
    ngx_http_script_engine_t   e = { .request = r, .quote = 1 };
    ngx_http_variable_value_t  stack[2] = { 0 };  /* for a comparison */

    if (fate->state == NGX_HTTP_IDEMPOTENCY_SET_NOT_REACHED
        && ngx_http_idempotency_is_fallback(fate, expression))
    {
        return 0;
    }

    if (fate->state != NGX_HTTP_IDEMPOTENCY_SET_NOT_REACHED
        || fate->set->condition == NULL)
    {
        return fate->state != NGX_HTTP_IDEMPOTENCY_SET_NOT_WANTED;
    }

    e.ip = fate->set->condition;
    e.sp = stack;

    while (e.ip != fate->set->branch) {
        (*(ngx_http_script_code_pt *) e.ip)(&e);

        if (e.status) {
            return 1;
        }
    }

    return stack[0].len && (stack[0].len != 1 || stack[0].data[0] != '0');
}


/*
 * Tells whether a skipped "set" only supplies a fallback value.
 *
 * nginx has no "else".  Instead, an "if" ends with a directive such as "break",
 * and a "set" after the "if" acts as the else branch.  That "set" is a fallback
 * if the variable got its value in an "if", or if the "set" would replace a
 * computed value by a constant.
 *
 * If the scope uses the variable directly, any "set" that would replace a
 * computed value by a constant is a fallback.  The constant could not
 * distinguish callers anyway.
 */

static ngx_uint_t
ngx_http_idempotency_is_fallback(ngx_http_idempotency_fate_t *fate,
    ngx_http_complex_value_t *expression)
{
    ngx_uint_t                          is_named, *index;
    ngx_http_idempotency_assignment_t  *set;

    set = fate->set;
    is_named = 0;

    for (index = expression->flushes; index && *index != (ngx_uint_t) -1; index++)
    {
        is_named |= (*index == set->index);
    }

    for ( /* void */ ; fate && (set->is_else || is_named); fate = fate->earlier) {

        if (fate->set->index == set->index
            && fate->state == NGX_HTTP_IDEMPOTENCY_SET_RAN)
        {
            return fate->value.len
                   && ((set->is_else && fate->set->branch)
                       || (set->value && set->inputs.nelts == 0
                           && fate->inputs > 0));
        }
    }

    return 0;
}


/*
 * Tells whether the variable lacks the value that this "set" should have given
 * it.  Returns true if that value cannot be computed.  Returns false if that
 * value is empty, because it would not distinguish callers.
 */

static ngx_uint_t
ngx_http_idempotency_is_lost(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate, ngx_http_variable_value_t *real)
{
    ngx_str_t                   wanted;
    ngx_http_variable_t        *v;
    ngx_http_variable_value_t  *now;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = (ngx_http_variable_t *) cmcf->variables.elts + fate->set->index;

    if (fate->state == NGX_HTTP_IDEMPOTENCY_SET_RAN
        || ngx_http_idempotency_is_from_login(r, v))
    {
        return 0;
    }

    wanted = fate->value;

    if (fate->set->code == fate->set->branch) {

        /*
         * a named capture got its value when the "if" condition was evaluated
         */

        wanted.data = r->variables[fate->set->index].data;
        wanted.len = r->variables[fate->set->index].len;

    } else if (fate->state == NGX_HTTP_IDEMPOTENCY_SET_NOT_REACHED
               && (fate->set->value == NULL
                   || ngx_http_complex_value(r, fate->set->value, &wanted)
                      != NGX_OK))
    {
        return 1;
    }

    now = &real[fate->set->index];

    return wanted.len
           && (!now->valid || now->len != wanted.len
               || ngx_memcmp(now->data, wanted.data, wanted.len) != 0);
}


/*
 * Finds the variables that the expression reads, by evaluating them.  The
 * caller has cleared all variables without marks[i].needed.  So if one of those
 * has a value afterwards, it was read.
 *
 * Returns NGX_AGAIN after marking another variable as needed.  The caller must
 * then restore that variable's value and call again, because with that value a
 * "map" may read further variables.  Otherwise returns the same values as
 * ngx_http_idempotency_find_lost().
 */

static ngx_int_t
ngx_http_idempotency_trace_reads(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_idempotency_marks_t *marks,
    ngx_uint_t *index)
{
    ngx_int_t                     rc;
    ngx_uint_t                    i, *inputs;
    ngx_http_request_t           *r;
    ngx_http_idempotency_fate_t  *fate;

    r = ctx->request;

    for (fate = ngx_http_idempotency_latest_set(r); fate; fate = fate->earlier) {

        if (fate->matters && marks[fate->set->index].needed
            && !fate->is_sound)
        {
            inputs = fate->set->inputs.elts;

            for (i = 0; i < fate->set->inputs.nelts; i++) {
                (void) ngx_http_get_indexed_variable(r, inputs[i]);
            }
        }
    }

    ngx_http_idempotency_read_variables(ctx, expression, marks);

    rc = NGX_DECLINED;

    for (fate = ngx_http_idempotency_latest_set(r); fate; fate = fate->earlier) {
        i = fate->set->index;

        if (marks[i].needed
            || !(r->variables[i].valid || r->variables[i].not_found))
        {
            continue;
        }

        if (!marks[i].lost) {
            marks[i].needed = 1;
            rc = NGX_AGAIN;

        } else if (rc == NGX_DECLINED) {
            *index = i;
            rc = NGX_OK;
        }
    }

    return rc;
}


static ngx_uint_t
ngx_http_idempotency_is_harmless(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_assignment_t *set,
    ngx_http_complex_value_t *expression, ngx_http_variable_value_t *real)
{
    ngx_uint_t                        i;
    ngx_http_idempotency_harmless_t  *use;

    for (i = 0; set->harmless && i < set->harmless->nelts; i++) {
        use = (ngx_http_idempotency_harmless_t *) set->harmless->elts + i;

        if (use->expression == expression && use->store == ctx->conf->store) {
            return use->credential == NGX_DECLINED
                   || (real[use->credential].valid
                       && real[use->credential].len);
        }
    }

    return 0;
}


/*
 * Evaluates the expression's variables, except those with marks[i].harmless.
 * It uses the same method, URI and arguments as ngx_http_idempotency_expand().
 */

static void
ngx_http_idempotency_read_variables(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_http_idempotency_marks_t *marks)
{
    ngx_str_t                  method, uri, args;
    ngx_uint_t                 n, *index;
    ngx_http_request_t        *r;
    ngx_http_complex_value_t  *first[NGX_HTTP_IDEMPOTENCY_SCOPES];

    r = ctx->request;

    method = r->method_name;
    uri = r->uri;
    args = r->args;

    r->method_name = ctx->method;

    for (n = ngx_http_idempotency_list_scopes(ctx->first, first); n; n--) {
        if (expression == first[n - 1]) {
            r->uri = ctx->uri;
            r->args = ctx->args;
        }
    }

    ngx_http_idempotency_each_variable(index, expression) {
        if (!marks[*index].harmless) {
            (void) ngx_http_get_flushed_variable(r, *index);
        }
    }

    r->method_name = method;
    r->uri = uri;
    r->args = args;
}


/*
 * Writes the location's scope and namespace expressions to the list, and
 * returns their number.  There are at most NGX_HTTP_IDEMPOTENCY_SCOPES.
 */

ngx_uint_t
ngx_http_idempotency_list_scopes(ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_complex_value_t **list)
{
    ngx_uint_t  n;

    n = 0;
    list[n++] = conf->scope->value;

    if (conf->fallback_scope) {
        list[n++] = conf->fallback_scope->value;
    }

    if (conf->former_scope) {
        list[n++] = conf->former_scope->value;
    }

    if (conf->key_space) {
        list[n++] = conf->key_space;
    }

    return n;
}
