
/*
 * The states of a request and of its execution.  Only state.c changes them.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_STATE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_STATE_H_INCLUDED_


/*
 *     ROUTING -> READING -> CLAIMING -> EXECUTING
 *                   ^        ^  |
 *                   |        |  +-> RETRACING
 *                   |        |  v       |
 *                   +-----> ASKING <----+
 *
 * A request that is not executed under a claim ends in ANSWERED or PASSING.
 * One without a key returns to ROUTING in a location that reads another key.
 */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_ROUTING = 0,  /* no backend's location is reached */
    NGX_HTTP_IDEMPOTENCY_READING,      /* the request body */
    NGX_HTTP_IDEMPOTENCY_CLAIMING,     /* the store decides */
    NGX_HTTP_IDEMPOTENCY_RETRACING,    /* a replay passes other locations */
    NGX_HTTP_IDEMPOTENCY_ASKING,       /* the backend, about caller or key */
    NGX_HTTP_IDEMPOTENCY_EXECUTING,    /* ctx->exec has the rest */
    NGX_HTTP_IDEMPOTENCY_ANSWERED,     /* by a replay or an own answer */
    NGX_HTTP_IDEMPOTENCY_PASSING       /* unguarded */
} ngx_http_idempotency_state_e;


#define ngx_http_idempotency_is_guarded(state)                                \
    ((state) != NGX_HTTP_IDEMPOTENCY_ROUTING                                  \
     && (state) != NGX_HTTP_IDEMPOTENCY_PASSING)

/* How many of this worker's requests are in such a state, and not ended. */
extern ngx_uint_t  ngx_http_idempotency_guarded;


/*
 * An execution takes these in order.  It skips RECEIVING if its request ends
 * without a response, and the answer to "ask=" stops at JUDGED.
 */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_TRYING = 0,   /* backends get the request */
    NGX_HTTP_IDEMPOTENCY_RECEIVING,    /* the response has begun */
    NGX_HTTP_IDEMPOTENCY_JUDGED,       /* the outcome is known */
    NGX_HTTP_IDEMPOTENCY_SETTLING,     /* the store was told */
    NGX_HTTP_IDEMPOTENCY_SETTLED,      /* it has acknowledged, or failed */
    NGX_HTTP_IDEMPOTENCY_DELIVERING    /* the client gets what was withheld */
} ngx_http_idempotency_exec_state_e;


#endif /* _NGX_HTTP_IDEMPOTENCY_STATE_H_INCLUDED_ */
