
/*
 * Helpers that parse a directive's arguments, such as expressions and JSON
 * Pointers, and report invalid ones.
 */

#include "base.h"
#include "../../src/base/units.h"
#include "../../src/stores/address.h"


static ngx_int_t ngx_http_idempotency_find_headers(ngx_conf_t *cf,
    ngx_http_idempotency_key_t *key, ngx_str_t *text);
static void ngx_http_idempotency_pointer_cleanup(void *data);


ngx_http_complex_value_t *
ngx_http_idempotency_compile(ngx_conf_t *cf, ngx_str_t *text)
{
    ngx_http_complex_value_t          *cv;
    ngx_http_compile_complex_value_t   ccv;

    cv = ngx_palloc(cf->pool, sizeof(ngx_http_complex_value_t));
    if (cv == NULL) {
        return NULL;
    }

    ngx_memzero(&ccv, sizeof(ngx_http_compile_complex_value_t));

    ccv.cf = cf;
    ccv.value = text;
    ccv.complex_value = cv;

    if (ngx_http_compile_complex_value(&ccv) != NGX_OK) {
        return NULL;
    }

    return cv;
}


ngx_http_idempotency_key_t *
ngx_http_idempotency_compile_key(ngx_conf_t *cf, ngx_str_t *text)
{
    ngx_str_t                    name;
    ngx_http_idempotency_key_t  *key;

    key = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_key_t));
    if (key == NULL) {
        return NULL;
    }

    /* find the headers first, because compiling may change the text */

    if (ngx_http_idempotency_find_headers(cf, key, text) != NGX_OK) {
        return NULL;
    }

    key->fields = (key->headers.nelts
                   == ngx_http_script_variables_count(text));

    if (key->early) {
        name.data = text->data + 1;
        name.len = text->len - 1;

        key->index = ngx_http_get_variable_index(cf, &name);
        if (key->index == NGX_ERROR) {
            return NULL;
        }
    }

    key->value = ngx_http_idempotency_compile(cf, text);

    return key->value ? key : NULL;
}


/*
 * Tells whether the expression reads the variable with this index.  nginx lists
 * all of an expression's variables in the array "flushes".
 */

ngx_uint_t
ngx_http_idempotency_uses(ngx_http_idempotency_key_t *expression,
    ngx_int_t index)
{
    ngx_uint_t  *p;

    for (p = expression->value->flushes; p && *p != (ngx_uint_t) -1; p++) {
        if (*p == (ngx_uint_t) index) {
            return 1;
        }
    }

    return 0;
}


/* Tells whether the expression is the whole key or one of the key's parts. */

ngx_uint_t
ngx_http_idempotency_is_of_key(ngx_http_idempotency_key_t *key,
    ngx_http_complex_value_t *expression)
{
    ngx_uint_t  i;

    for (i = 0; i < key->nparts; i++) {
        if (key->parts[i].expression
            && key->parts[i].expression->value == expression)
        {
            return 1;
        }
    }

    return key->value == expression;
}


/*
 * Sets *text to the old text, a space and the word, or to the word alone if
 * *text was empty.
 */

ngx_int_t
ngx_http_idempotency_append_word(ngx_conf_t *cf, ngx_str_t *text,
    ngx_str_t *word)
{
    ngx_str_t  before;

    before = *text;

    if (before.len == 0) {
        *text = *word;
        return NGX_OK;
    }

    return ngx_http_idempotency_format(cf->pool, text,
                                       before.len + 1 + word->len, "%V %V",
                                       &before, word);
}


/* Is there a variable of this name? */

ngx_uint_t
ngx_http_idempotency_is_defined(ngx_conf_t *cf, ngx_str_t *name)
{
    ngx_uint_t                  i;
    ngx_hash_key_t             *key;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
    key = cmcf->variables_keys->keys.elts;

    for (i = 0; i < cmcf->variables_keys->keys.nelts; i++) {
        if (ngx_http_idempotency_same_name(&key[i].key, name)) {
            return 1;
        }
    }

    return 0;
}


/*
 * Lists in key->headers the header fields that the text reads with "$http_..."
 * or "${http_...}".  The list is used to count how often a request has sent
 * each field.
 */

static ngx_int_t
ngx_http_idempotency_find_headers(ngx_conf_t *cf,
    ngx_http_idempotency_key_t *key, ngx_str_t *text)
{
    u_char     *p, *last, *begin;
    ngx_str_t  *name;

    if (ngx_array_init(&key->headers, cf->pool, 1, sizeof(ngx_str_t))
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    last = text->data + text->len;

    for (p = text->data; p < last; p++) {

        if (*p != '$') {
            continue;
        }

        begin = p + 1;

        if (begin < last && *begin == '{') {
            begin++;
        }

        if (last - begin <= 5
            || ngx_strncasecmp(begin, (u_char *) "http_", 5) != 0)
        {
            continue;
        }

        begin += 5;

        for (p = begin; p < last && ngx_http_idempotency_is_name(*p); p++) {
            /* void */
        }

        name = ngx_array_push(&key->headers);
        if (name == NULL) {
            return NGX_ERROR;
        }

        name->len = p - begin;
        name->data = ngx_pnalloc(cf->pool, name->len);
        if (name->data == NULL) {
            return NGX_ERROR;
        }

        ngx_strlow(name->data, begin, name->len);

        /* a key that is only one header is known before the body arrives */

        key->early = (begin == text->data + sizeof("$http_") - 1 && p == last);

        p--;
    }

    return NGX_OK;
}


ngx_uint_t
ngx_http_idempotency_is_name(u_char ch)
{
    return (ch >= 'a' && ch <= 'z') || (ch >= 'A' && ch <= 'Z')
           || (ch >= '0' && ch <= '9') || ch == '_';
}


struct idem_pointer *
ngx_http_idempotency_pointer(ngx_conf_t *cf, ngx_str_t *text)
{
    return ngx_http_idempotency_parse_pointer(cf, text, idem_pointer_parse);
}


struct idem_pointer *
ngx_http_idempotency_parse_pointer(ngx_conf_t *cf,
    ngx_str_t *text, int (*parse)(struct idem_bytes, struct idem_pointer **))
{
    int                   status;
    struct idem_bytes     bytes;
    struct idem_pointer  *pointer;
    ngx_pool_cleanup_t   *cln;

    cln = ngx_pool_cleanup_add(cf->pool, 0);
    if (cln == NULL) {
        return NULL;
    }

    bytes = ngx_http_idempotency_bytes(text);

    status = (text->len == 0) ? IDEM_E_INVALID
                              : parse(bytes, &pointer);

    if (status != IDEM_OK) {
        (void) ngx_http_idempotency_invalid(cf, text,
                   "it must be a JSON Pointer (RFC 6901) that begins with "
                   "\"/\", such as \"/order/id\"");
        return NULL;
    }

    cln->handler = ngx_http_idempotency_pointer_cleanup;
    cln->data = pointer;

    return pointer;
}


static void
ngx_http_idempotency_pointer_cleanup(void *data)
{
    idem_pointer_free(data);
}


/*
 * Removes any secret from an argument that may be a store's address, so that a
 * message can quote it.  The next call overwrites the result.
 */

ngx_str_t *
ngx_http_idempotency_public(ngx_str_t *value)
{
    static char       text[ADDRESS_MAX];
    static ngx_str_t  shown;

    shown.data = (u_char *) idem_address_public((char *) value->data,
                                                value->len, text);
    shown.len = ngx_strlen(text);

    return &shown;
}


/*
 * Logs that an argument of the current directive is invalid, and returns
 * NGX_CONF_ERROR.  The format "fmt" describes the valid values.
 */

char *
ngx_http_idempotency_invalid(ngx_conf_t *cf, ngx_str_t *value, const char *fmt,
    ...)
{
    u_char   *p, cure[NGX_MAX_CONF_ERRSTR];
    va_list   args;

    va_start(args, fmt);
    p = ngx_vslprintf(cure, cure + sizeof(cure), fmt, args);
    va_end(args);

    /*
     * value->data can be read as a C string: it points into one of the
     * directive's arguments, and each of those ends with a NUL
     */

    if (value->len && idem_address_has_secret((char *) value->data)) {
        value = ngx_http_idempotency_public(value);
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "invalid value \"%V\" in \"%V\" directive, %*s", value,
                       cf->args->elts, p - cure, cure);

    return NGX_CONF_ERROR;
}


/* Does the word begin with the prefix?  Then *rest is what follows. */

ngx_uint_t
ngx_http_idempotency_after(ngx_str_t *word, char *prefix, ngx_str_t *rest)
{
    size_t  len;

    len = ngx_strlen(prefix);

    if (word->len < len || ngx_strncmp(word->data, prefix, len) != 0) {
        return 0;
    }

    rest->data = word->data + len;
    rest->len = word->len - len;

    return 1;
}


/*
 * Returns the time in milliseconds, or NGX_ERROR.  This avoids
 * ngx_parse_time(), which cannot convert years to milliseconds.
 */

ngx_int_t
ngx_http_idempotency_parse_time(ngx_str_t *text)
{
    uint64_t  ms;

    return (idem_time_parse((char *) text->data, text->len, &ms)
            && ms <= NGX_MAX_INT_T_VALUE)
           ? (ngx_int_t) ms : NGX_ERROR;
}


/* Refuses a location in which another directive has replaced the handler. */

char *
ngx_http_idempotency_check_alone(ngx_conf_t *cf, char *directive,
    ngx_http_handler_pt handler)
{
    ngx_http_core_loc_conf_t  *clcf;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (clcf->handler == handler) {
        return NGX_CONF_OK;
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "\"%s\" must have a location of its own, but another "
                       "directive also handles the requests of location \"%V\"",
                       directive, &clcf->name);

    return NGX_CONF_ERROR;
}
