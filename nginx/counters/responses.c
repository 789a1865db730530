
/*
 * Counts the statuses of executions and replays, and how long executions take.
 */


#include "counters.h"


static ngx_uint_t ngx_http_idempotency_class_of(ngx_uint_t status);


/* In microseconds.  status/metrics.c repeats these bounds as text. */

static const ngx_uint_t
    ngx_http_idempotency_execution_bounds[NGX_HTTP_IDEMPOTENCY_BOUNDS] = {
    5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000,
    5000000, 10000000, 20000000, 30000000, 60000000, 120000000
};


const char  *ngx_http_idempotency_class_names[] = {
    "none", "2xx", "3xx", "4xx", "5xx", NULL
};


/* Called once, when the execution has been judged. */

void
ngx_http_idempotency_count_execution(ngx_http_idempotency_exec_t *ex)
{
    ngx_uint_t                   cell;
    ngx_http_idempotency_row_t  *row;

    row = ex->conf->row;

    cell = ex->evidence.answered
           ? NGX_HTTP_IDEMPOTENCY_CELL_ANSWERS
             + ngx_http_idempotency_class_of(ex->evidence.status)
           : NGX_HTTP_IDEMPOTENCY_CELL_UNANSWERED;

    ngx_http_idempotency_add(row, cell, 1);

    ngx_http_idempotency_add_time(row, NGX_HTTP_IDEMPOTENCY_CELL_DURATIONS,
                             ngx_http_idempotency_execution_bounds,
                             1000 * (uint64_t) (ngx_current_msec - ex->began));
}


void
ngx_http_idempotency_count_replay(ngx_http_idempotency_row_t *row,
    ngx_uint_t status)
{
    ngx_http_idempotency_add(row, NGX_HTTP_IDEMPOTENCY_CELL_REPLAYS
                                  + ngx_http_idempotency_class_of(status), 1);
}


/* Returns 0 for 2xx, and 3 for 5xx and above. */

static ngx_uint_t
ngx_http_idempotency_class_of(ngx_uint_t status)
{
    return ngx_min(ngx_max(status / 100, 2), 5) - 2;
}
