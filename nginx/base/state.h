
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
 * A request without a key returns to ROUTING if a later location looks for the
 * key elsewhere.
 */
typedef enum {
    /* the request has not reached a location with a backend yet */
    NGX_HTTP_IDEMPOTENCY_ROUTING = 0,
    NGX_HTTP_IDEMPOTENCY_READING,      /* the request body is being read */
    /* the key is being claimed in the store */
    NGX_HTTP_IDEMPOTENCY_CLAIMING,
    /* a replay repeats the internal redirects of the original request */
    NGX_HTTP_IDEMPOTENCY_RETRACING,
    /* Idem asks the backend about the caller or the key */
    NGX_HTTP_IDEMPOTENCY_ASKING,
    NGX_HTTP_IDEMPOTENCY_EXECUTING,    /* ctx->exec->state has the details */
    NGX_HTTP_IDEMPOTENCY_ANSWERED,     /* by a replay, or by Idem itself */
    NGX_HTTP_IDEMPOTENCY_PASSING       /* unguarded */
} ngx_http_idempotency_state_e;


#define ngx_http_idempotency_is_guarded(state)                                \
    ((state) != NGX_HTTP_IDEMPOTENCY_ROUTING                                  \
     && (state) != NGX_HTTP_IDEMPOTENCY_PASSING)

/*
 * The number of this worker's unfinished requests for which
 * ngx_http_idempotency_is_guarded() is true.
 */
extern ngx_uint_t  ngx_http_idempotency_guarded;


/*
 * An execution passes through these states in order.  It skips RECEIVING if its
 * request ends without a response.  The subrequest of "ask=" stops at JUDGED.
 */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_TRYING = 0,   /* backends get the request */
    NGX_HTTP_IDEMPOTENCY_RECEIVING,    /* the response has begun */
    NGX_HTTP_IDEMPOTENCY_JUDGED,       /* the outcome is known */
    NGX_HTTP_IDEMPOTENCY_SETTLING,     /* the outcome was sent to the store */
    /* the store has acknowledged the outcome, or has failed */
    NGX_HTTP_IDEMPOTENCY_SETTLED,
    NGX_HTTP_IDEMPOTENCY_DELIVERING    /* the client gets what was withheld */
} ngx_http_idempotency_exec_state_e;


#endif /* _NGX_HTTP_IDEMPOTENCY_STATE_H_INCLUDED_ */
