
/*
 * Passes the words of "idempotency_store" to the library's parser, and reports
 * its faults in nginx's style.  No message quotes a password.
 */


#include "stores.h"


#define NGX_HTTP_IDEMPOTENCY_STORE_TIMEOUT  1000


static ngx_int_t ngx_http_idempotency_parse_words(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_resolve_paths(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_log_fault(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct uri_fault *fault);
static void ngx_http_idempotency_refuse_scheme(ngx_conf_t *cf, ngx_str_t *uri);
static void ngx_http_idempotency_refuse_option(ngx_conf_t *cf,
    const struct store_kind *kind, ngx_str_t *option);
static void ngx_http_idempotency_refuse_key_file(ngx_conf_t *cf);
static void ngx_http_idempotency_free_uri(void *data);


/* Fills in what the directive's URI and further words say, and the defaults. */

ngx_int_t
ngx_http_idempotency_store_parse(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    ngx_str_t           *address;
    struct store_uri    *parsed;
    ngx_pool_cleanup_t  *cln;

    parsed = &store->parsed;

    cln = ngx_pool_cleanup_add(cf->pool, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_free_uri;
    cln->data = parsed;

    if (ngx_http_idempotency_parse_words(cf, store) != NGX_OK
        || ngx_http_idempotency_resolve_paths(cf, store) != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (parsed->repeated) {
        ngx_http_idempotency_warn_of_directive(cf, 0,
                                               IDEM_WARN_OPTION_REPEATED, "%s",
                                               parsed->repeated->name);
    }

    parsed->size = ngx_align(idem_uri_size(parsed), ngx_pagesize);

    store->kind = parsed->kind;
    store->timeout = parsed->timeout_ms ? parsed->timeout_ms
                                        : NGX_HTTP_IDEMPOTENCY_STORE_TIMEOUT;

    address = store->kind->on_server ? &store->uri : &store->path;
    address->data = (u_char *) parsed->address;
    address->len = ngx_strlen(parsed->address);

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_parse_words(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    int                       status;
    char                     *text;
    ngx_str_t                *value;
    ngx_uint_t                i;
    const char               *mistake;
    struct uri_fault          fault;
    const struct store_kind  *kind;

    value = cf->args->elts;
    text = (char *) value[2].data;

    status = idem_uri_parse(text, &store->parsed, &fault);

    if (status == IDEM_OK) {
        kind = store->parsed.kind;
        text = store->parsed.address;

    } else {
        kind = fault.kind;
    }

    /*
     * Check the address now, before nginx parses further.  If a password
     * contains ";", nginx would print the rest of the password as an unknown
     * directive.
     */

    mistake = (kind && kind->on_server)
              ? idem_address_mistake(kind->options, text) : NULL;

    if (mistake) {
        return ngx_http_idempotency_store_checked(cf, store, IDEM_E_INVALID,
                                                  mistake);
    }

    for (i = 3; status == IDEM_OK && i < cf->args->nelts; i++) {
        status = idem_uri_add_word(&store->parsed, (char *) value[i].data,
                                   &fault);
    }

    if (status != IDEM_OK) {
        ngx_http_idempotency_log_fault(cf, store, &fault);
        return NGX_ERROR;
    }

    return NGX_OK;
}


/*
 * Resolves relative paths against nginx's prefix directory, as other directives
 * do.
 */

static ngx_int_t
ngx_http_idempotency_resolve_paths(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    ngx_uint_t         relative;
    struct store_uri  *parsed;

    parsed = &store->parsed;
    relative = parsed->key_file && parsed->key_file[0] != '/';

    if (idem_uri_resolve(parsed, ngx_http_idempotency_bytes(&cf->cycle->prefix))
        != IDEM_OK)
    {
        return ngx_http_idempotency_store_checked(cf, store, IDEM_E_NOMEM, "");
    }

    /*
     * if no such file exists, the value may be the encryption key itself;
     * refuse it before a later error message quotes it
     */

    if (relative && ngx_process != NGX_PROCESS_SIGNALLER
        && access(parsed->key_file, F_OK) == -1)
    {
        ngx_http_idempotency_refuse_key_file(cf);
        return NGX_ERROR;
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_log_fault(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct uri_fault *fault)
{
    ngx_str_t   text;
    ngx_uint_t  empty;

    text.data = (u_char *) fault->text;
    text.len = ngx_strlen(fault->text);

    empty = fault->option && text.len == ngx_strlen(fault->option->name) + 1;

    switch (fault->type) {

    case URI_FAULT_NONE:
    case URI_FAULT_NO_MEMORY:
    case URI_FAULT_NESTED:
        (void) ngx_http_idempotency_store_checked(cf, store, IDEM_E_NOMEM,
                                                  fault->text);
        return;

    case URI_FAULT_SCHEME:
        ngx_http_idempotency_refuse_scheme(cf, &text);
        return;

    case URI_FAULT_ADDRESS:
        (void) ngx_http_idempotency_invalid(cf, &text, "it must be %s",
                                            fault->kind->uri_usage);
        return;

    case URI_FAULT_DUPLICATE:
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "duplicate option \"%V\" in \"idempotency_store\" "
                           "directive", &text);
        return;

    case URI_FAULT_KEY_FILE:
        ngx_http_idempotency_refuse_key_file(cf);
        return;

    case URI_FAULT_TIMEOUT:
        if (empty && !fault->kind->on_server) {
            break;
        }

        (void) ngx_http_idempotency_invalid(cf, &text,
                   "\"timeout\" must be a time from 1ms to 60s");
        return;

    case URI_FAULT_SIZE:
    case URI_FAULT_SIZE_RANGE:
        if (empty) {
            break;
        }

        (void) ngx_http_idempotency_invalid(cf, &text,
                   "\"size\" must be a size from %s to %s",
                   fault->kind->min_size_text, fault->kind->max_size_text);
        return;

    case URI_FAULT_OPTION:
        break;
    }

    ngx_http_idempotency_refuse_option(cf, fault->kind, &text);
}


/* Refuses the scheme, and lists the usual ones. */

static void
ngx_http_idempotency_refuse_scheme(ngx_conf_t *cf, ngx_str_t *uri)
{
    u_char                   *p, known[512];
    ngx_uint_t                i, last;
    const struct store_kind  *kind;

    p = ngx_strlchr(uri->data, uri->data + uri->len, ':');
    if (p) {
        uri->len = p + 1 - uri->data;
    }

    p = known;

    for (kind = idem_kinds; kind->name; kind++) {

        for (i = 0; i < kind->usual_schemes; i++) {
            last = (kind[1].name == NULL && i + 1 == kind->usual_schemes);

            p = ngx_slprintf(p, known + sizeof(known), "%s\"%s\"",
                             p == known ? "" : last ? " or " : ", ",
                             kind->schemes[i]);
        }
    }

    (void) ngx_http_idempotency_invalid(cf, uri, "it must begin with %*s",
                                        p - known, known);
}


/* Refuses an invalid option of a local store, and lists the valid options. */

static void
ngx_http_idempotency_refuse_option(ngx_conf_t *cf,
    const struct store_kind *kind, ngx_str_t *option)
{
    u_char                   *p, known[512];
    const struct uri_option  *o;

    p = known;

    for (o = kind->options; o->name; o++) {
        p = ngx_slprintf(p, known + sizeof(known), "%s, ", o->usage);
    }

    for (o = idem_common_options; o->name; o++) {
        p = ngx_slprintf(p, known + sizeof(known), "%s%s", o->usage,
                         o[1].name == NULL ? "" : o[2].name ? ", " : " and ");
    }

    (void) ngx_http_idempotency_invalid(cf, option, "options are %*s",
                                        p - known, known);
}


/* Refuses "key_file" without quoting its value, which may be the key itself. */

static void
ngx_http_idempotency_refuse_key_file(ngx_conf_t *cf)
{
    static ngx_str_t  name = ngx_string("key_file=...");

    (void) ngx_http_idempotency_invalid(cf, &name,
               "\"key_file\" must be an absolute path, or name a file below "
               "nginx's prefix");
}


static void
ngx_http_idempotency_free_uri(void *data)
{
    idem_uri_free(data);
}
