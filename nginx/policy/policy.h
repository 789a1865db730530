
/*
 * What the files of the published policy share.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_


#include "../module.h"
#include "../status/status.h"


/* One "idempotency_policy": where it is, and of which requests. */
struct ngx_http_idempotency_policy_s {
    ngx_http_core_srv_conf_t        *server;
    ngx_str_t                        prefix;
    ngx_str_t                        url;      /* the location's name, escaped */
};


/* The longest name of a header field that is shown. */
#define NGX_HTTP_IDEMPOTENCY_POLICY_FIELD  128


/* location */

ngx_http_idempotency_loc_conf_t *ngx_http_idempotency_policy_location(
    ngx_http_request_t *r, ngx_http_core_srv_conf_t *server, ngx_str_t *uri);

/* what a key is made of: names of header fields, or nothing of the kind */

ngx_uint_t ngx_http_idempotency_policy_fields(
    ngx_http_idempotency_loc_conf_t *conf);
void ngx_http_idempotency_policy_field(ngx_str_t *variable, u_char *name);

/* is this answer one that requests can get? */

void ngx_http_idempotency_policy_statuses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf, enum idem_judgement judgement,
    char *none);
ngx_uint_t ngx_http_idempotency_policy_answers(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t code);
ngx_uint_t ngx_http_idempotency_policy_status(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t code);

/* forms */

void ngx_http_idempotency_policy_json(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *docs_url);
void ngx_http_idempotency_policy_html(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf);


#endif /* _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_ */
