
/*
 * The module as nginx sees it: its hooks, directives and variables.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_SETUP_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_SETUP_H_INCLUDED_


#include "../admin/admin.h"
#include "../flow/flow.h"
#include "../log/log.h"
#include "../policy/policy.h"


/* A module of nginx that passes requests on, and its directives. */
typedef struct {
    char                 *module;
    char                 *pass;
    char                 *next_upstream;
    char                 *pass_headers;  /* NULL: headers are always passed */
    char                 *set_header;    /* NULL: see "param" instead */
    char                 *param;    /* NULL: the module speaks HTTP */
    ngx_http_handler_pt   handler;  /* NULL: not known yet */
} ngx_http_idempotency_upstream_t;


typedef ngx_int_t (*ngx_http_idempotency_inherit_pt)(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);


extern ngx_command_t  ngx_http_idempotency_commands[];
extern ngx_http_idempotency_upstream_t  ngx_http_idempotency_upstreams[];


/* answers.c */

char *ngx_http_idempotency_set_answer(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_response_header(ngx_conf_t *cf,
    ngx_command_t *cmd, void *conf);
ngx_int_t ngx_http_idempotency_inherit_answers(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_add_answer_variables(ngx_conf_t *cf);

/* assignments.c */

ngx_int_t ngx_http_idempotency_list_assignments(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);

/* backend.c */

void ngx_http_idempotency_note_backend(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);

/* check.c */

char *ngx_http_idempotency_check(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
void ngx_http_idempotency_check_order(ngx_conf_t *cf);


/* idle.c */

void ngx_http_idempotency_check_pointer(ngx_conf_t *cf, ngx_str_t *text);
void ngx_http_idempotency_check_idle(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);

/* conf.c */

void *ngx_http_idempotency_create_main_conf(ngx_conf_t *cf);
char *ngx_http_idempotency_init_main_conf(ngx_conf_t *cf, void *conf);
void *ngx_http_idempotency_create_loc_conf(ngx_conf_t *cf);
char *ngx_http_idempotency_merge_loc_conf(ngx_conf_t *cf, void *parent,
    void *child);

/* constants.c */

ngx_int_t ngx_http_idempotency_check_constants(ngx_conf_t *cf);

/* contract.c */

char *ngx_http_idempotency_set_contract(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_merge_contract(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_inherit_pt inherit);
ngx_int_t ngx_http_idempotency_check_contract(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_int_t ngx_http_idempotency_apply_file(ngx_conf_t *cf,
    const struct contract *file, ngx_http_idempotency_loc_conf_t *conf);

/* defaults.c */

ngx_http_idempotency_loc_conf_t *ngx_http_idempotency_read_defaults(
    ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_merge_defaults(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *outer,
    ngx_http_idempotency_loc_conf_t *conf);

/* expressions.c */

char *ngx_http_idempotency_set_key(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_former_key(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_first_sent(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_jsonrpc(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_key_format(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_key_length(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
u_char *ngx_http_idempotency_skip_variable(u_char *p, ngx_str_t *name);
ngx_uint_t ngx_http_idempotency_check_names(ngx_conf_t *cf,
    size_t offset, ngx_str_t *text);
char *ngx_http_idempotency_set_expression(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_fingerprint_body(ngx_conf_t *cf,
    ngx_command_t *cmd, void *conf);

/* foreign.c */

void ngx_http_idempotency_read_foreign(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
ngx_module_t *ngx_http_idempotency_find_module(ngx_conf_t *cf, char *name);
ngx_command_t *ngx_http_idempotency_command(ngx_module_t *module, char *name);
ngx_int_t ngx_http_idempotency_find_variable(ngx_conf_t *cf, char *name);
ngx_http_complex_value_t *ngx_http_idempotency_auth_sets(ngx_conf_t *cf,
    ngx_int_t index);
ngx_uint_t ngx_http_idempotency_needs_password(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_find_handlers(ngx_conf_t *cf);
ngx_http_idempotency_upstream_t *ngx_http_idempotency_passes_by(ngx_conf_t *cf);
void *ngx_http_idempotency_setting(ngx_conf_t *cf, char *module_name,
    char *directive);
ngx_str_t *ngx_http_idempotency_try_files_fallback(ngx_conf_t *cf);

/* origin.c */

void ngx_http_idempotency_finish_origins(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_note_origins(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);

/* resends.c */

ngx_int_t ngx_http_idempotency_note_intercepts(ngx_conf_t *cf);
ngx_int_t ngx_http_idempotency_check_resends(ngx_conf_t *cf);

/* scope.c */

char *ngx_http_idempotency_set_scope(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_fallback_scope(ngx_conf_t *cf,
    ngx_command_t *cmd, void *conf);
char *ngx_http_idempotency_set_former_scope(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_merge_scopes(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);

/* ids.c */

ngx_int_t ngx_http_idempotency_find_sent_ids(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);

/* namespace.c */

char *ngx_http_idempotency_set_namespace(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_add_path_variable(ngx_conf_t *cf);

/* statuses.c */

char *ngx_http_idempotency_set_statuses(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_outcome(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_add_outcome_rules(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf, struct idem_content_rule *rules,
    ngx_uint_t n);
char *ngx_http_idempotency_merge_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf);
void ngx_http_idempotency_check_statuses(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);

/* values.c */

char *ngx_http_idempotency_set_probe(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_read_target(ngx_conf_t *cf, ngx_str_t *value,
    size_t prefix, ngx_http_idempotency_target_t *target);
char *ngx_http_idempotency_set_setting(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_idempotency(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_methods(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_in_doubt(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_stream(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_hide(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_uint_t ngx_http_idempotency_is_token(ngx_str_t *s);
char *ngx_http_idempotency_set_silence(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_trace(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_login_page(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
char *ngx_http_idempotency_set_docs_url(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);

/* variables.c */

ngx_int_t ngx_http_idempotency_add_variables(ngx_conf_t *cf,
    ngx_uint_t yielding);

/* whoami.c */

char *ngx_http_idempotency_set_whoami(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);
ngx_int_t ngx_http_idempotency_add_user(ngx_conf_t *cf);
char *ngx_http_idempotency_check_whoami(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);


#endif /* _NGX_HTTP_IDEMPOTENCY_SETUP_H_INCLUDED_ */
