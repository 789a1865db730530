
/*
 * Responses.  The response of an execution is captured, judged, recorded and
 * sent, under the control of capture.c.  Other responses are built from a
 * record, or are Idem's own error responses.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_


#include "../probe/probe.h"
#include "../scope/scope.h"
#include "../stores/stores.h"
#include "../../src/engine/doubt.h"
#include "../../src/engine/rpc.h"
#include "answer.h"


/*
 * This field tells another Idem in front of this one that the body may be
 * truncated.
 */
#define NGX_HTTP_IDEMPOTENCY_BODY_FIELD  "Idempotency-Body"

/*
 * Our bit in the four-bit field r->buffered.  nginx's SSI, SUB and COPY filters
 * use 1, 2 and 4.
 */
#define NGX_HTTP_IDEMPOTENCY_BUFFERED  0x08


extern ngx_http_output_header_filter_pt  ngx_http_idempotency_next_header_filter;
extern ngx_http_output_body_filter_pt    ngx_http_idempotency_next_body_filter;


#define ngx_http_idempotency_max_response(ex)                                 \
    (off_t) (ngx_http_idempotency_is_keyless_submit((ex)->ctx)                \
             ? (ex)->conf->rules.max_keyless_response                         \
             : (ex)->conf->settings.max_response)


/* asked.c */

ngx_uint_t ngx_http_idempotency_is_question(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_ask_header(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ask);
ngx_int_t ngx_http_idempotency_ask_body(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ask, ngx_chain_t *in);
void ngx_http_idempotency_ask_judge(ngx_http_idempotency_exec_t *ask);

/* capture.c */

void ngx_http_idempotency_capture_init(void);
void ngx_http_idempotency_settled(struct idem_guard *guard, void *host);

/* cause.c */

const char *ngx_http_idempotency_name_gateway(void);
void ngx_http_idempotency_describe_doubt(ngx_http_idempotency_exec_t *ex,
    struct idem_doubt *note);
void ngx_http_idempotency_log_doubt(ngx_http_idempotency_exec_t *ex);

/* content.c */

#define ngx_http_idempotency_may_keep(conf, status)                           \
    idem_content_may_keep(status, (conf)->outcome_rules.elts,                 \
                          (conf)->outcome_rules.nelts)

#define ngx_http_idempotency_withholds(ex)                                    \
    ((ex)->withheld && (ex)->withheld->timer_set)

ngx_int_t ngx_http_idempotency_open_content(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_read_content(ngx_http_idempotency_exec_t *ex,
    ngx_buf_t *b);
void ngx_http_idempotency_note_content(ngx_http_idempotency_exec_t *ex);
enum idem_judgement ngx_http_idempotency_content_means(
    ngx_http_idempotency_exec_t *ex, ngx_http_idempotency_loc_conf_t *conf);

/* evidence.c */

ngx_uint_t ngx_http_idempotency_find_suspect(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_note_tries(ngx_http_idempotency_exec_t *ex,
    ngx_uint_t n);
void ngx_http_idempotency_note_live_try(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_note_claim(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_note_handler(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_note_answer(ngx_http_idempotency_exec_t *ex,
    ngx_http_upstream_t *u, ngx_uint_t status);
enum idem_judgement ngx_http_idempotency_configured(
    ngx_http_idempotency_exec_t *ex, ngx_http_complex_value_t *outcome);

/* grpc.c */

enum idem_rpc ngx_http_idempotency_rpc(ngx_http_request_t *r);
char *ngx_http_idempotency_rpc_problem(ngx_http_request_t *r, enum idem_rpc rpc,
    const struct idem_problem *problem, ngx_str_t *body);
ngx_int_t ngx_http_idempotency_grpc_problem(ngx_http_request_t *r,
    const struct idem_problem *problem);

/* input.c */

void ngx_http_idempotency_watch_input(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex);

/* jsonrpc.c */

ngx_int_t ngx_http_idempotency_adapt_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
ngx_uint_t ngx_http_idempotency_lacks_result(ngx_http_idempotency_ctx_t *ctx,
    u_char *record, size_t len);
ngx_uint_t ngx_http_idempotency_is_next_round(ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_is_event_record(
    struct idem_response *response);
struct idem_bytes ngx_http_idempotency_recorded_field(
    struct idem_response *response, const char *name);
ngx_int_t ngx_http_idempotency_drop_fields(ngx_http_request_t *r,
    struct idem_response *response, ngx_uint_t rewritten);
size_t ngx_http_idempotency_rewrite_left(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_next_piece(ngx_http_idempotency_ctx_t *ctx,
    ngx_buf_t *b);

/* late.c */

void ngx_http_idempotency_watch_timeouts(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_end_answer(ngx_http_idempotency_exec_t *ex);

/* outcome.c */

void ngx_http_idempotency_judge(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_note_redirect(ngx_http_idempotency_exec_t *ex,
    struct idem_evidence *evidence);
enum idem_judgement ngx_http_idempotency_status_means(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t status);

/* problem.c */

ngx_int_t ngx_http_idempotency_problem(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, const struct idem_problem *problem,
    ngx_chain_t **out);
ngx_uint_t ngx_http_idempotency_problem_status(
    ngx_http_idempotency_loc_conf_t *conf, enum idem_problem_code code);

/* receive.c */

ngx_int_t ngx_http_idempotency_receive_header(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_receive_body(ngx_http_idempotency_exec_t *ex,
    ngx_chain_t *in);

/* record.c */

u_char *ngx_http_idempotency_record(ngx_http_idempotency_exec_t *ex,
    size_t *len);
ngx_int_t ngx_http_idempotency_record_header(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
ngx_uint_t ngx_http_idempotency_matches_record(ngx_http_idempotency_exec_t *ex,
    struct idem_response *record);

/* refusal.c */

ngx_int_t ngx_http_idempotency_watch_frames(ngx_http_upstream_t *u,
    ngx_http_idempotency_exec_t *ex);

/* relay.c */

ngx_int_t ngx_http_idempotency_tell_outcome(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, enum idem_judgement judgement);
ngx_int_t ngx_http_idempotency_relay_outcome(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_discard_own(ngx_list_t *fields,
    ngx_http_idempotency_ctx_t *ctx);

/* replay.c */

ngx_int_t ngx_http_idempotency_replay_cookies(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_log_encrypted(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_note_expiry(ngx_http_idempotency_ctx_t *ctx,
    int64_t left_ms);
int ngx_http_idempotency_read_record(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
ngx_chain_t *ngx_http_idempotency_restore(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);
ngx_int_t ngx_http_idempotency_send_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_chain_t *out);

/* resume.c */

ngx_int_t ngx_http_idempotency_adapt_replay(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_response *response);

/* round.c */

enum idem_judgement ngx_http_idempotency_judge_round(
    ngx_http_idempotency_exec_t *ex, enum idem_judgement outcome);
enum idem_mcp_answer ngx_http_idempotency_read_round(
    ngx_http_idempotency_exec_t *ex);

/* route.c */

ngx_int_t ngx_http_idempotency_add_hop(ngx_http_idempotency_exec_t *ex,
    ngx_str_t *target);
ngx_int_t ngx_http_idempotency_extend_hop(ngx_http_idempotency_exec_t *ex,
    ngx_uint_t denied);
void ngx_http_idempotency_keep_hop(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_same_caller(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_hop_t *hop);
ngx_uint_t ngx_http_idempotency_ends_hop(ngx_http_request_t *r,
    ngx_http_idempotency_hop_t *hop);
ngx_int_t ngx_http_idempotency_record_route(ngx_http_idempotency_exec_t *ex,
    struct idem_field *fields);
ngx_int_t ngx_http_idempotency_next_hop(ngx_http_idempotency_ctx_t *ctx,
    struct idem_response *record);
ngx_int_t ngx_http_idempotency_take_hop(ngx_http_request_t *r,
    ngx_http_idempotency_hop_t *hop);

/* send.c */

void ngx_http_idempotency_wake_writer(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_deliver(ngx_http_idempotency_exec_t *ex);
struct idem_http_ending ngx_http_idempotency_describe_ending(
    ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_replace_by_doubt(
    ngx_http_idempotency_exec_t *ex);

/* settle.c */

void ngx_http_idempotency_abandon(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_settle(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_acknowledged(ngx_http_idempotency_exec_t *ex);

/* stream.c */

ngx_uint_t ngx_http_idempotency_wants_stream(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_stream_header(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_stream_body(ngx_http_idempotency_exec_t *ex);

/* visitor.c */

void ngx_http_idempotency_note_form_route(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_set_visitor_cookie(ngx_http_request_t *r);

/* watch.c */

void ngx_http_idempotency_watch(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_watch_duplicate(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_watch_changes(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_watch_outcome(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_watch_commit(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_watch_end(ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_may_hide_key(ngx_http_idempotency_ctx_t *ctx);

/* whole.c */

ngx_uint_t ngx_http_idempotency_whole(ngx_http_idempotency_exec_t *ex);
ngx_uint_t ngx_http_idempotency_bare_refusal(ngx_http_idempotency_exec_t *ex);
ngx_uint_t ngx_http_idempotency_ends_by_close(ngx_http_idempotency_exec_t *ex);
ngx_uint_t ngx_http_idempotency_proven(ngx_http_idempotency_exec_t *ex);


#endif /* _NGX_HTTP_IDEMPOTENCY_RESPONSE_H_INCLUDED_ */
