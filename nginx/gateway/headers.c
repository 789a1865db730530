
/*
 * Removes the request headers that a client could use to pose as the gateway or
 * as the load balancer in front of it.
 *
 * nginx's variables and CGI-style backends treat "X_User" and "X-User" as the
 * same header, so by default nginx drops every name with an underscore or a
 * dot.  With "ignore_invalid_headers off" and "idem_serve_headers", such a
 * header is dropped only if it could be mistaken for one that the gateway reads
 * or sets.
 */


#include "gateway.h"


/* Only this many bytes of a header's name are compared. */
#define NGX_HTTP_IDEM_SERVE_NAME_MAX    256

/*
 * Flags for the characters in a header name other than letters, digits and
 * dashes.
 */
#define NGX_HTTP_IDEM_SERVE_UNDERSCORE  1
#define NGX_HTTP_IDEM_SERVE_OTHER       2


static ngx_uint_t ngx_http_idem_serve_is_forwarding(ngx_str_t *name);
static ngx_int_t ngx_http_idem_serve_check_alias(ngx_http_request_t *r,
    ngx_http_idem_serve_conf_t *conf, ngx_table_elt_t *h);
static ngx_uint_t ngx_http_idem_serve_normalize(u_char *dst, ngx_str_t *name);
static ngx_uint_t ngx_http_idem_serve_is_read(ngx_http_request_t *r,
    ngx_str_t *name, ngx_str_t *variable);
static ngx_uint_t ngx_http_idem_serve_begins(ngx_str_t *name, char *prefix);


/*
 * "idem_serve_headers NAME...": lists the headers that the configuration sets.
 */

char *
ngx_http_idem_serve_set_headers(ngx_conf_t *cf, ngx_command_t *cmd, void *data)
{
    ngx_http_idem_serve_conf_t *conf = data;

    ngx_str_t   *value, *names;
    ngx_uint_t   i, n;

    if (conf->headers == NULL) {
        conf->headers = ngx_array_create(cf->pool, 8, sizeof(ngx_str_t));
    }

    value = cf->args->elts;
    n = cf->args->nelts - 1;

    names = conf->headers ? ngx_array_push_n(conf->headers, n) : NULL;
    if (names == NULL) {
        return NGX_CONF_ERROR;
    }

    for (i = 0; i < n; i++) {
        names[i] = value[i + 1];
        ngx_http_idem_serve_normalize(names[i].data, &value[i + 1]);
    }

    return NGX_CONF_OK;
}


char *
ngx_http_idem_serve_set_trusted(ngx_conf_t *cf, ngx_command_t *cmd, void *data)
{
    ngx_http_idem_serve_conf_t *conf = data;

    ngx_str_t   *value;
    ngx_cidr_t  *cidr;

    if (conf->trusted == NULL) {
        conf->trusted = ngx_array_create(cf->pool, 4, sizeof(ngx_cidr_t));
    }

    cidr = conf->trusted ? ngx_array_push(conf->trusted) : NULL;
    if (cidr == NULL) {
        return NGX_CONF_ERROR;
    }

    value = cf->args->elts;

    if (ngx_strcmp(value[1].data, "unix:") == 0) {
        cidr->family = AF_UNIX;

    } else if (ngx_ptocidr(&value[1], cidr) == NGX_ERROR) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                                            "it must be an address or a CIDR");
    }

    return NGX_CONF_OK;
}


/*
 * Removes the request headers that a client could use to pose as a proxy.
 * Returns NGX_DECLINED to continue, or an HTTP error status.
 */

ngx_int_t
ngx_http_idem_serve_filter_headers(ngx_http_request_t *r,
    ngx_http_idem_serve_conf_t *conf)
{
    ngx_int_t         rc;
    ngx_uint_t        untrusted, dropped;
    ngx_list_t        old;
    ngx_table_elt_t  *h, *copy;

    untrusted = conf->trusted
                && ngx_cidr_match(r->connection->sockaddr, conf->trusted)
                   != NGX_OK;

    dropped = 0;

    /*
     * blank each dropped header in the old list too, because pointers into that
     * list remain after it is rebuilt below
     */

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        /*
         * Note an ignored "X-Forwarded-Proto: https" if it may come from a load
         * balancer.  If no trusted proxies are configured, any peer may be one.
         * Otherwise, only an untrusted peer with a private address is assumed
         * to be one.
         */

        if (ngx_http_idempotency_key_is(h->key, "X-Forwarded-Proto")
            && ngx_http_idem_serve_begins(&h->value, "https")
            && (conf->trusted == NULL
                || (untrusted && ngx_http_idempotency_has_private_peer(r))))
        {
            ngx_http_idempotency_note_ignored_https(r);
        }

        rc = (untrusted && ngx_http_idem_serve_is_forwarding(&h->key))
             ? NGX_DECLINED : ngx_http_idem_serve_check_alias(r, conf, h);

        if (rc == NGX_ABORT) {
            return NGX_HTTP_BAD_REQUEST;
        }

        if (rc == NGX_DECLINED) {
            h->hash = 0;
            h->key.len = 0;
            dropped = 1;
        }
    }

    if (!dropped) {
        return NGX_DECLINED;
    }

    old = r->headers_in.headers;

    if (ngx_list_init(&r->headers_in.headers, r->pool, old.nalloc, old.size)
        != NGX_OK)
    {
        r->headers_in.headers = old;
        return NGX_HTTP_INTERNAL_SERVER_ERROR;
    }

    ngx_http_idempotency_each_field(h, &old) {

        if (h->key.len == 0) {
            continue;
        }

        copy = ngx_list_push(&r->headers_in.headers);
        if (copy == NULL) {
            return NGX_HTTP_INTERNAL_SERVER_ERROR;
        }

        *copy = *h;
    }

    return NGX_DECLINED;
}


/*
 * $idem_serve_request_id: the X-Request-Id header, for the log.  If the log
 * used $http_x_request_id, check_alias() would drop a client's X_Request_Id
 * header, as by default it drops the aliases of any header whose $http_
 * variable is used.
 */

ngx_int_t
ngx_http_idem_serve_request_id(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_table_elt_t  *h;

    *v = ngx_http_variable_null_value;

    ngx_http_idempotency_each_field(h, &r->headers_in.headers) {

        if (ngx_http_idempotency_key_is(h->key, "X-Request-Id")) {
            v->data = h->value.data;
            v->len = h->value.len;

            return NGX_OK;
        }
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idem_serve_is_forwarding(ngx_str_t *name)
{
    return ngx_http_idem_serve_begins(name, "x-forwarded-")
           || ngx_http_idempotency_key_is(*name, "forwarded")
           || ngx_http_idempotency_key_is(*name, "x-real-ip");
}


/*
 * Returns NGX_OK to keep the header, NGX_DECLINED to drop it, or NGX_ABORT to
 * refuse the request.
 */

static ngx_int_t
ngx_http_idem_serve_check_alias(ngx_http_request_t *r,
    ngx_http_idem_serve_conf_t *conf, ngx_table_elt_t *h)
{
    u_char                      buf[NGX_HTTP_IDEM_SERVE_NAME_MAX];
    ngx_str_t                   name, sent, variable;
    ngx_uint_t                  odd;
    ngx_http_core_srv_conf_t   *cscf;
    ngx_http_core_main_conf_t  *cmcf;

    static time_t  logged;

    sent = (ngx_str_t) { ngx_min(h->key.len, sizeof(buf)), h->key.data };
    name = (ngx_str_t) { sent.len, buf };

    odd = ngx_http_idem_serve_normalize(buf, &sent);

    if (!odd || conf->headers == NULL) {
        return NGX_OK;
    }

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    cscf = ngx_http_get_module_srv_conf(r, ngx_http_core_module);

    if (!ngx_http_idem_serve_begins(&name, "idempotency-")
        && !ngx_http_idem_serve_is_forwarding(&name)
        && !ngx_http_idempotency_is_among(&name, conf->headers)
        && !ngx_hash_find(&cmcf->headers_in_hash, ngx_hash_key(buf, name.len),
                          buf, name.len))
    {
        if (!ngx_http_idem_serve_is_read(r, &name, &variable)) {
            return NGX_OK;
        }

        if (cscf->underscores_in_headers
            && odd == NGX_HTTP_IDEM_SERVE_UNDERSCORE)
        {
            /*
             * refuse the request if two headers map to the same variable: nginx
             * and the backend might read different ones
             */

            return ngx_http_idempotency_count_fields(r, &variable) == 1
                   ? NGX_OK : NGX_ABORT;
        }
    }

    if (ngx_http_idempotency_log_due(&logged)) {
        ngx_log_error(NGX_LOG_WARN, r->connection->log, 0,
                      "idempotency: dropped a request header that the backend "
                      "could mistake for \"%V\"", &name);
    }

    return NGX_DECLINED;
}


/*
 * Copies the name in lower case, with a dash for each character that is not a
 * letter or digit.  Returns flags for the replaced characters.
 */

static ngx_uint_t
ngx_http_idem_serve_normalize(u_char *dst, ngx_str_t *name)
{
    u_char      ch;
    ngx_uint_t  i, odd;

    odd = 0;

    for (i = 0; i < name->len; i++) {
        ch = ngx_tolower(name->data[i]);

        dst[i] = ((ch >= 'a' && ch <= 'z') || (ch >= '0' && ch <= '9'))
                 ? ch : '-';

        if (dst[i] != ch) {
            odd |= (ch == '_') ? NGX_HTTP_IDEM_SERVE_UNDERSCORE
                               : NGX_HTTP_IDEM_SERVE_OTHER;
        }
    }

    return odd;
}


/* Whether the configuration has a variable $http_... for this header. */

static ngx_uint_t
ngx_http_idem_serve_is_read(ngx_http_request_t *r, ngx_str_t *name,
    ngx_str_t *variable)
{
    ngx_uint_t                  i;
    ngx_table_elt_t             h;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    cmcf = ngx_http_get_module_main_conf(r, ngx_http_core_module);
    v = cmcf->variables.elts;

    h.key = *name;

    for (i = 0; i < cmcf->variables.nelts; i++) {

        if (ngx_http_idempotency_after(&v[i].name, "http_", variable)
            && ngx_http_idempotency_is_field(&h, variable))
        {
            return 1;
        }
    }

    return 0;
}


static ngx_uint_t
ngx_http_idem_serve_begins(ngx_str_t *name, char *prefix)
{
    size_t  len;

    len = ngx_strlen(prefix);

    return name->len >= len
           && ngx_strncasecmp(name->data, (u_char *) prefix, len) == 0;
}
