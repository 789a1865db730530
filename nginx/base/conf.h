
/*
 * The configuration: what the directives have set.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_CONF_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_CONF_H_INCLUDED_


#include <ngx_config.h>
#include <ngx_core.h>
#include <ngx_http.h>

#include <idem/idem.h>

#include "../../src/engine/content.h"
#include "../../src/http/rules.h"
#include "../../src/stores/kinds.h"
#include "../../src/warnings/catalog.h"


#define NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX  63

/* The number of nginx's modules for access control. */
#define NGX_HTTP_IDEMPOTENCY_ACCESS  3

/*
 * The size of the largest body that is parsed as JSON (see idem/fingerprint.h).
 */
#define NGX_HTTP_IDEMPOTENCY_JSON_MAX  (1024 * 1024)


typedef struct ngx_http_idempotency_verifier_s  ngx_http_idempotency_verifier_t;
typedef struct ngx_http_idempotency_table_s  ngx_http_idempotency_table_t;
typedef struct ngx_http_idempotency_loc_conf_s  ngx_http_idempotency_loc_conf_t;
typedef struct ngx_http_idempotency_watch_s  ngx_http_idempotency_watch_t;
typedef struct ngx_http_idempotency_warnings_s  ngx_http_idempotency_warnings_t;
typedef struct ngx_http_idempotency_registry_s  ngx_http_idempotency_registry_t;
typedef struct ngx_http_idempotency_route_s  ngx_http_idempotency_route_t;
typedef struct ngx_http_idempotency_shared_s  ngx_http_idempotency_shared_t;
typedef struct ngx_http_idempotency_admin_s  ngx_http_idempotency_admin_t;
typedef struct ngx_http_idempotency_keys_s  ngx_http_idempotency_keys_t;
typedef struct ngx_http_idempotency_answer_s  ngx_http_idempotency_answer_t;
typedef struct ngx_http_idempotency_header_s  ngx_http_idempotency_header_t;


/*
 * One "idempotency_policy" page.  It describes the requests to "server" whose
 * path begins with "prefix".
 */
typedef struct {
    ngx_http_core_srv_conf_t        *server;
    ngx_str_t                        prefix;
    ngx_str_t                        url;      /* the location's name, escaped */
} ngx_http_idempotency_policy_t;


/* Where a subrequest goes. */
typedef struct {
    ngx_str_t                        uri;
    ngx_str_t                        path;     /* uri without the query */
    ngx_str_t                        args;
} ngx_http_idempotency_target_t;


/* One "idempotency_probe". */
typedef struct {
    ngx_http_idempotency_target_t    target;
    ngx_str_t                        request;  /* the whole HTTP request */
} ngx_http_idempotency_probe_t;

typedef struct ngx_http_idempotency_prober_s  ngx_http_idempotency_prober_t;


/* One "idempotency_whoami". */
typedef struct {
    ngx_http_idempotency_target_t    target;
    /* the JSON member or the header that holds the user's id */
    ngx_str_t                        name;
    /* NULL if the id is in a header */
    struct idem_pointer             *pointer;
    ngx_msec_t                       cache_time;

    /* each worker has its own copy of the fields below */
    /* the whoami route has returned a user id at least once */
    ngx_uint_t                       works;
    time_t                           failure_logged;
    time_t                           nobody_logged;

    /* the result of asking the whoami route without a login */
    time_t                           guest_asked;
    ngx_uint_t                       guest_known;
    ngx_uint_t                       guest_status;
    /* the id that the route gives to guests; empty if it has given none */
    ngx_str_t                        guest;
} ngx_http_idempotency_whoami_t;


/* A row of counters, either for a whole store or for one server name on it. */
typedef struct {
    ngx_str_t                        store;
    /* the server's name; empty in the row for the whole store */
    ngx_str_t                        zone;
    /* NULL if the row did not fit into shared memory */
    ngx_http_idempotency_table_t    *table;
    ngx_uint_t                       index;
    ngx_http_idempotency_shared_t   *shared;  /* only in a store's row */
} ngx_http_idempotency_row_t;


/*
 * One "idempotency_store".  env.store is opened by each worker when it is
 * first needed.
 */
typedef struct {
    ngx_str_t                        name;

    /* the URI and the words after it, which may hold a password */
    ngx_str_t                       *words;
    ngx_uint_t                       nwords;

    /*
     * the parsed URI, with nginx's defaults filled in and relative paths
     * resolved against nginx's prefix
     */
    struct store_uri                 parsed;
    const struct store_kind         *kind;
    ngx_msec_t                       timeout;

    /* either path or uri holds parsed.address, and the other is empty */
    ngx_str_t                        path;
    ngx_str_t                        uri;     /* may hold a password */

    /* the store's memory region, if its kind needs one; the cycle owns it */
    ngx_fd_t                         fd;
    u_char                          *region;

    /* what the master has read from "key_file", or NULL */
    struct idem_keyring             *keyring;

    /*
     * true if a backend can mark this store's keys as done in its own
     * transaction, and the configuration uses $idempotency_claim
     */
    ngx_uint_t                       shares_claims;

    ngx_http_idempotency_row_t      *row;
    ngx_http_idempotency_warnings_t *warnings;

    /* each worker has its own copy of the fields below */
    struct idem_guard_env            env;
    struct idem_guard_meter          meter;
    /* the keys that the status page has found in the store */
    ngx_http_idempotency_keys_t     *keys;
    /* a connection has closed since status/keys.c last probed the store */
    ngx_uint_t                       disconnected;
    /* triggers the next check of how full the store is */
    ngx_event_t                      capacity;
    /*
     * how many more bytes may be written before the capacity is checked ahead
     * of its timer
     */
    int64_t                          unchecked;
    /* the size in bytes that the store needs, while it is too small */
    uint64_t                         needed;
    /*
     * the last check found that a restart of the store's server would lose the
     * keys
     */
    ngx_uint_t                       was_unsafe;
    /* the removal of expired records has begun, and is not finished */
    ngx_uint_t                       expiring;
    /* the status of the last attempt to open the store */
    int                              failure;
    ngx_msec_t                       failed;
    int                              trouble;  /* the last error logged */
    time_t                           trouble_logged;
    /* the store's name in the access log */
    ngx_str_t                        logged;
} ngx_http_idempotency_store_t;


typedef struct ngx_http_idempotency_part_s  ngx_http_idempotency_part_t;

/* Either an expression for a key or a scope, or a list of a key's parts. */
typedef struct {
    ngx_http_complex_value_t        *value;
    ngx_array_t                      headers;  /* ngx_str_t: "x_y" for each
                                                  $http_x_y in value */
    /*
     * "value" is a single $http_ variable, so it is known before the body
     * arrives
     */
    ngx_uint_t                       early;
    /* if "early" is set, the index of the $http_ variable in "value" */
    ngx_int_t                        index;
    /* all variables in "value" are $http_ variables */
    ngx_uint_t                       fields;

    /*
     * A key that consists of parts uses the fields below instead of those
     * above.  If the key has alternatives, "parts" holds the parts of all of
     * them.
     */
    ngx_http_idempotency_part_t     *parts;
    ngx_uint_t                       nparts;
    /* some part is a member of a JSON body */
    ngx_uint_t                       json;

    ngx_str_t                        text;     /* as written, for messages */

    /* flags of a scope, as given in its directive */
    ngx_uint_t                       required;
    ngx_uint_t                       verified;
    ngx_uint_t                       unverified;
} ngx_http_idempotency_key_t;


/* An expression, a member of a JSON body, or else a field of a form. */
struct ngx_http_idempotency_part_s {
    ngx_http_idempotency_key_t      *expression;
    struct idem_pointer             *pointer;
    ngx_str_t                        name;     /* of the member or the field */
    /*
     * set in the first part of each of a key's alternatives: how many parts
     * that alternative has
     */
    ngx_uint_t                       count;
};


typedef struct {
    ngx_array_t                      stores;   /* ngx_http_idempotency_store_t * */
    ngx_array_t                      rows;     /* ngx_http_idempotency_row_t * */
    ngx_http_idempotency_table_t    *table;    /* NULL: there is no store */
    ngx_http_idempotency_route_t    *routes;
    ngx_http_idempotency_prober_t   *probers;
    ngx_flag_t                       guards_any_upstream;  /* see reuse.c */
    /* the Content-Security-Policy of the status page */
    ngx_str_t                        status_policy;
    /* the index of $idempotency_passage: see request/passage.c */
    ngx_int_t                        passage;
    ngx_int_t                        slice_range;  /* or NGX_ERROR */
    ngx_array_t                      policies;
                                         /* ngx_http_idempotency_policy_t * */
    ngx_array_t                      verifiers;
                                       /* ngx_http_idempotency_verifier_t * */
    ngx_array_t                      key_files;
                                       /* ngx_http_idempotency_key_file_t * */
    ngx_array_t                      token_vars;
                                        /* ngx_http_idempotency_token_var_t */

    ngx_array_t                      verified;
                                   /* ngx_http_idempotency_verified_store_t */

    ngx_array_t                     *intercepting;  /* see setup/resends.c */

    ngx_module_t                    *auth_request;  /* or NULL */
    u_char                          *log_secret;    /* IDEM_SHA256_LEN bytes */

    /* a list with one detector of mistakes for each guarded location */
    ngx_http_idempotency_watch_t    *watches;
    ngx_http_idempotency_registry_t *registry;
    ngx_int_t                        host;     /* indices of variables */
    ngx_int_t                        server_name;

    /* the values of directives that were not given */
    ngx_http_idempotency_loc_conf_t *defaults;
    ngx_http_idempotency_key_t      *key;
    ngx_http_idempotency_key_t      *scope;
    /* the default scope of a location that verifies tokens */
    ngx_http_idempotency_key_t      *caller;
    /* the default scope of a location with "idempotency_whoami", or NULL */
    ngx_http_idempotency_key_t      *user;
    ngx_int_t                        user_index;  /* of $idempotency_user */
    ngx_http_complex_value_t        *fingerprint;
} ngx_http_idempotency_main_conf_t;


typedef struct {
    ngx_str_t                        name;
    ngx_str_t                        prefix;    /* of the URI; may be empty */
    /* this method is exempt from the setting that requires a key */
    ngx_uint_t                       optional;
    /* this method's records can have a second id (see request/lenient.c) */
    ngx_uint_t                       lenient;
} ngx_http_idempotency_method_t;


typedef struct {
    /* NULL if the time comes from the key, a UUID of version 7 */
    ngx_http_complex_value_t        *date;
    ngx_msec_t                       skew;      /* may be unset */
    ngx_uint_t                       required;
} ngx_http_idempotency_first_sent_t;


/*
 * One of nginx's "set" directives, or a named capture in an "if".  For a
 * capture, the field "code" points to the instruction of the "if".
 */
typedef struct {
    ngx_uint_t                       index;     /* of the assigned variable */
    /* the assigned expression, or NULL if this module cannot evaluate it */
    ngx_http_complex_value_t        *value;
    /* the indices of the variables that the value and the condition read */
    ngx_array_t                      inputs;
    ngx_uint_t                       reads_itself;
    /* the "set" follows an "if" that may leave the block */
    ngx_uint_t                       is_else;
    /* the "set" follows a "break", or a "rewrite" with "break" or "last" */
    ngx_uint_t                       follows_break;
    /*
     * the "set" follows an "if" that contains a "break", or a "rewrite" with
     * "break" or "last"
     */
    ngx_uint_t                       follows_if_break;
    ngx_array_t                     *harmless;  /* NULL, or of
                                           ngx_http_idempotency_harmless_t */

    /*
     * Pointers into nginx's compiled script.  "code" is the instruction of the
     * "set".  "condition" and "branch" are the first and the last instruction
     * of the test of an enclosing "if".
     */
    u_char                          *code;
    u_char                          *condition;
    u_char                          *branch;
} ngx_http_idempotency_assignment_t;


struct ngx_http_idempotency_loc_conf_s {
    ngx_http_idempotency_loc_conf_t *parent;
    ngx_flag_t                       enable;
    /* this location or an enclosing one has a directive of this module */
    ngx_flag_t                       own;
    ngx_flag_t                       has_if;
    ngx_str_t                        store_name;
    u_char                          *file;     /* where "idempotency" stands */
    ngx_uint_t                       line;
    ngx_http_idempotency_store_t    *store;    /* NULL: "off" */
    ngx_uint_t                       observe;
    /* counts this location's requests */
    ngx_http_idempotency_row_t      *row;
    ngx_uint_t                       status;   /* "idempotency_status" */
    /* the admin API's settings; enabling that API also sets "status" */
    ngx_http_idempotency_admin_t    *admin;
    ngx_http_idempotency_policy_t   *policy;   /* "idempotency_policy" */

    struct idem_settings             settings;

    ngx_http_idempotency_key_t      *key;
    ngx_http_idempotency_key_t      *former_key;      /* or NULL */
    ngx_uint_t                       key_format;
    ngx_uint_t                       key_min;
    ngx_uint_t                       key_max;

    ngx_array_t                     *methods;
                                          /* ngx_http_idempotency_method_t */
    ngx_array_t                     *jsonrpc;  /* struct idem_bytes, or NULL */

    ngx_http_idempotency_key_t      *scope;
    ngx_uint_t                       scope_required;
    ngx_http_idempotency_key_t      *fallback_scope;  /* or NULL */
    ngx_http_idempotency_key_t      *former_scope;    /* or NULL */
    ngx_uint_t                       scope_origin;    /* see scope/scope.h */
    ngx_uint_t                       former_origin;
    /* the location that has set the scope, or NULL */
    ngx_http_idempotency_loc_conf_t *scope_owner;
    ngx_http_idempotency_verifier_t *verifier; /* NULL: no tokens */
    /* this location itself says "idempotency_token off" */
    ngx_flag_t                       token_off;
    /* the scope uses a token's variable, but no token is verified here */
    ngx_flag_t                       lacks_token;
    ngx_http_idempotency_whoami_t   *whoami;   /* or NULL */
    /* fallback_scope is inherited through a block without whoami */
    ngx_uint_t                       fallback_is_outer;

    /* only in a "server" block: one of its routes needs the visitor cookie */
    ngx_uint_t                       has_form_routes;

    ngx_http_idempotency_watch_t    *watch;
    struct idem_warning_set         *silenced;

    ngx_http_complex_value_t        *fingerprint;
    ngx_http_complex_value_t        *label;    /* NULL: none */
    /*
     * the X-Request-Id that the location sends to the backend, or NULL if it
     * passes on the client's
     */
    ngx_http_complex_value_t        *sent_request_id;
    ngx_http_complex_value_t        *sent_traceparent;  /* likewise */
    struct idem_body_rules          *body_rules;  /* the rules as configured */
    struct idem_body_rules           body;
    /* a copy of "body" that ignores "only=" */
    struct idem_body_rules           whole_body;
    /*
     * the body rules were not written for double submits: they come from an
     * enclosing block, or apply to all routes
     */
    ngx_uint_t                       has_general_body;
    /* "idem_serve_max_body", which is not inherited; or 0 */
    off_t                            max_body;
    /* a compressed body is unpacked for the fingerprint */
    ngx_uint_t                       unpacks;
    /* a form is parsed into its fields for the fingerprint */
    ngx_uint_t                       reads_fields;
    /* the fingerprint includes MCP's /params/requestState */
    ngx_uint_t                       compares_rounds;

    ngx_http_idempotency_first_sent_t  *first_sent;  /* or NULL */

    ngx_array_t                     *retryable;   /* uint16_t; NULL: not set */
    ngx_array_t                     *unknown;
    ngx_array_t                     *correctable;
    ngx_str_t                        login_pages;
    ngx_http_complex_value_t        *outcome;     /* NULL: none */
    ngx_array_t                      outcome_rules;
                                               /* struct idem_content_rule */
    ngx_uint_t                       in_doubt;
    ngx_http_idempotency_target_t    ask;      /* the target of "ask=" */
    ngx_http_idempotency_probe_t    *probe;    /* or NULL */
    /* NULL if requests are never held for a probe */
    ngx_http_idempotency_prober_t   *prober;

    ngx_array_t                     *hide_headers;      /* ngx_str_t */
    ngx_str_t                        trace_header;      /* empty: none */
    ngx_str_t                        docs_url;

    struct idem_http_rules           rules;    /* made from the above */

    /* only while merging: a copy of the settings without the defaults */
    ngx_http_idempotency_loc_conf_t *given;

    /* "idempotency_anonymous" is written for this block or an outer one */
    ngx_uint_t                       chose_anonymous;

    const struct contract           *contract; /* NULL: none */
    /* this block's settings as they would be without the contract */
    ngx_http_idempotency_loc_conf_t *plain;
    ngx_http_complex_value_t        *key_space;  /* NULL: no namespace */
    ngx_uint_t                       key_space_body;
    ngx_http_idempotency_header_t   *response_headers;

    /*
     * the configured error responses, by problem code, with "default" last; an
     * element is NULL if it is not set
     */
    ngx_http_idempotency_answer_t   *answers[IDEM_PROBLEM_COUNT + 1];

    /*
     * settings of other modules, which setup/foreign.c copies even for
     * unguarded locations
     */
    ngx_http_complex_value_t        *proxy_method;
    ngx_uint_t                       dav_methods;
    ngx_http_core_loc_conf_t        *core;
    ngx_array_t                      assignments;  /* of this very block */
    /*
     * the indices of the variables that "auth_request_set" fills, except those
     * that only copy the client's request; NULL if the location has no
     * "auth_request"
     */
    ngx_array_t                     *auth_vars;
    /* every request must pass "auth_basic" */
    ngx_uint_t                       password;
    uintptr_t                        access[NGX_HTTP_IDEMPOTENCY_ACCESS];
};


/*
 * Anonymous requests are not refused if "idempotency_namespace" has the option
 * "body".  The key's id is then derived from the request body, so it is as hard
 * to guess as that body.
 */

#define ngx_http_idempotency_refuses_anonymous(conf)                          \
    ((conf)->settings.refuses_anonymous && !(conf)->key_space_body)

#define ngx_http_idempotency_needs_caller(conf)                               \
    ((conf)->scope_required || (conf)->whoami                                 \
     || ngx_http_idempotency_refuses_anonymous(conf))


/*
 * Tells whether the fallback scope takes whoami's 403.  One from an outer block
 * is there for other locations' tokens, and may not tell these callers apart.
 */

#define ngx_http_idempotency_whoami_falls_back(conf)                          \
    ((conf)->whoami && (conf)->fallback_scope && !(conf)->fallback_is_outer)


extern ngx_module_t  ngx_http_idempotency_module;


#endif /* _NGX_HTTP_IDEMPOTENCY_CONF_H_INCLUDED_ */
