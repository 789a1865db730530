
/*
 * An execution: its tries, the evidence of them, and its response.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_EXECUTION_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_EXECUTION_H_INCLUDED_


#include "conf.h"
#include "state.h"
#include "tries.h"
#include "../../src/engine/doubt.h"


typedef struct ngx_http_idempotency_ctx_s  ngx_http_idempotency_ctx_t;
typedef struct ngx_http_idempotency_frames_s  ngx_http_idempotency_frames_t;


/* How the response gets to the client. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_HOLD = 0,     /* whole, when the store has it */
    NGX_HTTP_IDEMPOTENCY_STREAM,       /* at once; only its end waits */
    NGX_HTTP_IDEMPOTENCY_FORWARD,      /* untouched; nothing waits */
    NGX_HTTP_IDEMPOTENCY_DISCARD       /* never: it answers "ask=" */
} ngx_http_idempotency_delivery_e;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_OPEN = 0,
    NGX_HTTP_IDEMPOTENCY_COMPLETE,
    NGX_HTTP_IDEMPOTENCY_CUT
} ngx_http_idempotency_end_e;


/* Whether the record gets the body, or why not. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_KEPT = 0,
    NGX_HTTP_IDEMPOTENCY_TOO_LARGE,
    NGX_HTTP_IDEMPOTENCY_MAYBE_CUT
} ngx_http_idempotency_body_e;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_CONNECTED = 0,
    NGX_HTTP_IDEMPOTENCY_HALF_CLOSED,  /* it has left, or still reads */
    NGX_HTTP_IDEMPOTENCY_GONE          /* nothing can be sent */
} ngx_http_idempotency_client_e;


/* An internal redirect after the claim.  Records hold these very bytes. */
typedef struct {
    u_char                           needed;     /* replays must take it */
    u_char                           steps;      /* content phases reached */
    u_char                           get;        /* the method became GET */
    u_char                           error_page; /* r->error_page */
    u_char                           denied;     /* by access control */
    struct idem_fingerprint          location;   /* digests, at the end */
    struct idem_fingerprint          scope;
    u_char                           target[];   /* "@name" or URI, NUL, args */
} ngx_http_idempotency_hop_t;


typedef struct {
    ngx_http_request_t              *request;
    ngx_http_idempotency_ctx_t      *ctx;
    ngx_http_idempotency_loc_conf_t *conf;        /* that guards */
    ngx_http_idempotency_loc_conf_t *claimed_in;  /* may be a later location */

    ngx_http_idempotency_exec_state_e  state;
    ngx_msec_t                       began;

    /* the tries: request/try.c, response/evidence.c */

    ngx_http_idempotency_tries_t     tries;
    ngx_http_upstream_t             *upstream; /* the last to get the request */
    ngx_uint_t                       noted;    /* of r->upstream_states */
    ngx_int_t                        failure;  /* its status, if it failed */
    ngx_http_idempotency_frames_t   *frames;   /* if it speaks HTTP/2 */
    ngx_uint_t                       refused_try;  /* its number, from 1 */
    ngx_uint_t                       last_try;     /* that of the evidence */
    ngx_uint_t                       suspect_try;  /* earlier; may have run */
    unsigned                         schema;   /* of the store, if has_claim */
    struct idem_evidence             evidence;
    enum idem_judgement              outcome;
    char                             cause[IDEM_CAUSE_SIZE];  /* of a doubt */
    ngx_array_t                     *route;    /* ngx_str_t, each a hop */

    /* what the module has replaced in the request and its upstream */

    struct {
        ngx_uint_t                   method;
        ngx_str_t                    method_name;
        ngx_http_handler_pt          content_handler;
        ngx_http_upstream_conf_t    *conf;
        ngx_http_handler_pt          create_request;
        ngx_http_handler_pt          reinit_request;
        void                       (*finalize_request)(ngx_http_request_t *r,
                                         ngx_int_t rc);
        ngx_int_t                  (*input_init)(void *data);
        ngx_int_t                  (*input)(void *data, ssize_t bytes);
        ngx_event_pipe_input_filter_pt  pipe_input;
        void                        *input_data;
        ngx_output_chain_filter_pt   output;
        void                        *output_data;
        ngx_event_handler_pt         backend_event;
    } original;

    /* the response, as it was before other filters: response/receive.c */

    struct idem_response             response;
    off_t                            length;   /* announced, or -1 */
    off_t                            received;
    ngx_table_elt_t                 *coding;
    ngx_chain_t                     *copy;     /* each from "start" to "last" */
    ngx_chain_t                     *tail;     /* of the copy */
    ngx_http_idempotency_body_e      body;
    ngx_http_idempotency_end_e       end;

    /* what its body says: response/content.c */

    struct idem_content             *content;  /* NULL: it is not read */
    ngx_event_t                     *withheld; /* a timer, while events wait */

    /* its way to the client: response/send.c, response/stream.c */

    ngx_http_idempotency_delivery_e  delivery;
    ngx_chain_t                     *unsent;
    ngx_chain_t                     *last_unsent;
    off_t                            sent;
    ngx_chain_t                     *free;
    ngx_chain_t                     *busy;
    ngx_uint_t                       buffers;

    /* the client: base/client.c */

    ngx_http_idempotency_client_e    client;
    ngx_event_handler_pt             read_handler;   /* NULL: not replaced */
    ngx_event_handler_pt             write_handler;
    ngx_event_t                     *timer;
    ngx_msec_t                       linger_end;     /* 0: it does not linger */

    /* after the backend's timeout: response/late.c */

    ngx_msec_t                       late_end;       /* 0: it is not late */
    ngx_uint_t                       early_status;   /* that the client got */
    ngx_http_event_handler_pt        flush_answer;   /* until that is written */

    /* of the tries */
    unsigned    is_trial:1;      /* of a probe that fails */
    unsigned    has_claim:1;     /* the backend was given $idempotency_claim */
    unsigned    timed_out:1;     /* the last one */
    unsigned    refusal_counts:1;  /* refused_try was not executed */
    unsigned    paused:1;        /* r->aio is ours */
    unsigned    redirected:1;    /* the last hop has not reached a handler */
    unsigned    scripted:1;      /* it has passed an "if" */
    unsigned    error_page:1;    /* for 502, 504, or a denied caller */

    /* of the response */
    unsigned    upstreamed:1;    /* r->upstream brings it */
    unsigned    events:1;        /* its header precedes the backend's work */
    unsigned    peeked:1;        /* the store was asked before streaming it */
    unsigned    superseded:1;    /* and had a record already */
    unsigned    sending:1;       /* the filters below are running */
    unsigned    answering:1;     /* they are, for the answer at the timeout */
    unsigned    flush:1;         /* is due */
    unsigned    said_unproven:1; /* by an inner Idem */
    unsigned    reset:1;         /* the backend reset its connection */
    unsigned    content_noted:1;
    unsigned    content_read:1;  /* the rules have seen all of the body */
    unsigned    content_due:1;   /* "unknown" stands in for their outcome */
    unsigned    malformed:1;
    unsigned    no_result:1;     /* it lacks the result of a JSON-RPC call */
    unsigned    is_round:1;      /* it is kept, and asks for another round */
    unsigned    lost:1;          /* the key was taken over; not if observed */
    unsigned    cut_by_observing:1;  /* a guard would have let it go on */
} ngx_http_idempotency_exec_t;


#endif /* _NGX_HTTP_IDEMPOTENCY_EXECUTION_H_INCLUDED_ */
