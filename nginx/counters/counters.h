
/* The counters and warnings of all workers, which are kept in shared memory. */

#ifndef _NGX_HTTP_IDEMPOTENCY_COUNTERS_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_COUNTERS_H_INCLUDED_


#include "shared.h"
#include "warnings.h"
#include "../../src/warnings/detect.h"


/*
 * The number of a histogram's buckets that have an upper bound.  The bounds are
 * in microseconds, and the highest is 1s, to match a store "timeout" of 1s.
 * One more bucket counts longer times.
 */
#define NGX_HTTP_IDEMPOTENCY_BOUNDS   15
#define NGX_HTTP_IDEMPOTENCY_BUCKETS  (NGX_HTTP_IDEMPOTENCY_BOUNDS + 1)

extern const ngx_uint_t
    ngx_http_idempotency_bounds[NGX_HTTP_IDEMPOTENCY_BOUNDS];


typedef enum {
    NGX_HTTP_IDEMPOTENCY_OP_CLAIM = 0,
    NGX_HTTP_IDEMPOTENCY_OP_SETTLE,
    NGX_HTTP_IDEMPOTENCY_OP_RENEW,
    NGX_HTTP_IDEMPOTENCY_OPS
} ngx_http_idempotency_op_e;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_OP_OK = 0,
    NGX_HTTP_IDEMPOTENCY_OP_FULL,
    NGX_HTTP_IDEMPOTENCY_OP_UNAVAILABLE,
    NGX_HTTP_IDEMPOTENCY_OP_INDOUBT,
    NGX_HTTP_IDEMPOTENCY_OP_CORRUPT,
    NGX_HTTP_IDEMPOTENCY_OP_FAILED,     /* anything else */
    NGX_HTTP_IDEMPOTENCY_OUTCOMES
} ngx_http_idempotency_outcome_e;


/* What the backend answers when it is asked. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_ASK_DONE = 0,
    NGX_HTTP_IDEMPOTENCY_ASK_NEVER,
    NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN,
    NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS
} ngx_http_idempotency_ask_e;


/* The number of status classes: 2xx, 3xx, 4xx and 5xx. */
#define NGX_HTTP_IDEMPOTENCY_CLASSES  4


/*
 * Indices of the counters ("cells") that exist for each pair of a store and a
 * server.
 */

enum {
    NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS = 0,
    NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED = IDEM_RESULT_COUNT,
    NGX_HTTP_IDEMPOTENCY_CELL_ASKS = 2 * IDEM_RESULT_COUNT,
    NGX_HTTP_IDEMPOTENCY_CELL_FIRST = NGX_HTTP_IDEMPOTENCY_CELL_ASKS
                                      + NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS,
    NGX_HTTP_IDEMPOTENCY_CELL_AGAIN,
    NGX_HTTP_IDEMPOTENCY_CELL_LATE,
    NGX_HTTP_IDEMPOTENCY_CELL_UNFINISHED,
    NGX_HTTP_IDEMPOTENCY_CELL_UNANSWERED,
    NGX_HTTP_IDEMPOTENCY_CELL_ANSWERS,
    NGX_HTTP_IDEMPOTENCY_CELL_REPLAYS = NGX_HTTP_IDEMPOTENCY_CELL_ANSWERS
                                        + NGX_HTTP_IDEMPOTENCY_CLASSES,
    NGX_HTTP_IDEMPOTENCY_CELL_DURATIONS = NGX_HTTP_IDEMPOTENCY_CELL_REPLAYS
                                          + NGX_HTTP_IDEMPOTENCY_CLASSES,

    /* the rest are gauges */
    NGX_HTTP_IDEMPOTENCY_ROW_GAUGES = NGX_HTTP_IDEMPOTENCY_CELL_DURATIONS
                                      + NGX_HTTP_IDEMPOTENCY_BUCKETS + 1,
    NGX_HTTP_IDEMPOTENCY_CELL_RUNNING = NGX_HTTP_IDEMPOTENCY_ROW_GAUGES,
    NGX_HTTP_IDEMPOTENCY_CELL_LATE_RUNNING,
    NGX_HTTP_IDEMPOTENCY_CELL_HELD,

    NGX_HTTP_IDEMPOTENCY_ROW_CELLS
};


/* The cells of a store's own row. */

#define NGX_HTTP_IDEMPOTENCY_CELL_OP(op, outcome)                             \
    ((op) * NGX_HTTP_IDEMPOTENCY_OUTCOMES + (outcome))
#define NGX_HTTP_IDEMPOTENCY_CELL_TIMES                                       \
    NGX_HTTP_IDEMPOTENCY_CELL_OP(NGX_HTTP_IDEMPOTENCY_OPS, 0)
#define NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, bucket)                          \
    (NGX_HTTP_IDEMPOTENCY_CELL_TIMES                                          \
     + (op) * (NGX_HTTP_IDEMPOTENCY_BUCKETS + 1) + (bucket))
#define NGX_HTTP_IDEMPOTENCY_CELL_SUM(op)                                     \
    NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, NGX_HTTP_IDEMPOTENCY_BUCKETS)

enum {
    NGX_HTTP_IDEMPOTENCY_CELL_LOST =
                  NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(NGX_HTTP_IDEMPOTENCY_OPS, 0),
    NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS,
    NGX_HTTP_IDEMPOTENCY_CELL_WORKED,      /* when the store last worked */
    NGX_HTTP_IDEMPOTENCY_CELL_BROKE,       /* when the store last failed */
    NGX_HTTP_IDEMPOTENCY_CELL_FULL,        /* when the store was last full */
    NGX_HTTP_IDEMPOTENCY_CELL_WRITTEN,     /* bytes that records take */
    /* the sum over all records of (bytes * ttl in seconds) */
    NGX_HTTP_IDEMPOTENCY_CELL_RETAINED,

    NGX_HTTP_IDEMPOTENCY_STORE_GAUGES,     /* the rest are gauges */
    NGX_HTTP_IDEMPOTENCY_CELL_WAITING = NGX_HTTP_IDEMPOTENCY_STORE_GAUGES,
    NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS,
    /* 1 from an operation that failed without a connection until it has one */
    NGX_HTTP_IDEMPOTENCY_CELL_CUT_OFF,

    NGX_HTTP_IDEMPOTENCY_STORE_CELLS
};


/*
 * Indices of a route's counters.  The first indices are the values of enum
 * idem_result, and these follow.
 */

enum {
    /* requests that passed unguarded ("bypass") only because they had no key */
    NGX_HTTP_IDEMPOTENCY_CELL_KEYLESS = IDEM_RESULT_COUNT,

    /* requests with the result "missing" because "idempotency_whoami" failed */
    NGX_HTTP_IDEMPOTENCY_CELL_NO_WHOAMI,

    NGX_HTTP_IDEMPOTENCY_ROUTE_CELLS
};


/*
 * A group of guarded locations that are counted together, because they have the
 * same name, server, store and mode.
 */

struct ngx_http_idempotency_route_s {
    ngx_http_idempotency_route_t    *next;
    /* the counters for the route's store and server */
    ngx_http_idempotency_row_t      *row;
    ngx_str_t                        name;
    char                            *mode;     /* "guard" or "observe" */
    /* true if any of the locations passes requests on when the store fails */
    ngx_uint_t                       passes_store_errors;
    ngx_uint_t                       stops_double_submits;

    atomic_ulong                    *cells;    /* see routes.c */
    size_t                           stride;
};


/*
 * The state that detects mistakes in one guarded location: its detector, its
 * warnings and its counters.
 */

struct ngx_http_idempotency_watch_s {
    ngx_http_idempotency_watch_t    *next;
    ngx_str_t                        location;
    ngx_http_idempotency_loc_conf_t *conf;
    ngx_http_idempotency_warnings_t *warnings;
    ngx_http_idempotency_route_t    *route;

    /* each worker has its own copy of these */
    struct idem_detector             detector;
    ngx_uint_t                       word_logged;
    time_t                           unproven_logged;
};


/* Each array names a series of consecutive counters, and ends with NULL. */

extern const char  *ngx_http_idempotency_attempt_names[];
extern const char  *ngx_http_idempotency_ask_names[];
extern const char  *ngx_http_idempotency_class_names[];
extern const char  *ngx_http_idempotency_op_names[];
extern const char  *ngx_http_idempotency_outcome_names[];
extern const char  *ngx_http_idempotency_loss_names[];


/* meter.c */

void ngx_http_idempotency_meter_init(ngx_http_idempotency_store_t *store);
void ngx_http_idempotency_add_time(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell, const ngx_uint_t *bounds, uint64_t took);
void ngx_http_idempotency_note_status(ngx_http_idempotency_row_t *row,
    int status);
void ngx_http_idempotency_set_cut_off(ngx_http_idempotency_row_t *row,
    ngx_uint_t cut_off);
ngx_uint_t ngx_http_idempotency_store_up(ngx_http_idempotency_store_t *store);
ngx_uint_t ngx_http_idempotency_store_full(ngx_http_idempotency_store_t *store);
void ngx_http_idempotency_store_connected(void *data, int change, bool again);
void ngx_http_idempotency_store_condition(void *data,
    enum idem_condition condition, uint64_t value);
enum idem_eviction ngx_http_idempotency_store_eviction(
    ngx_http_idempotency_store_t *store);

/* responses.c */

void ngx_http_idempotency_count_execution(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_count_replay(ngx_http_idempotency_row_t *row,
    ngx_uint_t status);

/* routes.c */

ngx_int_t ngx_http_idempotency_prepare_routes(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_count_route(ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_sum_route(ngx_http_idempotency_route_t *route,
    ngx_uint_t *counts);

/* watches.c */

ngx_int_t ngx_http_idempotency_add_watch(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_prepare_watches(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_warn(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, enum idem_warning kind);
void ngx_http_idempotency_warn_about(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, enum idem_warning kind,
    ngx_str_t *subject);

/* zone.c */

void *ngx_http_idempotency_alloc_shared(ngx_conf_t *cf, size_t size);
ngx_int_t ngx_http_idempotency_add_zone(ngx_conf_t *cf);
ngx_http_idempotency_row_t *ngx_http_idempotency_add_row(ngx_conf_t *cf,
    ngx_str_t *store, ngx_str_t *zone);
ngx_int_t ngx_http_idempotency_name_zone(ngx_conf_t *cf, ngx_str_t *server,
    ngx_str_t *zone);
void ngx_http_idempotency_counters_begin(ngx_http_idempotency_table_t *table);
void ngx_http_idempotency_counters_end(ngx_http_idempotency_table_t *table);
void ngx_http_idempotency_add(ngx_http_idempotency_row_t *row, ngx_uint_t cell,
    ngx_atomic_int_t n);
void ngx_http_idempotency_note_time(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
ngx_uint_t ngx_http_idempotency_own(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
ngx_uint_t ngx_http_idempotency_sum(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
ngx_msec_t ngx_http_idempotency_latest(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);


/* hazards.c */

void ngx_http_idempotency_watch_subrequest(ngx_http_request_t *sr);
void ngx_http_idempotency_watch_preflight(ngx_http_request_t *r);
void ngx_http_idempotency_watch_client(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_watch_status(ngx_http_request_t *r);
void ngx_http_idempotency_watch_admin(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_has_private_peer(ngx_http_request_t *r);
void ngx_http_idempotency_warn_of_peer(ngx_http_request_t *r,
    enum idem_warning kind);

/* redirects.c */

void ngx_http_idempotency_note_ignored_https(ngx_http_request_t *r);
void ngx_http_idempotency_watch_redirect(ngx_http_request_t *r);


#endif /* _NGX_HTTP_IDEMPOTENCY_COUNTERS_H_INCLUDED_ */
