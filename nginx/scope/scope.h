
/*
 * The scopes of a request: the configured scope, the fallback scope for
 * requests without a JWT, and the former scope from before a change.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_


#include "../token/token.h"


/*
 * Prefixes for the scopes of requests that access control has refused, and for
 * scopes declared "unverified".  Stored ids depend on them.  A client cannot
 * imitate them, because neither a header field nor a token's claim can hold a
 * NUL or a line break.
 */
#define NGX_HTTP_IDEMPOTENCY_REJECTED    (ngx_str_t) ngx_string("refused\0")
#define NGX_HTTP_IDEMPOTENCY_UNVERIFIED  (ngx_str_t) ngx_string("unverified\n")


/* Where the variables of a scope get their values. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_FROM_CLIENT = 0,  /* all from the request */
    /* a "map" or "set" hides where the values come from */
    NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN,
    /* the values may come from an "auth_request" in an earlier location */
    NGX_HTTP_IDEMPOTENCY_FROM_ROUTE,
    NGX_HTTP_IDEMPOTENCY_FROM_AUTH,        /* nginx's access control */
    /* at least one variable comes from a verified token */
    NGX_HTTP_IDEMPOTENCY_FROM_TOKEN
} ngx_http_idempotency_origin_e;


/*
 * An element of mcf->verified, the list of locations that verify callers.  That
 * list shows which stores have verified callers.  Until the configuration is
 * complete, it holds every location.
 */
typedef struct {
    ngx_http_idempotency_loc_conf_t  *conf;
    ngx_str_t                         location;
} ngx_http_idempotency_verified_store_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_SET_NOT_REACHED = 0,
    NGX_HTTP_IDEMPOTENCY_SET_NOT_WANTED,   /* its "if" was false */
    NGX_HTTP_IDEMPOTENCY_SET_RAN,
    /*
     * the "set" ran, but a "set" in the "server" block has run again and
     * overwritten the value
     */
    NGX_HTTP_IDEMPOTENCY_SET_UNDONE
} ngx_http_idempotency_set_e;


/* What became of one "set" in one request. */
typedef struct ngx_http_idempotency_fate_s  ngx_http_idempotency_fate_t;

struct ngx_http_idempotency_fate_s {
    ngx_http_idempotency_fate_t        *earlier;
    ngx_http_idempotency_assignment_t  *set;
    ngx_str_t                           value;      /* if it has run */
    /* how many of the variables that the "set" reads had a value when it ran */
    ngx_uint_t                          inputs;
    ngx_http_idempotency_set_e          state;
    unsigned                            of_server:1;
    /*
     * when this "set" ran, no earlier "set" had been skipped or had its value
     * overwritten
     */
    unsigned                            is_sound:1;
    /* no later "set" overrides this one */
    unsigned                            matters:1;
};


/*
 * Marks a "set" that assigns a constant as harmless to skip, for this scope
 * expression and store.  The expression distinguishes callers even without the
 * constant.
 */
typedef struct {
    ngx_http_complex_value_t      *expression;
    ngx_http_idempotency_store_t  *store;
    /*
     * the index of a variable that must have a value for the skip to be
     * harmless, or NGX_DECLINED
     */
    ngx_int_t                      credential;
} ngx_http_idempotency_harmless_t;


/*
 * The most expressions that ngx_http_idempotency_list_scopes() lists: the
 * scope, the fallback scope, the former scope and the namespace.
 */
#define NGX_HTTP_IDEMPOTENCY_SCOPES  4

/* *index runs through the expression's variables, from left to right. */
#define ngx_http_idempotency_each_variable(index, expression)                 \
    for ((index) = (expression)->flushes;                                     \
         (index) && *(index) != (ngx_uint_t) -1;                              \
         (index)++)


/*
 * Tells whether the store's entry under ctx->former_id, the request's id under
 * earlier settings, can be read next.  Returns false if there is no such id, or
 * if ctx->peek has just read it.
 */

static ngx_inline ngx_uint_t
ngx_http_idempotency_may_peek_former(ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->former_id
           && ngx_memcmp(&ctx->peek->io.id, ctx->former_id, IDEM_ID_LEN) != 0;
}


/*
 * Refuses a scope that callers may share by mistake.  Returns NGX_ERROR, or
 * NGX_OK in observe mode.
 */

static ngx_inline ngx_int_t
ngx_http_idempotency_refuse_scope(ngx_http_idempotency_ctx_t *ctx)
{
    if (ctx->conf->observe) {
        return NGX_OK;
    }

    /*
     * disable "error_page", because a page for 500 could send the request to a
     * backend unguarded
     */

    ctx->request->error_page = 1;

    return NGX_ERROR;
}


/* login.c */

ngx_int_t ngx_http_idempotency_note_login(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_uint_t ngx_http_idempotency_has_login(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_is_from_login(ngx_http_request_t *r,
    ngx_http_variable_t *v);
ngx_uint_t ngx_http_idempotency_lacks_user(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression);

/* sets.c */

ngx_int_t ngx_http_idempotency_expect_sets(ngx_http_request_t *r);
ngx_http_idempotency_fate_t *ngx_http_idempotency_latest_set(
    ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_may_have_lost(
    ngx_http_idempotency_fate_t *fate);
void ngx_http_idempotency_run_set(ngx_http_script_engine_t *e);
void ngx_http_idempotency_run_if(ngx_http_script_engine_t *e);

/* skipped.c */

ngx_int_t ngx_http_idempotency_check_skipped(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression);
ngx_uint_t ngx_http_idempotency_list_scopes(
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_complex_value_t **list);

/* stale.c */

ngx_int_t ngx_http_idempotency_check_stale(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_str_t *scope);

/* trust.c */

ngx_int_t ngx_http_idempotency_judge_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_key_t *expression, ngx_str_t *scope,
    enum idem_trust *trust);
ngx_int_t ngx_http_idempotency_scope_digest(ngx_str_t *scope,
    enum idem_trust trust, struct idem_fingerprint *digest);
ngx_int_t ngx_http_idempotency_scope_matches(ngx_str_t *scope,
    enum idem_trust trust, struct idem_fingerprint *stored);
ngx_uint_t ngx_http_idempotency_same_store(ngx_http_idempotency_loc_conf_t *a,
    ngx_http_idempotency_loc_conf_t *b);
ngx_int_t ngx_http_idempotency_set_apart(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t prefix, ngx_str_t *scope);
ngx_uint_t ngx_http_idempotency_is_from_client(ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_is_place(ngx_str_t *name);

/* value.c */

ngx_uint_t ngx_http_idempotency_scope_has_caller(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *scope);
ngx_uint_t ngx_http_idempotency_scope_empty(ngx_http_request_t *r,
    ngx_http_idempotency_key_t *scope);
ngx_int_t ngx_http_idempotency_find_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_falls_back(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *scope);
ngx_int_t ngx_http_idempotency_former_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *scope);


#endif /* _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_ */
