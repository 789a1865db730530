
/*
 * What all rooms of the module use.
 *
 * Each folder is a room with one header, and uses only the rooms below it.
 * CONTRIBUTING.md has the map.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_


#include "compat.h"
#include "context.h"

#include <pwd.h>


#define ngx_http_idempotency_key_is(k, text)                                  \
    ((k).len == sizeof(text) - 1                                              \
     && ngx_strncasecmp((u_char *) (k).data, (u_char *) text, (k).len) == 0)


/* Why a step lets a request go no further.  The flow acts on it. */

typedef struct {
    ngx_http_idempotency_result_e    result;   /* BYPASS: it is not refused */
    enum idem_problem_code           code;
    const char                      *detail;   /* NULL: that of the code */
    char                             text[160];  /* room for a detail */
} ngx_http_idempotency_finding_t;


/* Commits are first: a retry that came with the response need not wait. */

typedef enum {
    NGX_HTTP_IDEMPOTENCY_TURN_COMMIT = 0,
    NGX_HTTP_IDEMPOTENCY_TURN_BEGIN,
    NGX_HTTP_IDEMPOTENCY_TURN_SEND,
    NGX_HTTP_IDEMPOTENCY_TURN_GO_ON,
    NGX_HTTP_IDEMPOTENCY_STAGES
} ngx_http_idempotency_stage_e;


/* Text that grows in chunks; "failed" is looked at once, at the end. */
typedef struct {
    ngx_pool_t   *pool;
    ngx_chain_t  *first;
    ngx_chain_t **last;
    ngx_buf_t    *buf;
    off_t         len;
    ngx_uint_t    failed;
} ngx_http_idempotency_text_t;


typedef ngx_int_t (*ngx_http_idempotency_as_pt)(ngx_conf_t *cf, void *data);


extern char  *ngx_http_idempotency_results[];


/* accept.c */

ngx_uint_t ngx_http_idempotency_quality(ngx_http_request_t *r,
    ngx_str_t *media_type);

/* client.c */

void ngx_http_idempotency_client_init(void);
void ngx_http_idempotency_ignore_client(ngx_http_idempotency_ctx_t *ctx);
void ngx_http_idempotency_heed_client(ngx_http_idempotency_ctx_t *ctx);

/* compile.c */

ngx_http_complex_value_t *ngx_http_idempotency_compile(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_http_idempotency_key_t *ngx_http_idempotency_compile_key(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_uint_t ngx_http_idempotency_uses(ngx_http_idempotency_key_t *expression,
    ngx_int_t index);
ngx_uint_t ngx_http_idempotency_is_name(u_char ch);
struct idem_pointer *ngx_http_idempotency_pointer(ngx_conf_t *cf,
    ngx_command_t *cmd, ngx_str_t *text);

/* content.c */

ngx_chain_t *ngx_http_idempotency_chain(ngx_http_request_t *r, u_char *data,
    size_t len);
ngx_int_t ngx_http_idempotency_send_all(ngx_http_request_t *r,
    ngx_chain_t *out);
ngx_int_t ngx_http_idempotency_only_get(ngx_http_request_t *r);

/* context.c */

ngx_http_idempotency_ctx_t *ngx_http_idempotency_create_ctx(
    ngx_http_request_t *r, ngx_http_idempotency_loc_conf_t *conf);
ngx_http_idempotency_ctx_t *ngx_http_idempotency_get_ctx(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_decline(ngx_http_idempotency_finding_t *found,
    ngx_http_idempotency_result_e result, enum idem_problem_code code,
    const char *detail);

/* fields.c */

ngx_uint_t ngx_http_idempotency_count_fields(ngx_http_request_t *r,
    ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_is_field(ngx_table_elt_t *h, ngx_str_t *name);
ngx_table_elt_t *ngx_http_idempotency_push(ngx_http_request_t *r,
    ngx_list_t *list, u_char *name, size_t name_len, u_char *value,
    size_t value_len);
ngx_int_t ngx_http_idempotency_add_field(ngx_http_request_t *r, char *name,
    const char *value);

/* text.c */

void ngx_http_idempotency_text_init(ngx_http_idempotency_text_t *text,
    ngx_pool_t *pool);
void ngx_http_idempotency_print(ngx_http_idempotency_text_t *text,
    const char *fmt, ...);
void ngx_http_idempotency_print_quoted(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_text(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_json(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_html(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);

/* turn.c */

void ngx_http_idempotency_turn_join(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_stage_e stage,
    ngx_http_idempotency_handler_pt handler);
void ngx_http_idempotency_turn_leave(ngx_http_idempotency_ctx_t *ctx);

/* user.c */

struct passwd *ngx_http_idempotency_worker_user(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_as_worker(ngx_conf_t *cf,
    ngx_http_idempotency_as_pt handler, void *data);
ngx_int_t ngx_http_idempotency_check_as(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct passwd *user,
    ngx_int_t (*check)(ngx_conf_t *cf, ngx_http_idempotency_store_t *store));
ngx_int_t ngx_http_idempotency_check_as_worker(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_int_t (*check)(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store));


#endif /* _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_ */
