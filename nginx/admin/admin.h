
/*
 * "idempotency_admin": serves the HTTP API with which operators inspect and
 * resolve keys.  The API's logic is in src/admin/.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_ADMIN_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_ADMIN_H_INCLUDED_


#include "../status/status.h"
#include "../../src/admin/task.h"


struct ngx_http_idempotency_admin_s {
    ngx_str_t                      prefix;   /* the location's name */
    ngx_str_t                      store_name;
    ngx_http_idempotency_store_t  *store;
    u_char                         token_hash[IDEM_ADMIN_SECRET_LEN];
    time_t                         refusal_logged;
};


/* directive.c */

char *ngx_http_idempotency_set_admin(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_merge_admin(ngx_conf_t *cf,
    ngx_http_idempotency_admin_t *admin);

/* handler.c */

ngx_int_t ngx_http_idempotency_admin_handler(ngx_http_request_t *r);

/* message.c */

ngx_int_t ngx_http_idempotency_admin_read(ngx_http_request_t *r,
    ngx_http_idempotency_admin_t *admin, struct idem_admin_message *message);
ngx_int_t ngx_http_idempotency_admin_send(ngx_http_request_t *r,
    struct idem_admin_answer *answer);

/* token.c */

char *ngx_http_idempotency_admin_read_token(ngx_conf_t *cf,
    ngx_http_idempotency_admin_t *admin, ngx_str_t *path);
ngx_uint_t ngx_http_idempotency_admin_has_token(ngx_http_request_t *r,
    ngx_http_idempotency_admin_t *admin);


#endif /* _NGX_HTTP_IDEMPOTENCY_ADMIN_H_INCLUDED_ */
