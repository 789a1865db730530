
/*
 * A replay repeats Set-Cookie, so a retried login undoes a logout.  A worker
 * says so once for each location.
 */


#include "response.h"


static ngx_uint_t ngx_http_idempotency_is_session(ngx_str_t *set_cookie);


void
ngx_http_idempotency_watch_session(ngx_http_request_t *r,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t        i;
    ngx_list_part_t  *part;
    ngx_table_elt_t  *h;

    if (conf->session_logged || r->headers_out.status >= NGX_HTTP_BAD_REQUEST) {
        return;
    }

    for (part = &r->headers_out.headers.part; part; part = part->next) {
        h = part->elts;

        for (i = 0; i < part->nelts; i++) {

            if (h[i].hash && ngx_http_idempotency_key_is(h[i].key, "Set-Cookie")
                && !ngx_http_idempotency_hidden(conf, &h[i])
                && ngx_http_idempotency_is_session(&h[i].value))
            {
                conf->session_logged = 1;

                ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                              "idempotency: a guarded response sets a session "
                              "cookie, and a replay would undo a logout; do "
                              "not guard logins, or use "
                              "\"idempotency_hide_header Set-Cookie\"");
                return;
            }
        }
    }
}


/* It has a value, and is hidden from scripts or named like a session. */

static ngx_uint_t
ngx_http_idempotency_is_session(ngx_str_t *set_cookie)
{
    u_char      *p, *last, *equals;
    ngx_uint_t   i;

    static ngx_str_t  hidden = ngx_string("httponly");
    static ngx_str_t  names[] = {
        ngx_string("sess"), ngx_string("sid="), ngx_string("auth"),
        ngx_string("jwt"), ngx_null_string
    };

    p = set_cookie->data;
    last = p + set_cookie->len;

    equals = ngx_strlchr(p, last, '=');

    if (equals == NULL || equals + 1 == last || equals[1] == ';') {
        return 0;
    }

    for (i = 0; names[i].len; i++) {
        if (ngx_strlcasestrn(p, equals + 1, names[i].data, names[i].len - 1)) {
            return 1;
        }
    }

    return ngx_strlcasestrn(equals, last, hidden.data, hidden.len - 1) != NULL;
}
