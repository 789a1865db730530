
/*
 * Decides whether nginx may send an executing request to another backend.
 *
 * "error_page", "X-Accel-Redirect" and scripts lead a request from location to
 * location, and each location may send it to a backend. request/try.c calls the
 * functions here at each step, and follows their decisions.  Only tries.c
 * changes the struct that holds the state.  That file does not depend on nginx,
 * so that a unit test can run all short sequences of steps.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_


#include <idem/judge.h>


/* All zero: the request has not reached a handler. */
typedef struct {
    bool  tried;        /* an upstream has had the request */
    /* the client's request is sent to the backend as a GET */
    bool  by_get;
    bool  may_resend;   /* the last upstream's outcome allows a resend */
    /*
     * "X-Accel-Redirect" has passed the request on to be executed elsewhere,
     * rather than to fetch content
     */
    bool  delegated;
    /* the value that r->error_page had when the last upstream ended */
    bool  after_error;
    bool  handled;      /* a handler without an upstream has run */
    /* a handler without an upstream has sent the request on in a subrequest */
    bool  forwarded;
    /* an upstream only fetches a page, such as an error page */
    bool  page;
} ngx_http_idempotency_tries_t;


/* A location that the request has reached. */
typedef struct {
    bool  is_get;         /* r->method */
    bool  after_error;    /* r->error_page */
    /* the location has no content handler, and the URI is not a directory */
    bool  serves_file;
    /* the last backend said that it has executed the request */
    bool  said_executed;
} ngx_http_idempotency_stop_t;


/* An upstream or a subrequest that is about to be sent. */
typedef struct {
    bool  sends_get;
    bool  own_method;     /* its location has its own "proxy_method" */
    bool  wants_resends;  /* "in_doubt retry" or "non_idempotent" is set */
    bool  responding;     /* the client's response has begun */
    bool  observing;
} ngx_http_idempotency_try_t;


/* Describes how an upstream's try of the request has ended. */
typedef struct {
    const struct idem_judge_rules  *rules;
    const struct idem_evidence     *evidence;
    bool                            delegated;    /* by "X-Accel-Redirect" */
    bool                            after_error;  /* r->error_page */
    bool                            wants_resends;
    bool                            responding;
} ngx_http_idempotency_try_end_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_SEND = 0,    /* the request is sent to the backend */
    /*
     * the upstream or subrequest may run, because it only fetches content such
     * as an error page
     */
    NGX_HTTP_IDEMPOTENCY_FETCH_PAGE,
    NGX_HTTP_IDEMPOTENCY_REFUSE       /* it must not run */
} ngx_http_idempotency_try_e;


/* Functions that note a step of the request. */

void ngx_http_idempotency_tries_reach(ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_stop_t *stop);
bool ngx_http_idempotency_tries_run_handler(
    ngx_http_idempotency_tries_t *tries);
bool ngx_http_idempotency_tries_skip(ngx_http_idempotency_tries_t *tries,
    bool was_handled);
ngx_http_idempotency_try_e ngx_http_idempotency_tries_start(
    ngx_http_idempotency_tries_t *tries, bool was_handled,
    const ngx_http_idempotency_try_t *next);
ngx_http_idempotency_try_e ngx_http_idempotency_tries_forward(
    ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_t *next);
void ngx_http_idempotency_tries_end(ngx_http_idempotency_tries_t *tries,
    const ngx_http_idempotency_try_end_t *end);

/* Functions that only read the flags. */

bool ngx_http_idempotency_tries_handler_executes(
    const ngx_http_idempotency_tries_t *tries, bool is_get, unsigned status);


#endif /* _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_ */
