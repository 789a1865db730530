
/*
 * The steps of handling a request.  Each step only returns what it has found.
 * Answering, counting and calling the next step are left to flow/.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_REQUEST_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_REQUEST_H_INCLUDED_


#include "../response/response.h"
#include "../../src/http/key_search.h"


#define ngx_http_idempotency_is_directory(r)                                  \
    ((r)->uri.len && (r)->uri.data[(r)->uri.len - 1] == '/')


/* age.c */

ngx_int_t ngx_http_idempotency_read_first_sent(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found);
void ngx_http_idempotency_check_age(ngx_http_idempotency_ctx_t *ctx);

/*
 * The callbacks for one kind of subrequest to the backend, such as "ask=" or
 * whoami.  The struct must outlive the subrequests that use it.
 */

typedef struct {
    ngx_uint_t                 (*omits)(ngx_http_idempotency_ctx_t *ctx,
                                     ngx_table_elt_t *h);
    void                       (*judge)(ngx_http_idempotency_exec_t *ask);
    ngx_http_post_subrequest_t   done;
} ngx_http_idempotency_question_t;


/* ask.c */

ngx_uint_t ngx_http_idempotency_may_ask(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_ask(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* body.c */

void ngx_http_idempotency_body_filter_init(void);
ngx_int_t ngx_http_idempotency_body_start(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_spares_body(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_uint_t ngx_http_idempotency_body_too_long(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_body_finish(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_fingerprint(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_fingerprint *fingerprint,
    struct idem_former_fingerprints *former);
void ngx_http_idempotency_body_free(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_body_text(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_body_unpack(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* clues.c */

/* The values of "idempotency_request_ids". */
#define NGX_HTTP_IDEMPOTENCY_IDS_OFF   0
#define NGX_HTTP_IDEMPOTENCY_IDS_KEEP  1
#define NGX_HTTP_IDEMPOTENCY_IDS_ADD   2

ngx_int_t ngx_http_idempotency_find_clues(ngx_http_idempotency_ctx_t *ctx,
    struct idem_clues *clues);

/* execute.c */

ngx_int_t ngx_http_idempotency_prepare_execution(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_encode_claim(ngx_http_idempotency_ctx_t *ctx,
    char *text);

/* host.c */

ngx_int_t ngx_http_idempotency_client_host(ngx_http_request_t *r,
    struct idem_http_host *host);

/* identify.c */

ngx_int_t ngx_http_idempotency_identify(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_label(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);

/* jsonrpc.c */

ngx_int_t ngx_http_idempotency_read_call(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_call_id(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *value);
void ngx_http_idempotency_limit_codings(ngx_http_request_t *r);

/* key.c */

ngx_int_t ngx_http_idempotency_find_key(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_find_former_key(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key);
ngx_uint_t ngx_http_idempotency_keyless(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_recode(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *text);
ngx_int_t ngx_http_idempotency_client_key(ngx_http_idempotency_ctx_t *ctx,
    ngx_str_t *text);

/* lenient.c */

ngx_int_t ngx_http_idempotency_note_lenient(ngx_http_idempotency_ctx_t *ctx);
int ngx_http_idempotency_peek_lenient(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_handler_pt done);
ngx_uint_t ngx_http_idempotency_take_second_id(ngx_http_idempotency_ctx_t *ctx,
    struct idem_fingerprint *fingerprint,
    struct idem_former_fingerprints *former);

/* location.c */

ngx_int_t ngx_http_idempotency_choose_conf(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_check_enforced(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
ngx_uint_t ngx_http_idempotency_has_backend(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_may_redirect(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_has_error_page(ngx_http_request_t *r,
    ngx_int_t status);
ngx_str_t ngx_http_idempotency_proxy_method(ngx_http_request_t *r);
ngx_http_idempotency_method_t *ngx_http_idempotency_find_method(
    ngx_http_idempotency_loc_conf_t *conf, ngx_str_t *name,
    ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_guards_method(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_disable_slices(ngx_http_request_t *r);

/* namespace.c */

ngx_int_t ngx_http_idempotency_namespace(ngx_http_idempotency_ctx_t *ctx,
    struct idem_key *key, struct idem_key *whole);

/* nested.c */

ngx_int_t ngx_http_idempotency_tokens(ngx_http_request_t *r,
    const uint8_t *owner, ngx_str_t *value);
int ngx_http_idempotency_nested(ngx_http_request_t *r,
    ngx_http_idempotency_ctx_t *ctx, ngx_http_idempotency_handler_pt done);

/* part.c */

typedef struct {
    struct idem_key_search        base;
    ngx_http_idempotency_ctx_t   *ctx;
    ngx_http_idempotency_part_t  *parts;
} ngx_http_idempotency_search_t;

bool ngx_http_idempotency_read_part(struct idem_key_search *search,
    size_t index, struct idem_key_reading *reading);

/* passage.c */

ngx_int_t ngx_http_idempotency_add_passage(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_before_access(ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_admitted(ngx_http_request_t *r,
    ngx_uint_t after_content);

/* question.c */

ngx_int_t ngx_http_idempotency_match_server_name(ngx_http_request_t *sr);
ngx_int_t ngx_http_idempotency_send_question(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_question_t *question,
    ngx_http_idempotency_target_t *target);
ngx_int_t ngx_http_idempotency_ask_field(ngx_http_request_t *sr, char *name,
    ngx_str_t *value);
void ngx_http_idempotency_ask_restore(ngx_http_idempotency_exec_t *ask);

/* reuse.c */

void *ngx_http_idempotency_create_srv_conf(ngx_conf_t *cf);
void ngx_http_idempotency_guard_upstream(ngx_conf_t *cf,
    ngx_http_upstream_srv_conf_t *us);
void ngx_http_idempotency_wrap_upstreams(ngx_conf_t *cf);

/* submit.c */

ngx_int_t ngx_http_idempotency_describe_submit(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf, struct idem_http_submit *submit);
ngx_int_t ngx_http_idempotency_set_up_submit(ngx_http_idempotency_ctx_t *ctx,
    struct idem_guard_setup *setup);
ngx_int_t ngx_http_idempotency_identify_submit(ngx_http_idempotency_ctx_t *ctx,
    ngx_uint_t has_key, struct idem_key *key,
    ngx_http_idempotency_finding_t *found);

/* try.c */

void ngx_http_idempotency_wrap_handler(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);
ngx_uint_t ngx_http_idempotency_wants_resends(
    ngx_http_idempotency_loc_conf_t *conf, ngx_http_upstream_conf_t *ucf);
ngx_int_t ngx_http_idempotency_check_subrequest(ngx_http_request_t *r,
    ngx_http_idempotency_exec_t *ex);

/* waiters.c */

ngx_int_t ngx_http_idempotency_waiter_add(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_waiter_remove(ngx_http_idempotency_ctx_t *ctx);

/* whoami.c */

ngx_int_t ngx_http_idempotency_find_user(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_ask_whoami(ngx_http_idempotency_ctx_t *ctx);
ngx_int_t ngx_http_idempotency_check_whoami_method(ngx_http_request_t *sr);


#endif /* _NGX_HTTP_IDEMPOTENCY_REQUEST_H_INCLUDED_ */
