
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
    bool  may_resend;   /* the last upstream allows another one */
    bool  delegated;    /* by "X-Accel-Redirect", and not to a page */
    bool  after_error;  /* r->error_page at that time */
    bool  handled;      /* by a handler without an upstream */
    bool  forwarded;    /* by that handler, in a subrequest */
    bool  page;         /* an upstream was asked for a page */
} ngx_http_idempotency_tries_t;


/* A location that the request has reached. */
typedef struct {
    bool  is_get;         /* r->method */
    bool  after_error;    /* r->error_page */
    bool  serves_file;    /* it has no handler, and the URI is no directory */
    bool  said_executed;  /* the last backend did, by its word */
} ngx_http_idempotency_stop_t;


/* An upstream or a subrequest that is about to be sent. */
typedef struct {
    bool  sends_get;
    bool  own_method;     /* its location has its own "proxy_method" */
    bool  wants_resends;  /* by "in_doubt retry" or "non_idempotent" */
    bool  responding;     /* the client's response has begun */
    bool  observing;
} ngx_http_idempotency_try_t;


/* How the upstream with the request has ended. */
typedef struct {
    const struct idem_judge_rules  *rules;
    const struct idem_evidence     *evidence;
    bool                            delegated;    /* by "X-Accel-Redirect" */
    bool                            after_error;  /* r->error_page */
    bool                            wants_resends;
    bool                            responding;
} ngx_http_idempotency_try_end_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_SEND = 0,    /* it gets the request */
    NGX_HTTP_IDEMPOTENCY_FETCH_PAGE,  /* it runs, and executes nothing */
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
