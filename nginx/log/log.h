
/*
 * What the access log needs for "idem report".
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_


#include "../request/request.h"


/* ctx is NULL for an unguarded path or method.  *value starts empty. */

typedef ngx_int_t ngx_http_idempotency_logged_t(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_str_t *value);


/* body.c */

void ngx_http_idempotency_log_body_init(void);
ngx_int_t ngx_http_idempotency_log_body(ngx_http_request_t *r,
    struct idem_fingerprint *digest);
ngx_uint_t ngx_http_idempotency_body_only_reads(ngx_http_request_t *r);

/* failure.c */

ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_failure;

/* pseudonym.c */

char *ngx_http_idempotency_set_log_secret(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_init_log_secret(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_pseudonym(ngx_http_request_t *r, u_char purpose,
    ngx_str_t *parts, ngx_uint_t n, ngx_str_t *pseudonym);

/* scope.c */

ngx_int_t ngx_http_idempotency_logged_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *scope);

/* setup.c */

ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_defaults;
ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_store;
ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_warnings;

/* submit.c */

ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_submit;

/* traits.c */

ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_host;
ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_key_header;
ngx_http_idempotency_logged_t  ngx_http_idempotency_logged_traits;

/* variables.c */

ngx_int_t ngx_http_idempotency_add_log_variables(ngx_conf_t *cf);


#define ngx_http_idempotency_has_verified_scope(conf)                         \
    ((conf)->scope->verified                                                  \
     || (conf)->scope_origin >= NGX_HTTP_IDEMPOTENCY_FROM_AUTH)


static ngx_inline void
ngx_http_idempotency_set_text(ngx_str_t *value, const char *text)
{
    value->data = (u_char *) text;
    value->len = ngx_strlen(text);
}


#endif /* _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_ */
