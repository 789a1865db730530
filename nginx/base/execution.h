
/*
 * The state of an execution: its tries to reach a backend, the evidence of
 * their outcome, and the response.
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
    /* all at once, after the response is stored */
    NGX_HTTP_IDEMPOTENCY_HOLD = 0,
    /* as it arrives; only its end is held back until the response is stored */
    NGX_HTTP_IDEMPOTENCY_STREAM,
    /* unchanged, and without waiting for the store */
    NGX_HTTP_IDEMPOTENCY_FORWARD,
    /* never, because the response answers Idem's own question to the backend */
    NGX_HTTP_IDEMPOTENCY_DISCARD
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
    /* the client has closed its side, and may or may not still read */
    NGX_HTTP_IDEMPOTENCY_HALF_CLOSED,
    NGX_HTTP_IDEMPOTENCY_GONE          /* nothing can be sent */
} ngx_http_idempotency_client_e;


/*
 * An internal redirect after the claim.  Records store this struct byte for
 * byte.
 */
typedef struct {
    /* replays must repeat this redirect */
    u_char                           needed;
    /* how many content phases the request has reached in this redirect */
    u_char                           steps;
    u_char                           get;        /* the method became GET */
    u_char                           error_page; /* r->error_page */
    u_char                           denied;     /* by access control */
    /*
     * digests of the name and the scope of the location where the redirect
     * ended
     */
    struct idem_fingerprint          location;
    struct idem_fingerprint          scope;
    u_char                           target[];   /* "@name" or URI, NUL, args */
} ngx_http_idempotency_hop_t;


typedef struct {
    ngx_http_request_t              *request;
    ngx_http_idempotency_ctx_t      *ctx;
    ngx_http_idempotency_loc_conf_t *conf;        /* of the guarding location */
    /*
     * the location that claimed the key; the request may have reached it after
     * the guarding location
     */
    ngx_http_idempotency_loc_conf_t *claimed_in;

    ngx_http_idempotency_exec_state_e  state;
    ngx_msec_t                       began;

    /* the tries: request/try.c, response/evidence.c */

    ngx_http_idempotency_tries_t     tries;
    /* the last upstream that was given the request */
    ngx_http_upstream_t             *upstream;
    /* how many elements of r->upstream_states have been examined */
    ngx_uint_t                       noted;
    /* the error status with which "upstream" has failed, or 0 */
    ngx_int_t                        failure;
    ngx_http_idempotency_frames_t   *frames;   /* for an HTTP/2 backend */
    /* the try that an HTTP/2 backend has refused; tries are numbered from 1 */
    ngx_uint_t                       refused_try;
    /* the try that "evidence" describes */
    ngx_uint_t                       last_try;
    /* the latest try before last_try that may have been executed, or 0 */
    ngx_uint_t                       suspect_try;
    /* the store's PostgreSQL schema version; valid if has_claim is set */
    unsigned                         schema;
    struct idem_evidence             evidence;
    enum idem_judgement              outcome;
    char                             cause[IDEM_CAUSE_SIZE];  /* of a doubt */
    /*
     * the internal redirects; each is an ngx_str_t that holds an
     * ngx_http_idempotency_hop_t
     */
    ngx_array_t                     *route;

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

    /*
     * the response, saved before other filters change it: see
     * response/receive.c
     */

    struct idem_response             response;
    off_t                            length;   /* announced, or -1 */
    off_t                            received;
    ngx_table_elt_t                 *coding;
    /* a copy of the body; each buffer's data runs from "start" to "last" */
    ngx_chain_t                     *copy;
    ngx_chain_t                     *tail;     /* of the copy */
    ngx_http_idempotency_body_e      body;
    ngx_http_idempotency_end_e       end;

    /* what the response's body says about the outcome: response/content.c */

    /* NULL if the body is not parsed */
    struct idem_content             *content;
    /* a timer that runs while events of a stream are held back */
    ngx_event_t                     *withheld;

    /* sending the response: response/send.c, response/stream.c */

    ngx_http_idempotency_delivery_e  delivery;
    ngx_chain_t                     *unsent;
    ngx_chain_t                     *last_unsent;
    off_t                            sent;
    ngx_chain_t                     *free;
    ngx_chain_t                     *busy;
    ngx_uint_t                       buffers;

    /* the client: base/client.c */

    ngx_http_idempotency_client_e    client;
    /*
     * the connection's original handlers; read_handler is NULL unless
     * base/client.c has replaced them
     */
    ngx_event_handler_pt             read_handler;
    ngx_event_handler_pt             write_handler;
    ngx_event_t                     *timer;
    /*
     * the time at which a streamed response is cut off, or 0; set once the
     * client has left, or the store turns out to have a record for the key
     */
    ngx_msec_t                       linger_end;

    /* after the backend's timeout: response/late.c */

    /* when the wait for a late response ends; 0 before the timeout */
    ngx_msec_t                       late_end;
    /* the status of the answer that the client got at the timeout */
    ngx_uint_t                       early_status;
    /* writes the rest of the answer sent at the timeout, or NULL */
    ngx_http_event_handler_pt        flush_answer;

    /* flags about the tries to reach a backend */
    /*
     * "idempotency_probe" is failing, but this request is sent anyway, to test
     * the backend
     */
    unsigned    is_trial:1;
    unsigned    is_running:1;    /* the probe counts the request as running */
    unsigned    has_claim:1;     /* the backend was given $idempotency_claim */
    unsigned    timed_out:1;     /* the last try has timed out */
    /*
     * the backend's refusal proves that the try in refused_try was not executed
     */
    unsigned    refusal_counts:1;
    unsigned    paused:1;        /* we have set r->aio to pause the upstream */
    /* the last redirect has not reached a content handler yet */
    unsigned    redirected:1;
    /* the last redirect has led through a block that contains an "if" */
    unsigned    scripted:1;
    /*
     * an "error_page" is set for 502 or 504, or one has run after access
     * control denied the request
     */
    unsigned    error_page:1;

    /* flags about the response */
    unsigned    upstreamed:1;    /* the response comes from r->upstream */
    /*
     * the response is a stream, so its header arrives before the backend has
     * done the work
     */
    unsigned    events:1;
    /* the store was checked for a record before streaming began */
    unsigned    peeked:1;
    unsigned    superseded:1;    /* the check before streaming found a record */
    unsigned    sending:1;       /* the next body filters are running */
    /*
     * the filters are sending Idem's own 504, because the backend has timed out
     */
    unsigned    answering:1;
    unsigned    flush:1;         /* a flush is due */
    /* another Idem behind this one has said that the body may be cut off */
    unsigned    said_unproven:1;
    unsigned    reset:1;         /* the backend reset its connection */
    unsigned    content_noted:1;
    /* the outcome rules have seen the whole body */
    unsigned    content_read:1;
    /* the outcome counts as unknown until the rules have seen the body */
    unsigned    content_due:1;
    /* the outcome rules need the body, and it cannot be read */
    unsigned    content_failed:1;
    unsigned    malformed:1;
    unsigned    no_result:1;     /* the response lacks a JSON-RPC result */
    /* the response is stored, and asks for another round of the MCP call */
    unsigned    is_round:1;
    /* another request has taken the key over; never set in observe mode */
    unsigned    lost:1;
    /*
     * the execution was cut off only because of observe mode, after a timeout
     * or after the client left
     */
    unsigned    cut_by_observing:1;
} ngx_http_idempotency_exec_t;


#endif /* _NGX_HTTP_IDEMPOTENCY_EXECUTION_H_INCLUDED_ */
