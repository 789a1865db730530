
/*
 * The caller that a bearer token names.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_


#include "../counters/warnings.h"
#include "../../src/tokens/jwt.h"


/* The value of a claim that the token has, but not as a plain text. */
#define NGX_HTTP_IDEMPOTENCY_UNUSABLE  '\1'

#define NGX_HTTP_IDEMPOTENCY_UNDATED   256


typedef enum {
    NGX_HTTP_IDEMPOTENCY_JWT_OK = 0,
    NGX_HTTP_IDEMPOTENCY_JWT_ABSENT,
    NGX_HTTP_IDEMPOTENCY_JWT_OPAQUE,      /* a credential, but no JWT */
    NGX_HTTP_IDEMPOTENCY_JWT_INVALID,
    NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY,
    NGX_HTTP_IDEMPOTENCY_JWT_ERROR        /* out of memory */
} ngx_http_idempotency_jwt_e;


/* A variable that a token fills: an element of mcf->token_vars. */
typedef struct {
    ngx_int_t                        index;
    ngx_str_t                        path;     /* the pointer's text */
    struct idem_pointer             *pointer;  /* NULL: $idempotency_caller */
    ngx_uint_t                       optional; /* a scope may lack it */
    ngx_uint_t                       issuer;   /* the path is "/iss" */
} ngx_http_idempotency_token_var_t;


/* What a verified token says. */
typedef struct {
    time_t                           expires;
    ngx_uint_t                       other_purpose;  /* by its "typ" */

    /*
     * Texts that each end with a null byte: one for each of mcf->token_vars,
     * then the pointer and the value of each claim that suggests a tenant.
     */
    ngx_str_t                        values;
} ngx_http_idempotency_verified_t;


typedef struct {
    ngx_rbtree_t                     tree;
    ngx_rbtree_node_t                sentinel;
    ngx_queue_t                      queue;    /* most recently used first */
    size_t                           size;
} ngx_http_idempotency_cache_t;


/* One reading of a key file. */
typedef struct {
    uint64_t                         order;    /* a later one has a higher */
    time_t                           written;  /* the file's mtime, or 0 */
    u_char                           digest[IDEM_SHA256_LEN];
} ngx_http_idempotency_reading_t;


/* When a token without "iat" and with an unknown key was first seen. */
typedef struct {
    uint64_t                         token;    /* a part of its digest */
    time_t                           seen;
} ngx_http_idempotency_undated_t;


typedef struct ngx_http_idempotency_key_state_s
    ngx_http_idempotency_key_state_t;


/* A file of signing keys: an element of mcf->key_files. */
typedef struct {
    ngx_str_t                        path;     /* ends with a null byte */
    ngx_slab_pool_t                 *shpool;
    ngx_http_idempotency_key_state_t  *state;  /* in shpool */
    ngx_str_t                        first;    /* text, until it is shared */
    ngx_fd_t                         doctor;

    /* each worker has its own copy of these */
    struct idem_keyset              *keys;
    ngx_http_idempotency_reading_t   reading;  /* that gave the keys */
    ngx_uint_t                       generation;  /* grows with new keys */
    u_char                           broken[IDEM_KEYSET_MESSAGE_LEN];  /* why */
    ngx_event_t                      timer;
    time_t                           broken_logged;
    time_t                           unknown_logged;
    time_t                           signature_logged;
    ngx_http_idempotency_undated_t   undated[NGX_HTTP_IDEMPOTENCY_UNDATED];
} ngx_http_idempotency_key_file_t;


/* "header=NAME" or "cookie=NAME". */
typedef struct {
    ngx_str_t                        name;     /* a header's: as in $http_ */
    ngx_uint_t                       cookie;
} ngx_http_idempotency_source_t;


/* All "idempotency_token" directives that have the same arguments. */
struct ngx_http_idempotency_verifier_s {
    ngx_http_idempotency_key_file_t *file;
    ngx_array_t                      options;  /* ngx_str_t, as written */
    ngx_str_t                        issuer;   /* empty: any */
    ngx_array_t                      audiences;  /* struct idem_bytes */
    ngx_array_t                      sources;  /* none: a bearer token */

    /* the loc_conf of each location whose scope has claims, but no issuer */
    ngx_array_t                      claim_scopes;

    /* each worker has its own copy of these */
    ngx_http_idempotency_cache_t     cache;
    ngx_uint_t                       generation;  /* of the cache's keys */
};


/* The token of a request, judged by one verifier. */
typedef struct {
    ngx_http_idempotency_verifier_t *verifier;
    ngx_str_t                        token;
    ngx_http_idempotency_jwt_e       result;
    const char                      *detail;   /* of a refusal, or NULL */
    ngx_http_idempotency_verified_t  verified;
} ngx_http_idempotency_bearer_t;


/* The reads of one of the token's variables during a request. */
typedef struct {
    ngx_str_t                        verified; /* the last value, if any */
    unsigned                         empty:1;  /* one found no value */
    unsigned                         early:1;  /* outside "idempotency_token off" */
    unsigned                         varied:1; /* one found another value */
} ngx_http_idempotency_read_t;


typedef struct {
    uint32_t                         checksum; /* of the request, at the first */
    ngx_http_idempotency_read_t      each[];   /* as in mcf->token_vars */
} ngx_http_idempotency_reads_t;


/* What an operator must know about a key file. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_KEYS_MISSING = 0,
    NGX_HTTP_IDEMPOTENCY_KEYS_BROKEN,
    NGX_HTTP_IDEMPOTENCY_KEY_TROUBLES
} ngx_http_idempotency_key_trouble_e;


extern char  *ngx_http_idempotency_key_trouble_names[];


/* cache.c */

void ngx_http_idempotency_cache_init(ngx_http_idempotency_cache_t *cache);
ngx_http_idempotency_verified_t *ngx_http_idempotency_cache_find(
    ngx_http_idempotency_cache_t *cache, u_char *digest);
void ngx_http_idempotency_cache_add(ngx_http_idempotency_cache_t *cache,
    u_char *digest, ngx_http_idempotency_verified_t *verified, ngx_log_t *log);
void ngx_http_idempotency_cache_trim(ngx_http_idempotency_cache_t *cache,
    size_t size);

/* caller.c */

ngx_http_idempotency_bearer_t *ngx_http_idempotency_bearer(
    ngx_http_request_t *r, ngx_http_idempotency_verifier_t *verifier);
ngx_int_t ngx_http_idempotency_check_token(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_lacks_jwt(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
struct idem_bytes ngx_http_idempotency_token_tenants(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_token_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);
ngx_http_idempotency_verifier_t *ngx_http_idempotency_current_verifier(
    ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_token_value(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier, ngx_uint_t n, ngx_str_t *value);

/* conf.c */

ngx_int_t ngx_http_idempotency_add_caller(ngx_conf_t *cf);
char *ngx_http_idempotency_set_token(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_token_claim(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_merge_token(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);

/* file.c */

ngx_http_idempotency_key_file_t *ngx_http_idempotency_add_key_file(
    ngx_conf_t *cf, ngx_str_t *path);
ngx_int_t ngx_http_idempotency_prepare_verifiers(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_start_verifiers(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_refresh_keys(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log);

/* reads.c */

ngx_int_t ngx_http_idempotency_note_read(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier, ngx_uint_t n, ngx_str_t *value);
ngx_http_idempotency_reads_t *ngx_http_idempotency_find_reads(
    ngx_http_request_t *r);
uint32_t ngx_http_idempotency_request_checksum(ngx_http_request_t *r);

/* report.c */

ngx_uint_t ngx_http_idempotency_has_key_trouble(
    ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_key_trouble_e trouble);
void ngx_http_idempotency_json_key_file(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_file_t *file);
void ngx_http_idempotency_open_key_report(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log);
void ngx_http_idempotency_report_keys(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log);

/* shared.c */

ngx_int_t ngx_http_idempotency_add_key_zone(ngx_conf_t *cf,
    ngx_http_idempotency_key_file_t *file);
ngx_uint_t ngx_http_idempotency_share_keys(
    ngx_http_idempotency_key_file_t *file, ngx_str_t *text);
ngx_int_t ngx_http_idempotency_newer_keys(ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_reading_t *reading, ngx_str_t *text, ngx_log_t *log);
ngx_uint_t ngx_http_idempotency_was_known(ngx_http_idempotency_key_file_t *file,
    struct idem_bytes id);
time_t ngx_http_idempotency_keys_changed(ngx_http_idempotency_key_file_t *file);
void ngx_http_idempotency_count_key(ngx_http_idempotency_key_file_t *file,
    ngx_uint_t missing);
ngx_uint_t ngx_http_idempotency_keys_missing(
    ngx_http_idempotency_key_file_t *file);

/* source.c */

ngx_http_idempotency_jwt_e ngx_http_idempotency_find_token(
    ngx_http_request_t *r, ngx_http_idempotency_bearer_t *bearer,
    ngx_str_t *token);

/* verify.c */

ngx_http_idempotency_jwt_e ngx_http_idempotency_verify_token(
    ngx_http_request_t *r, ngx_http_idempotency_bearer_t *bearer,
    ngx_str_t *token);


#endif /* _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_ */
