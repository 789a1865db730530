
/*
 * Records for skipped.c whether each "set" has run for a request.  This covers
 * every "set" in the blocks that the request enters, and in the enclosing
 * blocks.
 */


#include "scope.h"


#define ngx_http_idempotency_has_run(fate)                                    \
    ((fate)->state == NGX_HTTP_IDEMPOTENCY_SET_RAN                            \
     || (fate)->state == NGX_HTTP_IDEMPOTENCY_SET_UNDONE)


static ngx_int_t ngx_http_idempotency_enter_block(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
static void ngx_http_idempotency_forget_sets(void *data);
static void ngx_http_idempotency_note_run(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate);
static ngx_uint_t ngx_http_idempotency_count_inputs(ngx_http_request_t *r,
    ngx_http_idempotency_assignment_t *set);


/* The handler of both rewrite phases.  It runs before nginx's own. */

ngx_int_t
ngx_http_idempotency_expect_sets(ngx_http_request_t *r)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = ngx_http_get_module_loc_conf(r, ngx_http_idempotency_module);

    return (r != r->main || ngx_http_idempotency_enter_block(r, conf) == NGX_OK)
           ? NGX_DECLINED : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_enter_block(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                          i;
    ngx_pool_cleanup_t                 *cln;
    ngx_http_idempotency_fate_t        *fate, *latest;
    ngx_http_idempotency_assignment_t  *sets;

    if (conf->parent
        && ngx_http_idempotency_enter_block(r, conf->parent) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (conf->assignments.nelts == 0) {
        return NGX_OK;
    }

    sets = conf->assignments.elts;
    latest = ngx_http_idempotency_latest_set(r);

    for (fate = latest; fate; fate = fate->earlier) {
        if (fate->set == sets) {
            return NGX_OK;
        }
    }

    /* unlike a module's context, a cleanup survives an internal redirect */

    cln = ngx_pool_cleanup_add(r->pool, 0);
    fate = ngx_pcalloc(r->pool, conf->assignments.nelts * sizeof(*fate));

    if (cln == NULL || fate == NULL) {
        return NGX_ERROR;
    }

    for (i = 0; i < conf->assignments.nelts; i++) {
        fate[i].set = &sets[i];
        fate[i].of_server = (conf->parent == NULL);
        fate[i].earlier = latest;

        latest = &fate[i];
    }

    cln->handler = ngx_http_idempotency_forget_sets;
    cln->data = latest;

    return NGX_OK;
}


static void
ngx_http_idempotency_forget_sets(void *data)
{
    ((ngx_http_idempotency_fate_t *) data)->earlier = NULL;
}


/* Returns NULL if the request has not entered a block with a "set". */

ngx_http_idempotency_fate_t *
ngx_http_idempotency_latest_set(ngx_http_request_t *r)
{
    return ngx_http_idempotency_find_cleanup(r->pool,
                                          ngx_http_idempotency_forget_sets);
}


/*
 * Replaces nginx's script instruction for "set".  Runs the original
 * instruction, and records that the "set" has run.
 */

void
ngx_http_idempotency_run_set(ngx_http_script_engine_t *e)
{
    ngx_http_request_t           *r;
    ngx_http_script_var_code_t   *code;
    ngx_http_idempotency_fate_t  *fate, *own, *last;

    r = e->request;
    code = (ngx_http_script_var_code_t *) e->ip;

    ngx_http_script_set_var_code(e);

    /*
     * ignore a subrequest that has its own variables; most share those of the
     * main request
     */

    if (r->variables != r->main->variables) {
        return;
    }

    own = NULL;
    last = NULL;  /* the "set" whose value the variable should have */

    for (fate = ngx_http_idempotency_latest_set(r); fate; fate = fate->earlier) {

        if (fate->set->code == (u_char *) code) {
            own = fate;

            if (!own->of_server
                || (r == r->main && !ngx_http_idempotency_has_run(own)))
            {
                ngx_http_idempotency_note_run(r, own);

                if (last == NULL) {
                    return;
                }
            }
        }

        if (last == NULL && fate->set->index == code->index
            && ngx_http_idempotency_has_run(fate))
        {
            last = fate;
        }
    }

    /*
     * A "set" in a subrequest's location changes the variable on purpose, so
     * accept its value.  But a "set" in the "server" block runs again for each
     * redirect and subrequest, with another URI.  So check whether it has
     * overwritten a value by accident.
     */

    if (last && own == NULL) {
        ngx_http_idempotency_note_run(r, last);

    } else if (last && own->of_server) {
        own->is_sound = !ngx_http_idempotency_may_have_lost(own->earlier);

        last->state = (last == own && own->set->value
                       && ngx_http_idempotency_count_inputs(r, own->set)
                          >= own->inputs)
                      ? NGX_HTTP_IDEMPOTENCY_SET_RAN
                      : NGX_HTTP_IDEMPOTENCY_SET_UNDONE;
    }
}


static void
ngx_http_idempotency_note_run(ngx_http_request_t *r,
    ngx_http_idempotency_fate_t *fate)
{
    fate->state = NGX_HTTP_IDEMPOTENCY_SET_RAN;
    fate->value.data = r->variables[fate->set->index].data;
    fate->value.len = r->variables[fate->set->index].len;
    fate->inputs = ngx_http_idempotency_count_inputs(r, fate->set);
    fate->is_sound = !ngx_http_idempotency_may_have_lost(fate->earlier);
}


/* Counts the non-empty variables among those that the "set" reads. */

static ngx_uint_t
ngx_http_idempotency_count_inputs(ngx_http_request_t *r,
    ngx_http_idempotency_assignment_t *set)
{
    ngx_uint_t                  i, n, *inputs;
    ngx_http_variable_value_t  *v;

    n = 0;
    inputs = set->inputs.elts;

    for (i = 0; i < set->inputs.nelts; i++) {
        v = &r->variables[inputs[i]];
        n += (v->valid && !v->not_found && v->len);
    }

    return n;
}


/*
 * Tells whether this "set" or an earlier one was skipped, or had its value
 * overwritten by a "set" in the "server" block.
 */

ngx_uint_t
ngx_http_idempotency_may_have_lost(ngx_http_idempotency_fate_t *fate)
{
    while (fate && (fate->state == NGX_HTTP_IDEMPOTENCY_SET_RAN
                    || fate->state == NGX_HTTP_IDEMPOTENCY_SET_NOT_WANTED))
    {
        fate = fate->earlier;
    }

    return fate != NULL;
}


/*
 * Replaces nginx's script instruction for "if".  Runs the original instruction,
 * and marks each "set" that a false condition skips.
 */

void
ngx_http_idempotency_run_if(ngx_http_script_engine_t *e)
{
    u_char                       *code;
    ngx_http_idempotency_fate_t  *fate;

    code = e->ip;

    ngx_http_script_if_code(e);

    if (e->request != e->request->main) {
        return;
    }

    for (fate = ngx_http_idempotency_latest_set(e->request);
         fate;
         fate = fate->earlier)
    {
        if (fate->set->branch == code && fate->set->code < e->ip
            && fate->state == NGX_HTTP_IDEMPOTENCY_SET_NOT_REACHED)
        {
            fate->state = NGX_HTTP_IDEMPOTENCY_SET_NOT_WANTED;
        }
    }
}
