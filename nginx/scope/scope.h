
/*
 * The scopes of a request: the configured one, the fallback and the former.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_


#include "../token/token.h"


/* Where the variables of a scope get their values. */
typedef enum {
    NGX_HTTP_IDEMPOTENCY_FROM_CLIENT = 0,  /* all from the request */
    NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN,     /* a "map" or "set" hides it */
    NGX_HTTP_IDEMPOTENCY_FROM_AUTH,        /* from "auth_request_set" */
    NGX_HTTP_IDEMPOTENCY_FROM_TOKEN        /* some from a verified token */
} ngx_http_idempotency_origin_e;


/* The arrays in mcf->scopes, each of ngx_http_idempotency_pattern_t. */
#define NGX_HTTP_IDEMPOTENCY_VERIFIED  0
#define NGX_HTTP_IDEMPOTENCY_OTHERS    1  /* only for "nginx -t" */


/* What a scope's values look like in a store. */
typedef struct {
    ngx_http_idempotency_store_t    *store;     /* NULL: any */
    ngx_str_t                        text;      /* a NUL stands for any text */
    ngx_str_t                        location;
    ngx_uint_t                       origin;
    ngx_uint_t                       caller;    /* it has $idempotency_caller */

    /* it begins with a variable and has no "#": any name might match */
    ngx_uint_t                       open;
} ngx_http_idempotency_pattern_t;


/* After a peek: is there a former id, and was it about another? */

static ngx_inline ngx_uint_t
ngx_http_idempotency_may_peek_former(ngx_http_idempotency_ctx_t *ctx)
{
    return ctx->former_id
           && ngx_memcmp(&ctx->peek->io.id, ctx->former_id, IDEM_ID_LEN) != 0;
}


/* apart.c */

ngx_int_t ngx_http_idempotency_keep_apart(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_uint_t origin,
    ngx_str_t *scope);
ngx_int_t ngx_http_idempotency_set_apart(ngx_http_idempotency_ctx_t *ctx,
    char *group, ngx_str_t *scope);
ngx_uint_t ngx_http_idempotency_same_store(ngx_http_idempotency_store_t *a,
    ngx_http_idempotency_store_t *b);
ngx_uint_t ngx_http_idempotency_matches(ngx_str_t *pattern, ngx_str_t *scope);
u_char *ngx_http_idempotency_skip_variable(u_char *p, ngx_str_t *name);

/* value.c */

ngx_int_t ngx_http_idempotency_find_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_falls_back(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *scope);
ngx_int_t ngx_http_idempotency_former_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *scope);


#endif /* _NGX_HTTP_IDEMPOTENCY_SCOPE_H_INCLUDED_ */
