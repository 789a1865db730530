
/*
 * Declarations that all folders of the module use.
 *
 * Each folder has one main header, and uses only the folders that come after it
 * in the list in CONTRIBUTING.md.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_


#include "compat.h"
#include "context.h"

#include <pwd.h>


#define ngx_http_idempotency_key_is(k, text)                                  \
    ((k).len == sizeof(text) - 1                                              \
     && ngx_strncasecmp((u_char *) (k).data, (u_char *) text, (k).len) == 0)


/* Two loops in one: "continue" works, and "break" does not. */

#define ngx_http_idempotency_each_field(h, list)                              \
    for (ngx_list_part_t *part = &(list)->part; part; part = part->next)      \
        for (h = part->elts;                                                  \
             part->nelts && h < (ngx_table_elt_t *) part->elts + part->nelts; \
             h++)

/* Initializes a constant ngx_array_t. */

#define ngx_http_idempotency_array(a)                                         \
    { a, sizeof(a) / sizeof(a[0]), sizeof(a[0]), 0, NULL }


/*
 * Why a step, such as one in request/, has returned NGX_DECLINED.  The code in
 * flow/ then refuses the request, or passes it on unguarded.
 */

typedef struct {
    /* IDEM_RESULT_BYPASS: the request passes unguarded, and is not refused */
    enum idem_result                 result;
    enum idem_problem_code           code;
    /* the error's text; NULL selects the default text for "code" */
    const char                      *detail;
    char                             text[IDEM_HTTP_DETAIL_MAX];
} ngx_http_idempotency_finding_t;


/*
 * The stages of one turn of the event loop.  Responses are stored (COMMIT)
 * first, so that a retry which arrives in the same turn as the response need
 * not wait.
 */

typedef enum {
    NGX_HTTP_IDEMPOTENCY_TURN_COMMIT = 0,
    NGX_HTTP_IDEMPOTENCY_TURN_CLAIM,
    NGX_HTTP_IDEMPOTENCY_TURN_SEND,
    NGX_HTTP_IDEMPOTENCY_TURN_RESUME,
    NGX_HTTP_IDEMPOTENCY_STAGES
} ngx_http_idempotency_stage_e;


/*
 * A growing text buffer.  Initialize only "pool", and check "failed" after the
 * last write.
 */
typedef struct {
    ngx_pool_t   *pool;
    ngx_chain_t  *first;
    ngx_chain_t **last;
    ngx_buf_t    *buf;
    off_t         len;
    ngx_uint_t    failed;
} ngx_http_idempotency_text_t;


/* What a request had before ngx_http_idempotency_scratch_begin(). */
typedef struct {
    ngx_http_variable_value_t  *variables;
    int                        *captures;
    u_char                     *captures_data;
    ngx_uint_t                  ncaptures;
    ngx_uint_t                  realloc_captures;
} ngx_http_idempotency_scratch_t;


typedef ngx_int_t (*ngx_http_idempotency_as_pt)(ngx_conf_t *cf, void *data);


static ngx_inline ngx_uint_t
ngx_http_idempotency_equal(ngx_str_t *a, ngx_str_t *b)
{
    return a->len == b->len
           && (a->len == 0 || ngx_memcmp(a->data, b->data, a->len) == 0);
}


static ngx_inline struct idem_bytes
ngx_http_idempotency_bytes(ngx_str_t *s)
{
    return (struct idem_bytes) { s->data, s->len };
}


static ngx_inline struct idem_field
ngx_http_idempotency_field(const char *name, const void *value, size_t len)
{
    return (struct idem_field) { { name, ngx_strlen(name) }, { value, len } };
}


/*
 * Limits a log line to once a minute.  Returns true, and updates *logged, if
 * the line is due again.
 */

static ngx_inline ngx_uint_t
ngx_http_idempotency_log_due(time_t *logged)
{
    if (ngx_time() - *logged < 60) {
        return 0;
    }

    *logged = ngx_time();

    return 1;
}


/* argument.c */

ngx_http_complex_value_t *ngx_http_idempotency_compile(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_http_idempotency_key_t *ngx_http_idempotency_compile_key(ngx_conf_t *cf,
    ngx_str_t *text);
ngx_uint_t ngx_http_idempotency_uses(ngx_http_idempotency_key_t *expression,
    ngx_int_t index);
ngx_uint_t ngx_http_idempotency_is_of_key(ngx_http_idempotency_key_t *key,
    ngx_http_complex_value_t *expression);
ngx_int_t ngx_http_idempotency_append_word(ngx_conf_t *cf, ngx_str_t *text,
    ngx_str_t *word);
ngx_uint_t ngx_http_idempotency_is_defined(ngx_conf_t *cf, ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_is_name(u_char ch);
struct idem_pointer *ngx_http_idempotency_pointer(ngx_conf_t *cf,
    ngx_str_t *text);
struct idem_pointer *ngx_http_idempotency_parse_pointer(ngx_conf_t *cf,
    ngx_str_t *text, int (*parse)(struct idem_bytes, struct idem_pointer **));
ngx_int_t ngx_http_idempotency_parse_time(ngx_str_t *text);
ngx_str_t *ngx_http_idempotency_public(ngx_str_t *value);
char *ngx_http_idempotency_invalid(ngx_conf_t *cf, ngx_str_t *value,
    const char *fmt, ...);
ngx_uint_t ngx_http_idempotency_after(ngx_str_t *word, char *prefix,
    ngx_str_t *rest);
char *ngx_http_idempotency_check_alone(ngx_conf_t *cf, char *directive,
    ngx_http_handler_pt handler);

/* client.c */

void ngx_http_idempotency_client_init(void);
void ngx_http_idempotency_ignore_client(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_heed_client(ngx_http_idempotency_exec_t *ex);
void ngx_http_idempotency_check_client(ngx_http_idempotency_exec_t *ex);

/* content.c */

ngx_chain_t *ngx_http_idempotency_chain(ngx_http_request_t *r, u_char *data,
    size_t len);
void ngx_http_idempotency_consume(ngx_chain_t *in);
void ngx_http_idempotency_set_content(ngx_http_request_t *r, ngx_uint_t status,
    char *type, off_t len);
ngx_int_t ngx_http_idempotency_send_all(ngx_http_request_t *r,
    ngx_chain_t *out);
ngx_int_t ngx_http_idempotency_only_get(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_send_page(ngx_http_request_t *r,
    ngx_http_idempotency_text_t *text, char *type, char *security_policy);

/* context.c */

ngx_http_idempotency_ctx_t *ngx_http_idempotency_create_ctx(
    ngx_http_request_t *r, ngx_http_idempotency_loc_conf_t *conf);
ngx_http_idempotency_ctx_t *ngx_http_idempotency_get_ctx(ngx_http_request_t *r);
ngx_http_idempotency_exec_t *ngx_http_idempotency_create_exec(
    ngx_http_request_t *r, ngx_http_idempotency_ctx_t *ctx);
ngx_http_idempotency_exec_t *ngx_http_idempotency_get_exec(
    ngx_http_request_t *r);
ngx_uint_t ngx_http_idempotency_has_own_scope(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_loc_conf_t *later);
ngx_int_t ngx_http_idempotency_expand(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_complex_value_t *expression, ngx_str_t *value);
ngx_int_t ngx_http_idempotency_evaluate(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_key_t *expression, ngx_str_t *value);
void ngx_http_idempotency_unpause(ngx_http_idempotency_exec_t *ex);
ngx_int_t ngx_http_idempotency_bypass(ngx_http_idempotency_finding_t *found);
ngx_int_t ngx_http_idempotency_decline(ngx_http_idempotency_finding_t *found,
    enum idem_problem_code code, const char *detail);
void ngx_http_idempotency_run(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_handler_pt handler);

/* fields.c */

struct idem_fields ngx_http_idempotency_list_fields(ngx_pool_t *pool,
    ngx_list_t *list);
ngx_uint_t ngx_http_idempotency_quality(ngx_http_request_t *r,
    ngx_str_t *media_type);
struct idem_bytes ngx_http_idempotency_single_field(ngx_http_request_t *r,
    ngx_str_t name);
ngx_uint_t ngx_http_idempotency_count_fields(ngx_http_request_t *r,
    ngx_str_t *name);
ngx_table_elt_t *ngx_http_idempotency_find_field(ngx_list_t *list, char *name);
ngx_uint_t ngx_http_idempotency_is_field(ngx_table_elt_t *h, ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_same_name(ngx_str_t *a, ngx_str_t *b);
ngx_uint_t ngx_http_idempotency_is_among(ngx_str_t *name, ngx_array_t *names);
ngx_table_elt_t *ngx_http_idempotency_push(ngx_http_request_t *r,
    ngx_list_t *list, struct idem_field field);
ngx_int_t ngx_http_idempotency_add_field(ngx_http_request_t *r, char *name,
    const char *value);
ngx_table_elt_t *ngx_http_idempotency_find_credential(ngx_http_request_t *r);

/* lookup.c */

void **ngx_http_idempotency_lookup(ngx_http_core_srv_conf_t *server,
    ngx_str_t *uri, ngx_uint_t regex);

/* orphans.c */

void ngx_http_idempotency_orphans_init(ngx_module_t *http2,
    ngx_module_t *http3);
ngx_int_t ngx_http_idempotency_add_orphan(ngx_http_request_t *r);
ngx_int_t ngx_http_idempotency_check_orphans(ngx_http_request_t *r);

/* scratch.c */

ngx_int_t ngx_http_idempotency_scratch_begin(ngx_http_request_t *r,
    ngx_http_idempotency_scratch_t *scratch);
void ngx_http_idempotency_scratch_end(ngx_http_request_t *r,
    ngx_http_idempotency_scratch_t *scratch);

/* state.c */

void ngx_http_idempotency_set_state(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_state_e state);
void ngx_http_idempotency_advance(ngx_http_idempotency_exec_t *ex,
    ngx_http_idempotency_exec_state_e state);

/* text.c */

void ngx_http_idempotency_print(ngx_http_idempotency_text_t *text,
    const char *fmt, ...);
void ngx_http_idempotency_print_json(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
void ngx_http_idempotency_print_member(ngx_http_idempotency_text_t *text,
    char *member, const char *value);
void ngx_http_idempotency_print_string(ngx_http_idempotency_text_t *text,
    const char *value);
void ngx_http_idempotency_print_html(ngx_http_idempotency_text_t *text,
    ngx_str_t *value);
ngx_int_t ngx_http_idempotency_format(ngx_pool_t *pool, ngx_str_t *s,
    size_t max, const char *fmt, ...);

/* turn.c */

void ngx_http_idempotency_turn_join(ngx_http_idempotency_ctx_t *ctx,
    ngx_http_idempotency_stage_e stage,
    ngx_http_idempotency_handler_pt handler);
void ngx_http_idempotency_turn_leave(ngx_http_idempotency_ctx_t *ctx);

/* user.c */

struct passwd *ngx_http_idempotency_worker_user(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_as(ngx_conf_t *cf, struct passwd *user,
    ngx_http_idempotency_as_pt handler, void *data);
ngx_int_t ngx_http_idempotency_as_worker(ngx_conf_t *cf,
    ngx_http_idempotency_as_pt handler, void *data);


/* Returns the data of the pool's latest cleanup with this handler, or NULL. */

static ngx_inline void *
ngx_http_idempotency_find_cleanup(ngx_pool_t *pool, ngx_pool_cleanup_pt handler)
{
    ngx_pool_cleanup_t  *cln;

    for (cln = pool->cleanup; cln; cln = cln->next) {
        if (cln->handler == handler) {
            return cln->data;
        }
    }

    return NULL;
}


/*
 * Tells whether the client's method is other than GET, HEAD and OPTIONS.  GET
 * is tested in the request line, because "error_page" changes r->method to GET.
 */

static ngx_inline ngx_uint_t
ngx_http_idempotency_may_write(ngx_http_request_t *r)
{
    return r->unparsed_uri.len && r->request_line.len >= sizeof("GET /")
           && !(r->method & (NGX_HTTP_HEAD|NGX_HTTP_OPTIONS))
           && ngx_strncmp(r->request_line.data, "GET ", 4) != 0;
}


#endif /* _NGX_HTTP_IDEMPOTENCY_BASE_H_INCLUDED_ */
