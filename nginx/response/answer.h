
/*
 * What "idempotency_answer" and "idempotency_response_header" configure.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_ANSWER_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_ANSWER_H_INCLUDED_


#include "../base/base.h"


/* The index of the "default" answer in conf->answers. */
#define NGX_HTTP_IDEMPOTENCY_DEFAULT_ANSWER  IDEM_PROBLEM_COUNT


/*
 * A list of header fields, with each name once.  Entries are added only at the
 * front, so copies of a configuration can share the tail.
 */

struct ngx_http_idempotency_header_s {
    ngx_str_t                       name;
    ngx_http_complex_value_t       *value;     /* NULL: remove the field */
    /* set the field only in responses that are recorded or replayed */
    ngx_uint_t                      recorded;
    ngx_http_idempotency_header_t  *next;
};


struct ngx_http_idempotency_answer_s {
    /* "off": the "default" answer does not apply to this problem */
    ngx_uint_t                      off;
    ngx_uint_t                      status;    /* 0: not given */
    ngx_http_idempotency_header_t  *headers;
    ngx_str_t                       type;      /* of the text */
    ngx_array_t                    *text;      /* a template, or NULL */
};


/*
 * The names of the variables that describe an answer.  An empty name ends the
 * array.
 */
extern ngx_str_t  ngx_http_idempotency_answer_vars[];


/* headers.c */

ngx_int_t ngx_http_idempotency_send_header(ngx_http_request_t *r);

/* problem.c */

ngx_http_idempotency_answer_t ngx_http_idempotency_find_answer(
    ngx_http_idempotency_loc_conf_t *conf, enum idem_problem_code code);

/* template.c */

ngx_array_t *ngx_http_idempotency_template(ngx_conf_t *cf, ngx_str_t *type,
    ngx_str_t *text);
ngx_int_t ngx_http_idempotency_fill(ngx_http_request_t *r,
    ngx_array_t *template, ngx_str_t *text);
ngx_int_t ngx_http_idempotency_sample(ngx_pool_t *pool, ngx_array_t *template,
    const struct idem_problem *problem, ngx_str_t *text);
ngx_int_t ngx_http_idempotency_answer_value(ngx_pool_t *pool,
    const struct idem_problem *problem, ngx_uint_t var, ngx_str_t *value);


#endif /* _NGX_HTTP_IDEMPOTENCY_ANSWER_H_INCLUDED_ */
