
/*
 * The setters of directives that take words, times, sizes and names.
 */

#include "setup.h"
#include "../../src/base/bytes.h"
#include "../../src/http/redirect.h"


static char *ngx_http_idempotency_check_repeatable(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *lcf);
static ngx_uint_t ngx_http_idempotency_is_taken(ngx_str_t *name);


/* cmd->post is the name of a row of settings.def. */

char *
ngx_http_idempotency_set_setting(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    char                        why[256];
    ngx_str_t                  *value;
    const struct idem_setting  *row;

    row = idem_setting_find(IDEM_HOST_MODULE, idem_bytes_of(cmd->post));

    if (idem_setting_is_given(row, &lcf->settings)
        && row->offset != offsetof(struct idem_settings, has_no_effect))
    {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (idem_setting_read(row, ngx_http_idempotency_bytes(&value[1]),
                          &lcf->settings))
    {
        if (row->offset == offsetof(struct idem_settings, is_repeatable)) {
            return ngx_http_idempotency_check_repeatable(cf, lcf);
        }

        return NGX_CONF_OK;
    }

    idem_setting_explain(row, IDEM_HOST_MODULE, why, sizeof(why));

    return ngx_http_idempotency_invalid(cf, &value[1], "it %s", why);
}


char *
ngx_http_idempotency_set_stream(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    char       *rv;
    ngx_int_t   ms;
    ngx_str_t  *value, time;

    rv = ngx_http_idempotency_set_setting(cf, cmd, conf);

    if (rv != NGX_CONF_OK || cf->args->nelts == 2) {
        return rv;
    }

    value = cf->args->elts;

    ms = ngx_http_idempotency_after(&value[2], "linger=", &time)
         ? ngx_http_idempotency_parse_time(&time) : NGX_ERROR;

    if (ms == NGX_ERROR || ms > 24 * 3600 * 1000) {
        return ngx_http_idempotency_invalid(cf, &value[2],
                   "it must be \"linger=TIME\", with a time from 0 to 1d");
    }

    lcf->settings.linger_ms = ms;

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_idempotency(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->enable != NGX_CONF_UNSET) {
        return "is duplicate";
    }

    value = cf->args->elts;

    lcf->enable = (ngx_strcmp(value[1].data, "off") != 0);
    lcf->store_name = value[1];
    lcf->file = cf->conf_file->file.name.data;
    lcf->line = cf->conf_file->line;

    if (cf->args->nelts == 2) {
        return NGX_CONF_OK;
    }

    if (!lcf->enable || ngx_strcmp(value[2].data, "observe") != 0) {
        return ngx_http_idempotency_invalid(cf, &value[2],
                   "it must be \"observe\", which is allowed only after the "
                   "name of a store");
    }

    lcf->observe = 1;

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_methods(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t                      *value, name, rest;
    ngx_uint_t                      i, optional, lenient;
    ngx_http_idempotency_method_t  *method;

    if (lcf->methods != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    lcf->methods = ngx_array_create(cf->pool, 4, sizeof(*method));
    if (lcf->methods == NULL) {
        return NGX_CONF_ERROR;
    }

    value = cf->args->elts;
    optional = 0;
    lenient = 0;

    for (i = 1; i < cf->args->nelts; i++) {

        if ((ngx_strcmp(value[i].data, "optional") == 0
             || ngx_strcmp(value[i].data, "lenient") == 0)
            && i + 1 < cf->args->nelts)
        {
            optional = 1;
            lenient = (ngx_strcmp(value[i].data, "lenient") == 0);
            continue;
        }

        /*
         * nginx accepts only these characters in a method, so a name such as
         * "*" would guard nothing
         */

        name.data = value[i].data;
        name.len = strspn((char *) name.data, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_-");

        rest.data = name.data + name.len;
        rest.len = value[i].len - name.len;

        /*
         * refuse some methods: safe ones need no key, and responses to HEAD and
         * CONNECT have no body to record
         */

        if (name.len == 0 || (rest.len && ngx_strncmp(rest.data, "=/", 2) != 0)
            || ngx_http_idempotency_key_is(name, "HEAD")
            || ngx_http_idempotency_key_is(name, "OPTIONS")
            || ngx_http_idempotency_key_is(name, "TRACE")
            || ngx_http_idempotency_key_is(name, "CONNECT"))
        {
            return ngx_http_idempotency_invalid(cf, &value[i],
                       "it must be a method in upper case, and not HEAD, "
                       "OPTIONS, TRACE or CONNECT; \"=/prefix\" may follow");
        }

        method = ngx_array_push(lcf->methods);
        if (method == NULL) {
            return NGX_CONF_ERROR;
        }

        *method = (ngx_http_idempotency_method_t) { name, rest, optional,
                                                    lenient };

        (void) ngx_http_idempotency_after(&rest, "=", &method->prefix);
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_in_doubt(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->in_doubt != NGX_CONF_UNSET_UINT) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (ngx_strcmp(value[1].data, "reject") == 0) {
        lcf->in_doubt = IDEM_HTTP_DOUBT_REJECT;
        return ngx_http_idempotency_check_repeatable(cf, lcf);
    }

    if (ngx_strcmp(value[1].data, "retry") == 0) {
        lcf->in_doubt = IDEM_HTTP_DOUBT_RETRY;
        return NGX_CONF_OK;
    }

    if (ngx_strncmp(value[1].data, "ask=", 4) == 0) {
        lcf->in_doubt = IDEM_HTTP_DOUBT_ASK;

        if (ngx_http_idempotency_check_repeatable(cf, lcf) != NGX_CONF_OK) {
            return NGX_CONF_ERROR;
        }

        return ngx_http_idempotency_read_target(cf, &value[1], 4, &lcf->ask);
    }

    return ngx_http_idempotency_invalid(cf, &value[1],
               "it must be \"reject\", \"retry\" or \"ask=URI\"");
}


static char *
ngx_http_idempotency_check_repeatable(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *lcf)
{
    if (lcf->settings.is_repeatable != 1) {
        return NGX_CONF_OK;
    }

    if (cf->cmd_type != NGX_HTTP_LOC_CONF) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "\"idempotency_repeatable\" would let every handler "
                           "run twice: put it into each location whose work "
                           "is safe to repeat");
        return NGX_CONF_ERROR;
    }

    if (lcf->in_doubt == IDEM_HTTP_DOUBT_REJECT
        || lcf->in_doubt == IDEM_HTTP_DOUBT_ASK)
    {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "\"idempotency_repeatable\" runs a key in doubt "
                           "again, so it cannot be combined with \"ask\" or "
                           "\"reject\" in \"idempotency_in_doubt\": remove one "
                           "of the two settings");
        return NGX_CONF_ERROR;
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_probe(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t                     *value, host;
    ngx_http_idempotency_probe_t  *probe;

    static char  letters[] = "abcdefghijklmnopqrstuvwxyz0123456789"
                             "ABCDEFGHIJKLMNOPQRSTUVWXYZ.-_:[]";

    if (lcf->probe != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;
    lcf->probe = NULL;

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "off") == 0) {
        return NGX_CONF_OK;
    }

    probe = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_probe_t));

    if (probe == NULL
        || ngx_http_idempotency_read_target(cf, &value[1], 0, &probe->target)
           != NGX_CONF_OK)
    {
        return NGX_CONF_ERROR;
    }

    ngx_str_set(&host, "");

    if (cf->args->nelts == 3
        && (!ngx_http_idempotency_after(&value[2], "host=", &host)
            || host.len == 0
            || strspn((char *) host.data, letters) != host.len))
    {
        return ngx_http_idempotency_invalid(cf, &value[2],
                   "it must be a fixed name, as in \"host=api.example.com\"");
    }

    /*
     * without X-Forwarded-Proto, an API that demands HTTPS would redirect the
     * probe
     */

    if (ngx_http_idempotency_format(cf->pool, &probe->request,
                                    128 + value[1].len + host.len,
                                    "GET %V HTTP/1.0" CRLF "%s%V%s"
                                    "User-Agent: idem-probe" CRLF
                                    "X-Forwarded-Proto: https" CRLF CRLF,
                                    &value[1], host.len ? "Host: " : "", &host,
                                    host.len ? CRLF : "")
        != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    lcf->probe = probe;

    return NGX_CONF_OK;
}


/*
 * Parses the URI of a location in this server.  The URI must not have
 * variables, but that location's "proxy_pass" may.
 */

char *
ngx_http_idempotency_read_target(ngx_conf_t *cf, ngx_str_t *value,
    size_t prefix, ngx_http_idempotency_target_t *target)
{
    u_char     *p;
    ngx_str_t   uri;

    uri.data = value->data + prefix;
    uri.len = value->len - prefix;

    if (uri.len == 0 || uri.data[0] != '/') {
        return ngx_http_idempotency_invalid(cf, value,
                   "URI must begin with \"/\" and lead to a location of this "
                   "server");
    }

    for (p = uri.data; p < uri.data + uri.len; p++) {

        if (*p <= ' ' || *p == 0x7f || *p == '#' || *p == '$') {
            return ngx_http_idempotency_invalid(cf, value,
                       "URI must have no variables, blanks or fragment; the "
                       "\"proxy_pass\" of its location may have variables");
        }
    }

    target->uri = uri;
    target->path = uri;
    ngx_str_null(&target->args);

    p = ngx_strlchr(uri.data, uri.data + uri.len, '?');

    if (p) {
        target->path.len = p - uri.data;
        target->args.data = p + 1;
        target->args.len = uri.data + uri.len - (p + 1);
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_hide(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t   *value, *name;
    ngx_uint_t   i;

    /* may be given more than once, as "proxy_hide_header" may */

    if (lcf->hide_headers == NGX_CONF_UNSET_PTR) {
        lcf->hide_headers = ngx_array_create(cf->pool, 4, sizeof(ngx_str_t));
        if (lcf->hide_headers == NULL) {
            return NGX_CONF_ERROR;
        }
    }

    value = cf->args->elts;

    for (i = 1; i < cf->args->nelts; i++) {

        if (!ngx_http_idempotency_is_token(&value[i])) {
            return ngx_http_idempotency_invalid(cf, &value[i],
                       "it must be the name of a header field");
        }

        name = ngx_array_push(lcf->hide_headers);
        if (name == NULL) {
            return NGX_CONF_ERROR;
        }

        *name = value[i];
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_silence(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t   *value;
    ngx_uint_t   i;

    if (lcf->silenced != NGX_CONF_UNSET_PTR) {
        return "is duplicate; give all codes in one directive, separated by "
               "spaces";
    }

    lcf->silenced = ngx_pcalloc(cf->pool, sizeof(struct idem_warning_set));
    if (lcf->silenced == NULL) {
        return NGX_CONF_ERROR;
    }

    value = cf->args->elts;

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "none") == 0) {
        return NGX_CONF_OK;
    }

    for (i = 1; i < cf->args->nelts; i++) {
        if (!idem_warning_set_add(lcf->silenced, IDEM_HOST_MODULE,
                                  ngx_http_idempotency_bytes(&value[i])))
        {
            return ngx_http_idempotency_unknown_code(cf, &value[i]);
        }
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_trace(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->trace_header.data != NULL) {
        return "is duplicate";
    }

    value = cf->args->elts;

    if (ngx_strcmp(value[1].data, "off") == 0) {
        lcf->trace_header.data = value[1].data;
        lcf->trace_header.len = 0;
        return NGX_CONF_OK;
    }

    if (!ngx_http_idempotency_is_token(&value[1])
        || value[1].len > 255
        || ngx_http_idempotency_is_taken(&value[1]))
    {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be the name of a header field that has no other "
                   "use, such as \"Idempotent-Trace\", or \"off\"");
    }

    lcf->trace_header = value[1];

    return NGX_CONF_OK;
}


/*
 * Is s a token (RFC 9110, section 5.6.2)?  "$" is refused too, because a
 * variable would not be expanded.
 */

ngx_uint_t
ngx_http_idempotency_is_token(ngx_str_t *s)
{
    u_char   ch;
    size_t   i;

    for (i = 0; i < s->len; i++) {
        ch = s->data[i];

        if (ch <= 0x20 || ch >= 0x7f
            || ngx_strchr("\"$(),/:;<=>?@[\\]{}", ch) != NULL)
        {
            return 0;
        }
    }

    return s->len > 0;
}


/* Does this field name already have a meaning in responses? */

static ngx_uint_t
ngx_http_idempotency_is_taken(ngx_str_t *name)
{
    static ngx_str_t  names[] = {
        ngx_string("accept-ranges"),
        ngx_string("cache-control"),
        ngx_string("content-encoding"),
        ngx_string("content-range"),
        ngx_string("content-type"),
        ngx_string("etag"),
        ngx_string("expires"),
        ngx_string("last-modified"),
        ngx_string("link"),
        ngx_string("location"),
        ngx_string("refresh"),
        ngx_string("set-cookie"),
        ngx_string("www-authenticate")
    };

    static ngx_array_t  taken = ngx_http_idempotency_array(names);

    return idem_response_field_left_out(ngx_http_idempotency_bytes(name))
           || ngx_http_idempotency_is_among(name, &taken);
}


char *
ngx_http_idempotency_set_login_page(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t   *value, list;
    ngx_uint_t   i;

    if (lcf->login_pages.data) {
        return "is duplicate; give all pages in one directive";
    }

    value = cf->args->elts;

    ngx_str_set(&lcf->login_pages, "");

    if (cf->args->nelts == 2 && ngx_strcmp(value[1].data, "off") == 0) {
        return NGX_CONF_OK;
    }

    for (i = 1; i < cf->args->nelts; i++) {
        list = lcf->login_pages;

        if (ngx_http_idempotency_format(cf->pool, &lcf->login_pages,
                                        list.len + value[i].len + 1, "%V%V ",
                                        &list, &value[i])
            != NGX_OK)
        {
            return NGX_CONF_ERROR;
        }

        if (!idem_http_are_login_pages(
                                ngx_http_idempotency_bytes(&lcf->login_pages)))
        {
            return ngx_http_idempotency_invalid(cf, &value[i],
                       "it must be " IDEM_HTTP_LOGIN_PAGES_EXPECTED);
        }
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idempotency_set_docs_url(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    u_char      *p;
    ngx_str_t   *value;
    ngx_uint_t   valid;

    if (lcf->docs_url.data) {
        return "is duplicate";
    }

    value = cf->args->elts;

    valid = (value[1].len > 7
             && ngx_strncmp(value[1].data, "http://", 7) == 0)
            || (value[1].len > 8
                && ngx_strncmp(value[1].data, "https://", 8) == 0);

    /*
     * the URL goes between "<" and ">" in a Link field, so allow only the
     * characters of RFC 3986, section 2
     */

    for (p = value[1].data; valid && *p; p++) {
        valid = (*p > 0x20 && *p < 0x7f
                 && ngx_strchr("<>\"\\^`{|}", *p) == NULL);
    }

    if (!valid || value[1].len > 2048) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be an http:// or https:// URL of at most 2048 "
                   "characters");
    }

    lcf->docs_url = value[1];

    return NGX_CONF_OK;
}
