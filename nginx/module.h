
/*
 * The types that the files of the module share.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_MODULE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_MODULE_H_INCLUDED_


#include <ngx_config.h>
#include <ngx_core.h>
#include <ngx_http.h>

#include <idem/idem.h>

#include "base/compat.h"


/*
 * A body longer than this is not looked at as JSON (see idem/fingerprint.h).
 */
#define NGX_HTTP_IDEMPOTENCY_JSON_MAX  (1024 * 1024)


/*
 * In idem_response.host_flags: r->headers_out.location was set; the time of
 * Last-Modified was, and not the field; the first field is an X-Accel-Charset
 * that is for nginx; the body is not kept, for it may have been cut short.
 */
#define NGX_HTTP_IDEMPOTENCY_LOCATION       0x01
#define NGX_HTTP_IDEMPOTENCY_LAST_MODIFIED  0x02
#define NGX_HTTP_IDEMPOTENCY_CHARSET        0x04
#define NGX_HTTP_IDEMPOTENCY_UNPROVEN       0x08

/* An inner Idem tells an outer one that the body may be cut short. */
#define NGX_HTTP_IDEMPOTENCY_BODY_FIELD  "Idempotency-Body"

/* In r->buffered: SSI has 1, SUB 2, COPY 4, and the field has four bits. */
#define NGX_HTTP_IDEMPOTENCY_BUFFERED  0x08


#define ngx_http_idempotency_key_is(k, text)                                  \
    ((k).len == sizeof(text) - 1                                              \
     && ngx_strncasecmp((k).data, (u_char *) text, sizeof(text) - 1) == 0)

#define ngx_http_idempotency_is_kept(judgement)                               \
    ((judgement) == IDEM_JUDGED_EXECUTED || (judgement) == IDEM_JUDGED_REFUSED)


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


typedef enum {
    NGX_HTTP_IDEMPOTENCY_REJECT = 0,
    NGX_HTTP_IDEMPOTENCY_RETRY,
    NGX_HTTP_IDEMPOTENCY_ASK
} ngx_http_idempotency_in_doubt_e;


/* What the backend answers when it is asked. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_ASK_DONE = 0,
    NGX_HTTP_IDEMPOTENCY_ASK_NEVER,
    NGX_HTTP_IDEMPOTENCY_ASK_UNKNOWN,
    NGX_HTTP_IDEMPOTENCY_ASK_ANSWERS
} ngx_http_idempotency_ask_e;


typedef struct ngx_http_idempotency_store_kind_s
    ngx_http_idempotency_store_kind_t;

typedef struct ngx_http_idempotency_policy_s  ngx_http_idempotency_policy_t;
typedef struct ngx_http_idempotency_verifier_s  ngx_http_idempotency_verifier_t;


typedef struct ngx_http_idempotency_table_s  ngx_http_idempotency_table_t;
typedef struct ngx_http_idempotency_keys_s  ngx_http_idempotency_keys_t;


/* What is counted together. */
typedef struct {
    ngx_str_t                        store;
    ngx_str_t                        zone;    /* empty: the store's own row */
    ngx_http_idempotency_table_t    *table;   /* NULL: it found no room */
    ngx_uint_t                       index;
} ngx_http_idempotency_row_t;


/*
 * One "idempotency_store".  env.store is opened by each worker when it is
 * first needed.
 */
typedef struct {
    ngx_str_t                        name;
    size_t                           size;
    ngx_msec_t                       timeout;

    const ngx_http_idempotency_store_kind_t  *kind;
    ngx_str_t                        scheme;  /* with its ":" */

    /* memory: a region that belongs to the cycle */
    ngx_fd_t                         fd;
    u_char                          *region;

    /* lmdb */
    ngx_str_t                        path;
    enum idem_lmdb_sync              sync;
    ngx_uint_t                       sync_set;

    /* on a server: may hold a password, ends with a null byte */
    ngx_str_t                        uri;

    /* "key_file", and what the master has read from it; or empty and NULL */
    ngx_str_t                        key_file;
    struct idem_keyring             *keyring;

    ngx_http_idempotency_row_t      *row;

    /* a worker's own */
    struct idem_guard_env            env;
    struct idem_guard_meter          meter;
    ngx_http_idempotency_keys_t     *keys;    /* seen by the status page */
    int                              failure;  /* of the last opening */
    ngx_msec_t                       failed;
    int                              trouble;  /* that was logged last */
    time_t                           trouble_logged;
} ngx_http_idempotency_store_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_SCOPE_EXPIRES = 0,
    NGX_HTTP_IDEMPOTENCY_SCOPE_EMPTY,
    NGX_HTTP_IDEMPOTENCY_SCOPE_RENEWED,
    NGX_HTTP_IDEMPOTENCY_WARNINGS
} ngx_http_idempotency_warning_e;


/* What was seen of the scopes of one guarded location. */
typedef struct ngx_http_idempotency_watch_s  ngx_http_idempotency_watch_t;

struct ngx_http_idempotency_watch_s {
    ngx_http_idempotency_watch_t    *next;
    ngx_str_t                        server;
    ngx_str_t                        location;
    ngx_atomic_t                    *said;     /* shared: one for each warning */

    /* a worker's own */
    ngx_uint_t                       executions;
    ngx_uint_t                       empty;    /* of those in this window */
};


/* An expression for the key, or for whose it is. */
typedef struct {
    ngx_http_complex_value_t         value;
    ngx_array_t                      headers;  /* ngx_str_t: "x_y" for each
                                                  $http_x_y in value */
    ngx_uint_t                       early;    /* value is one $http_... */
    ngx_int_t                        index;    /* of that variable */
    ngx_uint_t                       fields;   /* it has no other variables */
} ngx_http_idempotency_key_t;


typedef struct {
    ngx_array_t                      stores;   /* ngx_http_idempotency_store_t * */
    ngx_array_t                      rows;     /* ngx_http_idempotency_row_t * */
    ngx_shm_zone_t                  *zone;     /* NULL: there is no store */
    ngx_str_t                        status_policy;  /* of the status page */
    ngx_int_t                        passage;  /* index of a variable */
    ngx_array_t                      policies;
                                         /* ngx_http_idempotency_policy_t * */
    ngx_array_t                      verifiers;
                                       /* ngx_http_idempotency_verifier_t * */
    ngx_array_t                      token_vars;
                                        /* ngx_http_idempotency_token_var_t */

    /* warnings about scopes */
    ngx_http_idempotency_watch_t    *watches;
    ngx_shm_t                        said;
    ngx_fd_t                         doctor;
    ngx_int_t                        host;     /* indices of variables */
    ngx_int_t                        server_name;

    /* the values of directives that were not given */
    ngx_http_idempotency_key_t      *key;
    ngx_http_idempotency_key_t      *scope;
    ngx_http_idempotency_key_t      *caller;   /* the scope, with a token */
    ngx_http_complex_value_t        *fingerprint;
    ngx_array_t                     *methods;
} ngx_http_idempotency_main_conf_t;


typedef struct {
    ngx_flag_t                       enable;
    ngx_str_t                        store_name;
    u_char                          *file;     /* where "idempotency" stands */
    ngx_uint_t                       line;
    ngx_http_idempotency_store_t    *store;    /* NULL: "off" */
    ngx_uint_t                       observe;
    ngx_http_idempotency_row_t      *row;      /* where it is counted */
    ngx_uint_t                       status;   /* "idempotency_status" */
    ngx_http_idempotency_policy_t   *policy;   /* "idempotency_policy" */

    ngx_http_idempotency_key_t      *key;      /* NULL if key_pointer is set */
    struct idem_pointer             *key_pointer;
    ngx_str_t                        key_member;   /* its text */
    ngx_uint_t                       key_syntax;
    ngx_uint_t                       key_format;
    ngx_uint_t                       key_min;
    ngx_uint_t                       key_max;
    struct idem_key_rules            key_rules;

    time_t                           unread_logged;  /* a worker's own */

    ngx_flag_t                       required;
    ngx_array_t                     *methods;  /* ngx_str_t */

    ngx_http_idempotency_key_t      *scope;
    ngx_uint_t                       scope_required;
    ngx_http_idempotency_verifier_t *verifier; /* NULL: no tokens */
    ngx_flag_t                       lacks_token;  /* the scope needs one */
    ngx_http_idempotency_watch_t    *watch;

    ngx_http_complex_value_t        *fingerprint;
    ngx_http_complex_value_t        *label;    /* NULL: none */
    struct idem_body_rules          *body_rules;  /* as configured */
    struct idem_body_rules           body;

    ngx_msec_t                       ttl;
    ngx_msec_t                       lease;
    ngx_msec_t                       wait;

    ngx_msec_t                       retry_after;
    ngx_uint_t                       conflict_status;
    ngx_array_t                     *retryable;   /* uint16_t; NULL: not set */
    ngx_array_t                     *unknown;
    ngx_array_t                     *correctable;
    struct idem_judge_rules          outcomes;
    ngx_http_complex_value_t        *outcome;     /* NULL: none */
    ngx_uint_t                       word_logged;  /* a worker's own */
    ngx_uint_t                       in_doubt;
    ngx_str_t                        ask;      /* the URI of "ask=" */
    ngx_str_t                        ask_uri;  /* its parts */
    ngx_str_t                        ask_args;
    ngx_uint_t                       store_error_pass;

    size_t                           max_response;
    ngx_flag_t                       clean_close;
    time_t                           unproven_logged;  /* a worker's own */
    ngx_array_t                     *hide_headers;      /* ngx_str_t */
    ngx_uint_t                       session_logged;    /* a worker's own */
    ngx_str_t                        trace_header;      /* empty: none */
    ngx_str_t                        docs_url;
} ngx_http_idempotency_loc_conf_t;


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
    NGX_HTTP_IDEMPOTENCY_ASKING,       /* the backend is, of a doubt */
    NGX_HTTP_IDEMPOTENCY_EXECUTING,    /* the content handler runs */
    NGX_HTTP_IDEMPOTENCY_CAPTURING,    /* the header of its response was seen */
    NGX_HTTP_IDEMPOTENCY_COMMITTING,   /* the store is about to acknowledge */
    NGX_HTTP_IDEMPOTENCY_PASSING,
    NGX_HTTP_IDEMPOTENCY_ANSWERED
} ngx_http_idempotency_state_e;


typedef struct ngx_http_idempotency_ctx_s  ngx_http_idempotency_ctx_t;
typedef struct ngx_http_idempotency_nested_s  ngx_http_idempotency_nested_t;

struct ngx_http_idempotency_ctx_s {
    ngx_http_request_t              *request;
    ngx_http_idempotency_loc_conf_t *conf;     /* of the location that claimed */

    ngx_http_idempotency_state_e     state;
    ngx_http_idempotency_result_e    result;

    ngx_queue_t                      queue;    /* if queued: of this turn */
    ngx_queue_t                      waiter;   /* if waiting */
    ngx_int_t                        rc;       /* for go_on() */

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
    ngx_str_t                        key;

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

    unsigned                         queued:1;
    unsigned                         counted:1;       /* as running */
    unsigned                         body_failed:1;   /* it could not be hashed */
    unsigned                         body_seen:1;     /* the filter saw all of it */
    unsigned                         body_hashed:1;
    unsigned                         has_id:1;
    unsigned                         client_gone:1;   /* while it was not heeded */
    unsigned                         started:1;       /* the content handler was */
    unsigned                         upstreamed:1;    /* an upstream answers */
    unsigned                         last_seen:1;     /* the response's last buffer */
    unsigned                         not_kept:1;      /* its body is not recorded */
    unsigned                         unproven:1;      /* for it may be cut short */
    unsigned                         said_unproven:1; /* by an inner Idem */
    unsigned                         cut:1;           /* it ended before its end */
    unsigned                         reset:1;         /* the backend's connection */
    unsigned                         malformed:1;     /* its body is */
    unsigned                         error_page:1;    /* for 502 or 504 */
    unsigned                         lost:1;          /* another owner's by now */
    unsigned                         told:1;          /* the store, of the end */
    unsigned                         late:1;          /* its header waits */
    unsigned                         sent:1;          /* its header went on */
    unsigned                         ranged:1;        /* skip and rest say of what */
    unsigned                         discard:1;       /* nobody wants the rest */
    unsigned                         page:1;          /* more tries only fetch one */
    unsigned                         key_used:1;      /* the store has said so */
    unsigned                         waiting:1;       /* for another execution */
    unsigned                         relayed:1;       /* its client is an Idem */
    unsigned                         asked:1;         /* the backend was */
    unsigned                         refused:1;       /* by access control */
};


/* module */

extern ngx_module_t  ngx_http_idempotency_module;

/* directives */

extern ngx_command_t  ngx_http_idempotency_commands[];

/* conf */

void *ngx_http_idempotency_create_main_conf(ngx_conf_t *cf);
void *ngx_http_idempotency_create_loc_conf(ngx_conf_t *cf);
char *ngx_http_idempotency_merge_loc_conf(ngx_conf_t *cf, void *parent,
    void *child);

/* passage */

ngx_int_t ngx_http_idempotency_add_passage(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_enter(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_admitted(ngx_http_request_t *r);

/* expressions */

char *ngx_http_idempotency_set_key(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_key_length(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_fingerprint_body(ngx_conf_t *cf,
    ngx_command_t *cmd, void *conf);
char *ngx_http_idempotency_set_scope(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_expression(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_http_complex_value_t *ngx_http_idempotency_compile(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_http_idempotency_key_t *ngx_http_idempotency_compile_key(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_uint_t ngx_http_idempotency_uses(ngx_http_idempotency_key_t *expression,
    ngx_int_t index);
struct idem_pointer *ngx_http_idempotency_pointer(ngx_conf_t *cf,
    ngx_command_t *cmd, ngx_str_t *text);

/* statuses */

char *ngx_http_idempotency_set_statuses(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_outcome(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_merge_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
void ngx_http_idempotency_check_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *location);
enum idem_judgement ngx_http_idempotency_status_means(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t status);

/* check */

char *ngx_http_idempotency_check(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
void ngx_http_idempotency_check_order(ngx_conf_t *cf);

/* store */

char *ngx_http_idempotency_set_store(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_store_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
int ngx_http_idempotency_store_open(ngx_http_idempotency_store_t *store,
    ngx_log_t *log);
void ngx_http_idempotency_store_close(ngx_http_idempotency_store_t *store);
ngx_uint_t ngx_http_idempotency_store_log_level(
    ngx_http_idempotency_store_t *store, int status);
ngx_int_t ngx_http_idempotency_store_usage(
    ngx_http_idempotency_store_t *store, uint64_t *used, uint64_t *limit);

/* user: calls the handler with the rights that the workers will have */

typedef ngx_int_t (*ngx_http_idempotency_as_pt)(ngx_conf_t *cf, void *data);

ngx_int_t ngx_http_idempotency_as_worker(ngx_conf_t *cf,
    ngx_http_idempotency_as_pt handler, void *data);

/* loop */

struct idem_loop *ngx_http_idempotency_loop(void);

/* variables */

ngx_int_t ngx_http_idempotency_add_variables(ngx_conf_t *cf);
ngx_str_t *ngx_http_idempotency_result_name(
    ngx_http_idempotency_result_e result);

/* handler */

ngx_int_t ngx_http_idempotency_arrive(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_handler(ngx_http_request_t *r);
ngx_http_idempotency_ctx_t *ngx_http_idempotency_get_ctx(
    ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_pass(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_result_e result);

void ngx_http_idempotency_begin(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_go_on(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_proceed(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_int_t rc);
ngx_int_t ngx_http_idempotency_resolved(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, int rc);
void ngx_http_idempotency_nested_told(ngx_http_idempotency_ctx_t *ctx);

/* turn: each is done later in the turn, with the others' */

void ngx_http_idempotency_turn_begin(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_turn_go_on(ngx_http_idempotency_ctx_t *ctx,
    ngx_int_t rc);
void ngx_http_idempotency_turn_commit(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_turn_send(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_turn_leave(ngx_http_idempotency_ctx_t *ctx);

/* waiters */

ngx_int_t ngx_http_idempotency_waiter_add(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_waiter_remove(ngx_http_idempotency_ctx_t *ctx);

/* grpc */

ngx_uint_t ngx_http_idempotency_is_grpc(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_drop_deadline(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_grpc_problem(ngx_http_request_t *r,
    const struct idem_problem *problem);

/* execute */

ngx_int_t ngx_http_idempotency_execute(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_wrap(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* nested: a guard behind a guard */

/* A derived key is of use only while the outer execution runs. */
#define NGX_HTTP_IDEMPOTENCY_NESTED_TTL  (3600 * 1000)

ngx_int_t ngx_http_idempotency_tokens(ngx_http_request_t *r,
    const uint8_t *owner, ngx_str_t *value);
int ngx_http_idempotency_nested(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_nested_end(ngx_http_idempotency_ctx_t *ctx);

/* ask: what the backend knows of a doubt, or of a response not kept */

ngx_uint_t ngx_http_idempotency_may_ask(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_ask(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_ask_keep(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_ask_restore(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_ask_header(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_ask_body(ngx_http_request_t *r,
    ngx_chain_t *in);

/* identify: the key, its scope, and what people call it by */

ngx_int_t ngx_http_idempotency_identify(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

ngx_uint_t ngx_http_idempotency_keyless(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);

ngx_int_t ngx_http_idempotency_label(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

ngx_uint_t ngx_http_idempotency_count_fields(ngx_http_request_t *r,
    ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_is_field(ngx_table_elt_t *h, ngx_str_t *name);

/* token: the caller that a bearer token names */

typedef struct {
    ngx_http_idempotency_result_e    result;
    enum idem_problem_code           code;
    const char                      *detail;
} ngx_http_idempotency_token_refusal_t;

ngx_int_t ngx_http_idempotency_add_caller(ngx_conf_t *cf);
char *ngx_http_idempotency_set_token(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_token_claim(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_merge_token(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_prepare_verifiers(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_start_verifiers(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf);
ngx_int_t ngx_http_idempotency_check_token(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_token_refusal_t *refusal);
ngx_int_t ngx_http_idempotency_challenge(ngx_http_request_t *r,
    ngx_http_idempotency_result_e result);

/* scope: one that will not hold */

ngx_int_t ngx_http_idempotency_add_watch(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_prepare_warnings(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_watch_scope(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_warn(ngx_http_request_t *r,
    ngx_http_idempotency_watch_t *watch, ngx_http_idempotency_warning_e kind);

/* session: a response that signs a user in */

void ngx_http_idempotency_watch_session(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);

/* body */

ngx_int_t ngx_http_idempotency_body_filter_init(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_body_start(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_body_finish(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_body_too_long(ngx_http_request_t *r);
void ngx_http_idempotency_body_end(ngx_http_idempotency_ctx_t *ctx);

/* capture: the response, held until it is stored */

extern ngx_http_output_header_filter_pt  ngx_http_idempotency_next_header_filter;
extern ngx_http_output_body_filter_pt    ngx_http_idempotency_next_body_filter;

ngx_int_t ngx_http_idempotency_capture_init(ngx_conf_t *cf);
void ngx_http_idempotency_commit_ended(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* client: not heeded while its request is executed */

void ngx_http_idempotency_client_init(void);
void ngx_http_idempotency_ignore_client(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_heed_client(ngx_http_idempotency_ctx_t *ctx);

/* hold: a copy of a buffer's bytes; the end; or the buffers themselves */

ngx_int_t ngx_http_idempotency_hold(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b);
ngx_int_t ngx_http_idempotency_hold_last(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_hold_links(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);

/* send: from within a filter, or when the store has answered later */

ngx_int_t ngx_http_idempotency_send(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_send_on(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* output: a body that came before its header went on */

void ngx_http_idempotency_output_wait(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_output_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_output(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);

/* upstream: answers that nginx would lose */

void *ngx_http_idempotency_create_srv_conf(ngx_conf_t *cf);
void ngx_http_idempotency_watch_upstreams(ngx_conf_t *cf);
void ngx_http_idempotency_watch_output(ngx_http_upstream_t *u);
void ngx_http_idempotency_watch_input(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx);

/* page: a problem for a person */

ngx_uint_t ngx_http_idempotency_wants_page(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_problem_page(ngx_http_request_t *r,
    enum idem_problem_code code, ngx_str_t *page);

/* evidence: what the backend answered to each try */

void ngx_http_idempotency_watch_tries(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_note_upstream(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_note_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t status);

/* outcome: what becomes of the key */

void ngx_http_idempotency_judge(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_settle(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_settled_late(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_abandon(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_settled(struct idem_guard *guard, void *host);

/* whole: not cut short; and known not to be */

ngx_uint_t ngx_http_idempotency_whole(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_bare_refusal(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_proven(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* record: a response as the store keeps it */

u_char *ngx_http_idempotency_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, size_t *len);
ngx_uint_t ngx_http_idempotency_hidden(ngx_http_idempotency_loc_conf_t *conf,
    ngx_table_elt_t *h);

/* trace: the id that "traceparent" has, or nothing */

void ngx_http_idempotency_trace(ngx_http_request_t *r, ngx_str_t *id);

/* replay: the response of an earlier execution */

ngx_int_t ngx_http_idempotency_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
int ngx_http_idempotency_read_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
ngx_int_t ngx_http_idempotency_restore(ngx_http_request_t *r,
    struct idem_response *response);

/* answer: problem documents, and what a replay shares with them */

ngx_int_t ngx_http_idempotency_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_result_e result,
    const struct idem_problem *problem);
ngx_table_elt_t *ngx_http_idempotency_push(ngx_http_request_t *r,
    ngx_list_t *list, u_char *name, size_t name_len, u_char *value,
    size_t value_len);
ngx_chain_t *ngx_http_idempotency_chain(ngx_http_request_t *r,
    u_char *data, size_t len);
ngx_int_t ngx_http_idempotency_send_all(ngx_http_request_t *r,
    ngx_chain_t *out);
ngx_int_t ngx_http_idempotency_refuse(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_result_e result,
    enum idem_problem_code code, const char *detail);
ngx_int_t ngx_http_idempotency_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem,
    ngx_chain_t **out);
ngx_int_t ngx_http_idempotency_add_field(ngx_http_request_t *r, char *name,
    const char *value);
ngx_int_t ngx_http_idempotency_tell_outcome(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_judgement judgement);
void ngx_http_idempotency_discard_own(ngx_list_t *fields,
    ngx_http_idempotency_ctx_t *ctx);

/* policy: what clients are told of the configuration */

char *ngx_http_idempotency_set_policy(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_check_policy(ngx_conf_t *cf);
void ngx_http_idempotency_check_policies(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_docs_url(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *url);

/* status: counters, and the page that shows them */

char *ngx_http_idempotency_set_status(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_check_status(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_add_zone(ngx_conf_t *cf);
ngx_http_idempotency_row_t *ngx_http_idempotency_add_row(ngx_conf_t *cf,
    ngx_str_t *store, ngx_str_t *zone);
void ngx_http_idempotency_counters_begin(ngx_cycle_t *cycle);
void ngx_http_idempotency_counters_end(ngx_cycle_t *cycle);
void ngx_http_idempotency_meter_init(ngx_http_idempotency_store_t *store);
void ngx_http_idempotency_note_status(ngx_http_idempotency_row_t *row,
    int status);
void ngx_http_idempotency_count_claim(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_count_execution(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_count_ask(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_ask_e answer);
void ngx_http_idempotency_count_request(ngx_http_idempotency_ctx_t *ctx);


#endif /* _NGX_HTTP_IDEMPOTENCY_MODULE_H_INCLUDED_ */
