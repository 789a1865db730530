
/*
 * The context of a request, and its states.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_CONTEXT_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_CONTEXT_H_INCLUDED_


#include "conf.h"


typedef enum {
    NGX_HTTP_IDEMPOTENCY_NONE = 0,       /* no decision yet */
    NGX_HTTP_IDEMPOTENCY_EXECUTED,
    NGX_HTTP_IDEMPOTENCY_REPLAYED,
    NGX_HTTP_IDEMPOTENCY_IN_PROGRESS,
    NGX_HTTP_IDEMPOTENCY_MISMATCH,
    NGX_HTTP_IDEMPOTENCY_MISSING,
    NGX_HTTP_IDEMPOTENCY_INVALID,
    NGX_HTTP_IDEMPOTENCY_IN_DOUBT,
    NGX_HTTP_IDEMPOTENCY_RELEASED,
    NGX_HTTP_IDEMPOTENCY_NOT_KEPT,
    NGX_HTTP_IDEMPOTENCY_STORE_ERROR,
    NGX_HTTP_IDEMPOTENCY_BYPASS,
    NGX_HTTP_IDEMPOTENCY_RESULTS
} ngx_http_idempotency_result_e;


/*
 * The life of a guarded request; each function of the module begins by looking
 * at it.
 *
 *     ARRIVED -> READING -> CLAIMING -> EXECUTING -> CAPTURING -> COMMITTING
 *                              |            |           |          ^   |
 *                              |            +-----------+----------+   |
 *                              +-> ANSWERED (a replay,                 v
 *                              |   or an answer of our own)         PASSING
 *                              +-> ASKING -> CLAIMING (or ANSWERED)
 *
 * From any of them to PASSING: the request is none of our business any more,
 * its response goes by untouched.
 */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_ARRIVED = 0,  /* at a guarded location */
    NGX_HTTP_IDEMPOTENCY_READING,      /* the request's body arrives */
    NGX_HTTP_IDEMPOTENCY_CLAIMING,     /* the guard is deciding */
    NGX_HTTP_IDEMPOTENCY_ASKING,       /* the backend is being asked */
    NGX_HTTP_IDEMPOTENCY_EXECUTING,    /* the content handler runs */
    NGX_HTTP_IDEMPOTENCY_CAPTURING,    /* the header of its response was seen */
    NGX_HTTP_IDEMPOTENCY_COMMITTING,   /* the store is about to acknowledge */
    NGX_HTTP_IDEMPOTENCY_PASSING,
    NGX_HTTP_IDEMPOTENCY_ANSWERED
} ngx_http_idempotency_state_e;


typedef struct ngx_http_idempotency_ctx_s  ngx_http_idempotency_ctx_t;
typedef struct ngx_http_idempotency_nested_s  ngx_http_idempotency_nested_t;

typedef void (*ngx_http_idempotency_handler_pt)(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

struct ngx_http_idempotency_ctx_s {
    ngx_http_request_t              *request;
    ngx_http_idempotency_loc_conf_t *conf;     /* of the location that claimed */

    ngx_http_idempotency_state_e     state;
    ngx_http_idempotency_result_e    result;

    ngx_queue_t                      queue;    /* of this turn, if due is set */
    ngx_http_idempotency_handler_pt  due;
    ngx_queue_t                      waiter;   /* if waiting */
    ngx_int_t                        rc;       /* with which the turn goes on */

    /* the connection's, while the client is not heeded */
    ngx_event_handler_pt             read_handler;
    ngx_event_handler_pt             write_handler;
    ngx_event_t                     *shutdown; /* a timer that looks for it */

    struct idem_body                *body;     /* until the claim */
    u_char                           body_sha256[IDEM_SHA256_LEN];
    struct idem_former_fingerprints  former;   /* not yet tried */
    struct idem_guard               *guard;
    ngx_http_idempotency_nested_t   *nested;   /* looks for one around it */
    struct idem_claim               *outer;    /* that claim */
    struct idem_id                   id;
    ngx_str_t                        scope;
    ngx_str_t                        label;
    ngx_str_t                        key;      /* as sent: see client_key() */

    uint32_t                         attempt;
    ngx_uint_t                       status;   /* for the record */

    /* of the execution: see response/evidence.c */
    struct idem_evidence             evidence;
    ngx_uint_t                       tries;    /* r->upstream_states noted */
    ngx_http_handler_pt              reinit_request;  /* the upstream's own */
    enum idem_judgement              outcome;

    /* the upstream's own filters: see response/upstream.c */
    struct {
        ngx_int_t                  (*init)(void *data);
        ngx_int_t                  (*filter)(void *data, ssize_t bytes);
        ngx_event_pipe_input_filter_pt  pipe;
        void                        *data;
    } input;

    ngx_msec_t                       wait_time;
    ngx_msec_t                       store_time;

    /* the content handler that ours stands in for */
    ngx_http_handler_pt              content_handler;

    /*
     * The answer of a backend that was asked, held by a context of its own;
     * and what the request's method is, while it looks like the question's.
     */
    ngx_http_idempotency_ctx_t      *ask;
    ngx_uint_t                       method;
    ngx_str_t                        method_name;

    /* the response while it is held */
    ngx_chain_t                     *held;
    ngx_chain_t                    **last_held;
    ngx_buf_t                       *tail;     /* has room, perhaps */
    size_t                           held_len;

    /* a body that came before its header went on: see response/output.c */
    ngx_output_chain_ctx_t          *output;
    off_t                            skip;
    off_t                            rest;

    unsigned    counted:1;       /* as running */
    unsigned    body_failed:1;   /* hashing failed */
    unsigned    body_seen:1;     /* by the filter, whole */
    unsigned    body_hashed:1;
    unsigned    has_id:1;
    unsigned    client_gone:1;   /* while it was not heeded */
    unsigned    started:1;       /* the content handler ran */
    unsigned    upstreamed:1;    /* an upstream answers */
    unsigned    last_seen:1;     /* the response's last buffer */
    unsigned    not_kept:1;      /* its body is not recorded */
    unsigned    unproven:1;      /* the body may be cut short */
    unsigned    said_unproven:1; /* an inner Idem says so */
    unsigned    cut:1;           /* the response broke off */
    unsigned    reset:1;         /* the backend reset its connection */
    unsigned    malformed:1;     /* the body is malformed */
    unsigned    error_page:1;    /* there is one for 502 or 504 */
    unsigned    lost:1;          /* the key was taken over */
    unsigned    told:1;          /* the store was told the end */
    unsigned    late:1;          /* its header waits */
    unsigned    sent:1;          /* its header went on */
    unsigned    ranged:1;        /* skip and rest are set */
    unsigned    discard:1;       /* nobody wants the rest */
    unsigned    page:1;          /* further tries only fetch a page */
    unsigned    key_used:1;      /* the store has reported a mismatch */
    unsigned    waiting:1;       /* for another execution */
    unsigned    relayed:1;       /* its client is an Idem */
    unsigned    asked:1;         /* the backend answered the question */
    unsigned    refused:1;       /* by access control */
    unsigned    met_token:1;     /* a location on its way verifies tokens */
};


#endif /* _NGX_HTTP_IDEMPOTENCY_CONTEXT_H_INCLUDED_ */
