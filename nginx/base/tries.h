
/*
 * Decides whether nginx may send an executing request to another backend.
 *
 * "error_page", "X-Accel-Redirect" and scripts lead a request from location to
 * location, and each of them may pass it on.  request/try.c reports these
 * events and obeys.  Only tries.c writes the flags.  It uses nothing of nginx,
 * so that a unit test can run all short sequences of events.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_


#include <idem/judge.h>


/* All zero: the request has not reached a handler. */
typedef struct {
    bool  tried;        /* an upstream has had the request */
    bool  by_get;       /* the request itself is sent as a GET */
    bool  may_resend;   /* the last upstream's outcome allows a resend */
    /* "X-Accel-Redirect" has passed the request on, and not just to a page */
    bool  delegated;
    bool  after_error;  /* r->error_page when the last upstream ended */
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
    bool  serves_file;    /* it has no handler, and the URI is no directory */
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


/* Describes the end of the upstream that was given the request. */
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
    /* the upstream or subrequest runs, but only to fetch a page */
    NGX_HTTP_IDEMPOTENCY_FETCH_PAGE,
    NGX_HTTP_IDEMPOTENCY_REFUSE       /* it must not run */
} ngx_http_idempotency_try_e;


/* The events. */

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

/* The questions. */

bool ngx_http_idempotency_tries_handler_executes(
    const ngx_http_idempotency_tries_t *tries, bool is_get, unsigned status);


#endif /* _NGX_HTTP_IDEMPOTENCY_TRIES_H_INCLUDED_ */
