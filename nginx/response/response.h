
/*
 * Responses: that of an execution is captured, judged, recorded and sent, as
 * capture.c directs; others are made of a record or of a problem.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_


#include "../stores/stores.h"
#include "../token/token.h"


/*
 * In idem_response.host_flags: r->headers_out.location was set; the time of
 * Last-Modified was, and not the field; the first field is an X-Accel-Charset
 * that is for nginx; the body is not kept, for it may have been cut short.
 */
#define NGX_HTTP_IDEMPOTENCY_LOCATION       0x01
#define NGX_HTTP_IDEMPOTENCY_LAST_MODIFIED  0x02
#define NGX_HTTP_IDEMPOTENCY_CHARSET        0x04
#define NGX_HTTP_IDEMPOTENCY_UNPROVEN       0x08

/* An inner Idem tells an outer one that the body may be cut short. */
#define NGX_HTTP_IDEMPOTENCY_BODY_FIELD  "Idempotency-Body"

/* In r->buffered: SSI has 1, SUB 2, COPY 4, and the field has four bits. */
#define NGX_HTTP_IDEMPOTENCY_BUFFERED  0x08


#define ngx_http_idempotency_is_kept(judgement)                               \
    ((judgement) == IDEM_JUDGED_EXECUTED || (judgement) == IDEM_JUDGED_REFUSED)


extern ngx_http_output_header_filter_pt  ngx_http_idempotency_next_header_filter;
extern ngx_http_output_body_filter_pt    ngx_http_idempotency_next_body_filter;


/* asked.c */

ngx_int_t ngx_http_idempotency_ask_header(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_ask_body(ngx_http_request_t *r, ngx_chain_t *in);
ngx_http_idempotency_ask_e ngx_http_idempotency_ask_understand(
    ngx_http_idempotency_ctx_t *ask);

/* capture.c */

void ngx_http_idempotency_capture_init(void);
void ngx_http_idempotency_settled(struct idem_guard *guard, void *host);

/* evidence.c */

void ngx_http_idempotency_watch_tries(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_note_upstream(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_note_answer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_uint_t status);

/* grpc.c */

ngx_uint_t ngx_http_idempotency_is_grpc(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_grpc_problem(ngx_http_request_t *r,
    const struct idem_problem *problem);

/* hold.c */

ngx_int_t ngx_http_idempotency_hold(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_buf_t *b);
ngx_int_t ngx_http_idempotency_hold_last(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_hold_links(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);

/* outcome.c */

void ngx_http_idempotency_judge(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_settle(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_abandon(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_settled_late(ngx_http_idempotency_ctx_t *ctx);
enum idem_judgement ngx_http_idempotency_status_means(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t status);

/* output.c */

void ngx_http_idempotency_output_wait(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_output_header(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_output(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *in);

/* page.c */

ngx_uint_t ngx_http_idempotency_wants_page(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_problem_page(ngx_http_request_t *r,
    enum idem_problem_code code, ngx_str_t *page);

/* problem.c */

ngx_int_t ngx_http_idempotency_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem,
    ngx_chain_t **out);
ngx_uint_t ngx_http_idempotency_problem_status(
    ngx_http_idempotency_loc_conf_t *conf, enum idem_problem_code code);

/* record.c */

u_char *ngx_http_idempotency_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, size_t *len);
ngx_uint_t ngx_http_idempotency_hidden(ngx_http_idempotency_loc_conf_t *conf,
    ngx_table_elt_t *h);

/* relay.c */

ngx_int_t ngx_http_idempotency_tell_outcome(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_judgement judgement);
void ngx_http_idempotency_discard_own(ngx_list_t *fields,
    ngx_http_idempotency_ctx_t *ctx);

/* replay.c */

void ngx_http_idempotency_not_kept(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response,
    struct idem_problem *problem);
int ngx_http_idempotency_read_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
ngx_chain_t *ngx_http_idempotency_restore(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);

/* send.c */

void ngx_http_idempotency_send_on(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_send(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* trace.c */

void ngx_http_idempotency_trace(ngx_http_request_t *r, ngx_str_t *id);

/* upstream.c */

void *ngx_http_idempotency_create_srv_conf(ngx_conf_t *cf);
void ngx_http_idempotency_watch_upstreams(ngx_conf_t *cf);
void ngx_http_idempotency_watch_output(ngx_http_upstream_t *u);
void ngx_http_idempotency_watch_input(ngx_http_upstream_t *u,
    ngx_http_idempotency_ctx_t *ctx);

/* watch.c */

void ngx_http_idempotency_watch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* whole.c */

ngx_uint_t ngx_http_idempotency_whole(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_bare_refusal(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_proven(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);


#endif /* _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_ */
