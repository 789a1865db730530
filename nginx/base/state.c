
/*
 * The transitions between the states of state.h.
 */

#include "base.h"


#define ngx_http_idempotency_from(state)  (1 << NGX_HTTP_IDEMPOTENCY_##state)


typedef struct {
    char        *name;
    ngx_uint_t   from;     /* a bit for each state that may precede it */
} ngx_http_idempotency_transition_t;


static void ngx_http_idempotency_transition(ngx_http_request_t *r,
    ngx_http_idempotency_transition_t *table, ngx_uint_t from, ngx_uint_t to);


static ngx_http_idempotency_transition_t  ngx_http_idempotency_states[] = {
    { "routing",    ngx_http_idempotency_from(PASSING) },
    { "reading",    ngx_http_idempotency_from(ROUTING)
                    |ngx_http_idempotency_from(ASKING) },
    { "claiming",   ngx_http_idempotency_from(READING)
                    |ngx_http_idempotency_from(CLAIMING)
                    |ngx_http_idempotency_from(ASKING) },
    { "retracing",  ngx_http_idempotency_from(CLAIMING)
                    |ngx_http_idempotency_from(RETRACING) },
    { "asking",     ngx_http_idempotency_from(READING)
                    |ngx_http_idempotency_from(CLAIMING)
                    |ngx_http_idempotency_from(RETRACING) },
    { "executing",  ngx_http_idempotency_from(CLAIMING) },
    { "answered",   ngx_http_idempotency_from(READING)
                    |ngx_http_idempotency_from(CLAIMING)
                    |ngx_http_idempotency_from(RETRACING)
                    |ngx_http_idempotency_from(ASKING) },
    { "passing",    ngx_http_idempotency_from(ROUTING)
                    |ngx_http_idempotency_from(READING)
                    |ngx_http_idempotency_from(CLAIMING)
                    |ngx_http_idempotency_from(PASSING) }
};


static ngx_http_idempotency_transition_t  ngx_http_idempotency_exec_states[] = {
    { "trying",     0 },
    { "receiving",  ngx_http_idempotency_from(TRYING) },
    { "judged",     ngx_http_idempotency_from(TRYING)
                    |ngx_http_idempotency_from(RECEIVING) },
    { "settling",   ngx_http_idempotency_from(JUDGED) },
    { "settled",    ngx_http_idempotency_from(SETTLING) },
    { "delivering", ngx_http_idempotency_from(SETTLED) }
};


ngx_uint_t  ngx_http_idempotency_guarded;


void
ngx_http_idempotency_set_state(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_state_e state)
{
    ngx_http_idempotency_transition(ctx->request, ngx_http_idempotency_states,
                                    ctx->state, state);

    ngx_http_idempotency_guarded -= ngx_http_idempotency_is_guarded(ctx->state);
    ngx_http_idempotency_guarded += ngx_http_idempotency_is_guarded(state);

    ctx->state = state;
}


void
ngx_http_idempotency_advance(ngx_http_idempotency_exec_t *ex,
    ngx_http_idempotency_exec_state_e state)
{
    ngx_http_idempotency_transition(ex->request,
                                    ngx_http_idempotency_exec_states,
                                    ex->state, state);
    ex->state = state;
}


static void
ngx_http_idempotency_transition(ngx_http_request_t *r,
    ngx_http_idempotency_transition_t *table, ngx_uint_t from, ngx_uint_t to)
{
    ngx_log_debug2(NGX_LOG_DEBUG_HTTP, r->connection->log, 0,
                   "idempotency: %s -> %s", table[from].name, table[to].name);

    if (!(table[to].from & (1 << from))) {
        ngx_log_error(NGX_LOG_ALERT, r->connection->log, 0,
                      "idempotency: internal error: invalid transition from "
                      "\"%s\" to \"%s\"",
                      table[from].name, table[to].name);
    }
}
