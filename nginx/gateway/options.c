
/*
 * $idem_serve_options: the gateway's options for its JSON log.
 *
 * Each line of that log describes a request, so the options cannot have their
 * own line.  Instead, a worker adds them to the first line that it logs in each
 * second.  If lines must be short, the options are split over several lines, as
 * "1/2 TEXT" and "2/2 TEXT".
 */


#include "gateway.h"


/*
 * If log lines have a length limit, the options are not added to a line whose
 * URI is longer than this.  They could take space from the URI.
 */
#define NGX_HTTP_IDEM_SERVE_SHORT_URI  200


typedef struct {
    ngx_str_t   text;
    ngx_int_t   piece_len;  /* 0: unlimited */
    ngx_uint_t  next;       /* the index of the next piece to log */
    time_t      logged;     /* when the last piece was logged */
} ngx_http_idem_serve_options_t;


static ngx_int_t ngx_http_idem_serve_options_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);


/*
 * Syntax: "idem_serve_options PIECE_LEN TEXT...".  The TEXT arguments are
 * joined, because nginx limits the length of one argument.
 */

char *
ngx_http_idem_serve_set_options(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    u_char                         *p;
    ngx_str_t                      *value;
    ngx_uint_t                      i;
    ngx_http_variable_t            *v;
    ngx_http_idem_serve_options_t  *options;

    static ngx_str_t  name = ngx_string("idem_serve_options");

    value = cf->args->elts;

    options = ngx_pcalloc(cf->pool, sizeof(ngx_http_idem_serve_options_t));
    v = ngx_http_add_variable(cf, &name, NGX_HTTP_VAR_NOHASH);
    if (options == NULL || v == NULL) {
        return NGX_CONF_ERROR;
    }

    for (i = 2; i < cf->args->nelts; i++) {
        options->text.len += value[i].len;
    }

    options->piece_len = ngx_atoi(value[1].data, value[1].len);

    if (options->piece_len == NGX_ERROR || options->text.len == 0) {
        return "needs a number as its length, followed by a text that is not "
               "empty";
    }

    p = ngx_pnalloc(cf->pool, options->text.len);
    if (p == NULL) {
        return NGX_CONF_ERROR;
    }

    options->text.data = p;

    for (i = 2; i < cf->args->nelts; i++) {
        p = ngx_cpymem(p, value[i].data, value[i].len);
    }

    v->get_handler = ngx_http_idem_serve_options_variable;
    v->data = (uintptr_t) options;

    return NGX_CONF_OK;
}


static ngx_int_t
ngx_http_idem_serve_options_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    size_t                          len;
    ngx_str_t                       piece;
    ngx_uint_t                      count;
    ngx_http_idem_serve_options_t  *options;

    options = (ngx_http_idem_serve_options_t *) data;

    *v = ngx_http_variable_null_value;

    if ((options->next == 0 && options->logged == ngx_time())
        || (options->piece_len
            && r->unparsed_uri.len > NGX_HTTP_IDEM_SERVE_SHORT_URI))
    {
        return NGX_OK;
    }

    len = options->piece_len ? (size_t) options->piece_len : options->text.len;
    count = (options->text.len - 1) / len + 1;

    piece.data = options->text.data + options->next * len;
    piece.len = ngx_min(len, options->text.len - options->next * len);

    v->data = ngx_pnalloc(r->pool, 2 * (NGX_INT_T_LEN + 1) + piece.len);
    if (v->data == NULL) {
        return NGX_ERROR;
    }

    v->len = ngx_sprintf(v->data, "%ui/%ui %V", options->next + 1, count,
                         &piece)
             - v->data;

    /*
     * advance to the next piece of the text only if the request has a path,
     * because "idem report" skips log lines without a path
     */

    if (r->unparsed_uri.len) {
        options->next = (options->next + 1 < count) ? options->next + 1 : 0;
        options->logged = ngx_time();
    }

    return NGX_OK;
}
