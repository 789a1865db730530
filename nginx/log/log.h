
/*
 * What the access log needs for "idem report".
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_


#include "../request/request.h"


/* body.c */

void ngx_http_idempotency_log_body_init(void);
ngx_int_t ngx_http_idempotency_log_body(ngx_http_request_t *r,
    struct idem_fingerprint *digest);

/* pseudonym.c */

char *ngx_http_idempotency_set_log_secret(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_init_log_secret(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_pseudonym(ngx_http_request_t *r, u_char purpose,
    ngx_str_t *parts, ngx_uint_t n, ngx_str_t *pseudonym);

/* variables.c */

ngx_int_t ngx_http_idempotency_add_log_variables(ngx_conf_t *cf);


#endif /* _NGX_HTTP_IDEMPOTENCY_LOG_H_INCLUDED_ */
