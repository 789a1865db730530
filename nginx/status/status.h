
/*
 * What the files of the status page share: counters that all workers add to,
 * and the forms in which they are shown.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_STATUS_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_STATUS_H_INCLUDED_


#include "../module.h"


/*
 * Microseconds; one more bucket is for what takes longer.  The longest is that
 * of a "timeout" of 1s.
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


/* The cells of a row of a store and a server. */
#define NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS  0
#define NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED                                    \
    (NGX_HTTP_IDEMPOTENCY_CELL_REQUESTS + NGX_HTTP_IDEMPOTENCY_RESULTS)
#define NGX_HTTP_IDEMPOTENCY_CELL_FIRST                                       \
    (NGX_HTTP_IDEMPOTENCY_CELL_OBSERVED + NGX_HTTP_IDEMPOTENCY_RESULTS)
#define NGX_HTTP_IDEMPOTENCY_CELL_AGAIN                                       \
    (NGX_HTTP_IDEMPOTENCY_CELL_FIRST + 1)
#define NGX_HTTP_IDEMPOTENCY_CELL_ASKS                                        \
    (NGX_HTTP_IDEMPOTENCY_CELL_AGAIN + 1)
#define NGX_HTTP_IDEMPOTENCY_CELL_RUNNING                                     \
    (NGX_HTTP_IDEMPOTENCY_CELL_ASKS                                           \
     + NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS)       /* a gauge */
#define NGX_HTTP_IDEMPOTENCY_ROW_CELLS                                        \
    (NGX_HTTP_IDEMPOTENCY_CELL_RUNNING + 1)


/* The cells of a store's own row. */
#define NGX_HTTP_IDEMPOTENCY_CELL_OPS  0
#define NGX_HTTP_IDEMPOTENCY_CELL_OP(op, outcome)                             \
    (NGX_HTTP_IDEMPOTENCY_CELL_OPS                                            \
     + (op) * NGX_HTTP_IDEMPOTENCY_OUTCOMES + (outcome))
#define NGX_HTTP_IDEMPOTENCY_CELL_TIMES                                       \
    NGX_HTTP_IDEMPOTENCY_CELL_OP(NGX_HTTP_IDEMPOTENCY_OPS, 0)
#define NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, bucket)                          \
    (NGX_HTTP_IDEMPOTENCY_CELL_TIMES                                          \
     + (op) * (NGX_HTTP_IDEMPOTENCY_BUCKETS + 1) + (bucket))
#define NGX_HTTP_IDEMPOTENCY_CELL_SUM(op)                                     \
    NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(op, NGX_HTTP_IDEMPOTENCY_BUCKETS)
#define NGX_HTTP_IDEMPOTENCY_CELL_LOST                                        \
    NGX_HTTP_IDEMPOTENCY_CELL_BUCKET(NGX_HTTP_IDEMPOTENCY_OPS, 0)
#define NGX_HTTP_IDEMPOTENCY_CELL_WAITING                                     \
    (NGX_HTTP_IDEMPOTENCY_CELL_LOST + 1)       /* a gauge */
#define NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS                                 \
    (NGX_HTTP_IDEMPOTENCY_CELL_WAITING + 1)    /* a gauge */
#define NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS                                  \
    (NGX_HTTP_IDEMPOTENCY_CELL_CONNECTIONS + 1)
#define NGX_HTTP_IDEMPOTENCY_CELL_WORKED                                      \
    (NGX_HTTP_IDEMPOTENCY_CELL_RECONNECTS + 1) /* when it last did */
#define NGX_HTTP_IDEMPOTENCY_CELL_BROKE                                       \
    (NGX_HTTP_IDEMPOTENCY_CELL_WORKED + 1)     /* when it last failed */
#define NGX_HTTP_IDEMPOTENCY_CELL_FULL                                        \
    (NGX_HTTP_IDEMPOTENCY_CELL_BROKE + 1)      /* when it last was */
#define NGX_HTTP_IDEMPOTENCY_STORE_CELLS                                      \
    (NGX_HTTP_IDEMPOTENCY_CELL_FULL + 1)


/* Text that grows in chunks; "failed" is looked at once, at the end. */
typedef struct {
    ngx_pool_t   *pool;
    ngx_chain_t  *first;
    ngx_chain_t **last;
    ngx_buf_t    *buf;
    off_t         len;
    ngx_uint_t    failed;
} ngx_http_idempotency_text_t;


/* What a look at a store's cells has found. */

#define NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN  50

typedef struct {
    struct idem_id   id;
    uint32_t         attempt;
    uint64_t         age;         /* since it was written or renewed */
    uint64_t         lease_left;  /* 0: in doubt */
    ngx_msec_t       seen;
    size_t           label_len;
    u_char           label[IDEM_LABEL_MAX];
} ngx_http_idempotency_seen_key_t;


typedef struct {
    uint64_t                         running;
    uint64_t                         in_doubt;
    uint64_t                         done;
    int64_t                          oldest_running;   /* it was written then */
    int64_t                          oldest_in_doubt;
    ngx_msec_t                       began;
    ngx_uint_t                       shown;
    ngx_http_idempotency_seen_key_t  keys[NGX_HTTP_IDEMPOTENCY_KEYS_SHOWN];
} ngx_http_idempotency_round_t;


/* A store as the forms show it: the last whole round, or what there is. */
typedef struct {
    ngx_http_idempotency_round_t    *round;   /* NULL: it cannot be listed */
    ngx_uint_t                       whole;
} ngx_http_idempotency_view_t;


/* counters */

ngx_uint_t ngx_http_idempotency_sum(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
ngx_uint_t ngx_http_idempotency_gauge(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
ngx_msec_t ngx_http_idempotency_latest(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);
void ngx_http_idempotency_add(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell, ngx_atomic_int_t n);
void ngx_http_idempotency_note_time(ngx_http_idempotency_row_t *row,
    ngx_uint_t cell);

/* requests */

ngx_str_t *ngx_http_idempotency_shown_result(ngx_uint_t result);

/* meter */

ngx_uint_t ngx_http_idempotency_store_up(ngx_http_idempotency_store_t *store);
ngx_uint_t ngx_http_idempotency_store_full(
    ngx_http_idempotency_store_t *store);

/* keys */

ngx_int_t ngx_http_idempotency_look(ngx_http_idempotency_main_conf_t *mcf,
    ngx_log_t *log);
void ngx_http_idempotency_view(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_view_t *view);

/* status: called when a look has ended */

void ngx_http_idempotency_looked(void);

/* status: for the policy too */

ngx_int_t ngx_http_idempotency_only_get(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_quality(ngx_http_request_t *r,
    ngx_str_t *media_type);

/* text */

void ngx_http_idempotency_text_init(ngx_http_idempotency_text_t *text,
    ngx_pool_t *pool);
void ngx_http_idempotency_print(ngx_http_idempotency_text_t *text,
    const char *fmt, ...);
void ngx_http_idempotency_print_quoted(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_json(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_text(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_html(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);

/* forms */

void ngx_http_idempotency_json(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_json_warnings(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_metrics(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_main_conf_t *mcf, ngx_uint_t open);


extern char  *
    ngx_http_idempotency_ask_names[NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS];
extern ngx_str_t
    ngx_http_idempotency_op_names[NGX_HTTP_IDEMPOTENCY_OPS];
extern ngx_str_t
    ngx_http_idempotency_outcome_names[NGX_HTTP_IDEMPOTENCY_OUTCOMES];


#endif /* _NGX_HTTP_IDEMPOTENCY_STATUS_H_INCLUDED_ */
