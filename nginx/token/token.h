
/*
 * The caller that a bearer token names.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_


#include "../base/base.h"

#include <cjose/cjose.h>
#include <jansson.h>
#include <openssl/evp.h>


#define NGX_HTTP_IDEMPOTENCY_JWT_MAX  16384

/* Bytes of the reason why a key file cannot be used, with its null byte. */
#define NGX_HTTP_IDEMPOTENCY_WHY_LEN  160


typedef enum {
    NGX_HTTP_IDEMPOTENCY_JWT_OK = 0,
    NGX_HTTP_IDEMPOTENCY_JWT_ABSENT,
    NGX_HTTP_IDEMPOTENCY_JWT_TOO_LONG,
    NGX_HTTP_IDEMPOTENCY_JWT_MALFORMED,
    NGX_HTTP_IDEMPOTENCY_JWT_EXPIRED,
    NGX_HTTP_IDEMPOTENCY_JWT_EARLY,
    NGX_HTTP_IDEMPOTENCY_JWT_ISSUER,
    NGX_HTTP_IDEMPOTENCY_JWT_AUDIENCE,
    NGX_HTTP_IDEMPOTENCY_JWT_ALGORITHM,
    NGX_HTTP_IDEMPOTENCY_JWT_SIGNATURE,
    NGX_HTTP_IDEMPOTENCY_JWT_NO_CALLER,
    NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY,
    NGX_HTTP_IDEMPOTENCY_JWT_ERROR        /* out of memory */
} ngx_http_idempotency_jwt_e;


/* A variable that a token fills: an element of mcf->token_vars. */
typedef struct {
    ngx_int_t                        index;
    ngx_str_t                        path;     /* the pointer's text */
    struct idem_pointer             *pointer;  /* NULL: $idempotency_caller */
} ngx_http_idempotency_token_var_t;


/* What a verified token says. */
typedef struct {
    time_t                           expires;

    /* one for each of mcf->token_vars, each followed by a null byte */
    ngx_str_t                        values;
} ngx_http_idempotency_verified_t;


typedef struct {
    ngx_rbtree_t                     tree;
    ngx_rbtree_node_t                sentinel;
    ngx_queue_t                      queue;    /* most recently used first */
    size_t                           size;
} ngx_http_idempotency_cache_t;


typedef struct ngx_http_idempotency_jwks_s  ngx_http_idempotency_jwks_t;


/* All "idempotency_token" directives that have the same arguments. */
struct ngx_http_idempotency_verifier_s {
    ngx_str_t                        path;     /* ends with a null byte */
    ngx_str_t                        issuer;   /* empty: any */
    ngx_str_t                        audience; /* empty: any */
    EVP_MD                          *sha256;

    /* each worker has its own copy of these */
    ngx_http_idempotency_jwks_t     *jwks;
    u_char                           digest[IDEM_SHA256_LEN];  /* of its file */
    ngx_http_idempotency_cache_t     cache;
    ngx_event_t                      timer;
    time_t                           broken_logged;
    time_t                           unknown_logged;
};


/* cache.c */

void ngx_http_idempotency_cache_init(ngx_http_idempotency_cache_t *cache);
ngx_http_idempotency_verified_t *ngx_http_idempotency_cache_find(
    ngx_http_idempotency_cache_t *cache, u_char *digest);
void ngx_http_idempotency_cache_add(ngx_http_idempotency_cache_t *cache,
    u_char *digest, ngx_http_idempotency_verified_t *verified, ngx_log_t *log);
void ngx_http_idempotency_cache_trim(ngx_http_idempotency_cache_t *cache,
    size_t size);

/* caller.c */

ngx_int_t ngx_http_idempotency_check_token(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_token_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);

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

ngx_int_t ngx_http_idempotency_prepare_verifiers(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_start_verifiers(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf);
void ngx_http_idempotency_refresh_keys(
    ngx_http_idempotency_verifier_t *verifier, ngx_log_t *log);

/* jwks.c */

ngx_http_idempotency_jwks_t *ngx_http_idempotency_jwks_parse(ngx_str_t *text,
    u_char *why);
void ngx_http_idempotency_jwks_free(ngx_http_idempotency_jwks_t *jwks);
ngx_http_idempotency_jwt_e ngx_http_idempotency_jwks_verify(
    ngx_http_idempotency_jwks_t *jwks, cjose_jws_t *jws, size_t signature_len);

/* jwt.c */

ngx_http_idempotency_jwt_e ngx_http_idempotency_jwt_verify(
    ngx_http_request_t *r, ngx_http_idempotency_verifier_t *verifier,
    ngx_str_t *token, ngx_http_idempotency_verified_t *verified);
time_t ngx_http_idempotency_jwt_expires(ngx_str_t *text);


#endif /* _NGX_HTTP_IDEMPOTENCY_TOKEN_H_INCLUDED_ */
