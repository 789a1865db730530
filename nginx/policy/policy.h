
/*
 * "idempotency_policy": what clients are told of the configuration.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_


#include "../response/response.h"


/* facts.c */

ngx_uint_t ngx_http_idempotency_policy_fields(ngx_http_idempotency_key_t *key);
void ngx_http_idempotency_policy_names(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_key_t *key, char *fmt, char *separator);
void ngx_http_idempotency_policy_calls(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf,
    void (*print)(ngx_http_idempotency_text_t *text, ngx_str_t *value));
void ngx_http_idempotency_policy_path(ngx_http_idempotency_text_t *text,
    ngx_str_t *path,
    void (*print)(ngx_http_idempotency_text_t *text, ngx_str_t *value));
ngx_uint_t ngx_http_idempotency_policy_answers(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t code);
ngx_str_t ngx_http_idempotency_policy_body(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_answer_t *answer, ngx_uint_t code);
void ngx_http_idempotency_policy_statuses(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_loc_conf_t *conf, enum idem_judgement judgement,
    ngx_uint_t for_people);

/* handler.c */

char *ngx_http_idempotency_set_policy(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_check_policy(ngx_conf_t *cf);
void ngx_http_idempotency_check_policies(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);

/* html.c */

void ngx_http_idempotency_policy_html(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf);

/* json.c */

void ngx_http_idempotency_policy_json(ngx_http_idempotency_text_t *text,
    ngx_http_idempotency_policy_t *policy,
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *docs_url);

/* location.c */

ngx_http_idempotency_loc_conf_t *ngx_http_idempotency_policy_location(
    ngx_http_request_t *r, ngx_http_core_srv_conf_t *server, ngx_str_t *uri);


#endif /* _NGX_HTTP_IDEMPOTENCY_POLICY_H_INCLUDED_ */
