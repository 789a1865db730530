
/*
 * The text of an "idempotency_answer".  Every variable in it is escaped for the
 * answer's media type.
 */


#include "response.h"
#include "../../src/base/utf8.h"

#include <jansson.h>


typedef enum {
    NGX_HTTP_IDEMPOTENCY_AS_IS = 0,
    NGX_HTTP_IDEMPOTENCY_JSON_VALUE,     /* outside quotes */
    NGX_HTTP_IDEMPOTENCY_JSON_STRING,
    NGX_HTTP_IDEMPOTENCY_MARKUP,
    NGX_HTTP_IDEMPOTENCY_FORM,
    NGX_HTTP_IDEMPOTENCY_NO_ESCAPE       /* no escaping is known for the type */
} ngx_http_idempotency_escape_e;


typedef struct {
    /* a substring of the media type */
    ngx_str_t                       word;
    ngx_http_idempotency_escape_e   escape;
} ngx_http_idempotency_format_t;


/* Literal text, and the variable that follows it. */

typedef struct {
    ngx_str_t                       literal;
    /* NULL in the template's last piece */
    ngx_http_complex_value_t       *variable;
    ngx_str_t                       name;      /* without "$" and braces */
    ngx_http_idempotency_escape_e   escape;
} ngx_http_idempotency_piece_t;


typedef enum {
    NGX_HTTP_IDEMPOTENCY_ANSWER_CODE = 0,
    NGX_HTTP_IDEMPOTENCY_ANSWER_TITLE,
    NGX_HTTP_IDEMPOTENCY_ANSWER_DETAIL,
    NGX_HTTP_IDEMPOTENCY_ANSWER_STATUS,
    NGX_HTTP_IDEMPOTENCY_ANSWER_LOCATION
} ngx_http_idempotency_answer_var_e;


/* The most that one byte becomes: "\u0000" or "&quot;". */
#define NGX_HTTP_IDEMPOTENCY_ESCAPED_MAX  6


static ngx_http_idempotency_escape_e ngx_http_idempotency_escape_of(
    ngx_str_t *type);
static u_char *ngx_http_idempotency_literal_end(u_char *p, u_char *last,
    ngx_http_idempotency_escape_e *escape);
static u_char *ngx_http_idempotency_variable_end(u_char *p, u_char *last,
    ngx_str_t *name);
static ngx_int_t ngx_http_idempotency_join(ngx_pool_t *pool,
    ngx_array_t *template, ngx_str_t *values, ngx_str_t *text);
static u_char *ngx_http_idempotency_escape(u_char *p, ngx_str_t *value,
    ngx_http_idempotency_escape_e escape);
static u_char *ngx_http_idempotency_escape_byte(u_char *p, u_char ch,
    ngx_http_idempotency_escape_e escape);
static ngx_uint_t ngx_http_idempotency_is_json(ngx_str_t *text);


static ngx_http_idempotency_format_t  ngx_http_idempotency_formats[] = {
    { ngx_string("json"), NGX_HTTP_IDEMPOTENCY_JSON_VALUE },
    { ngx_string("html"), NGX_HTTP_IDEMPOTENCY_MARKUP },
    { ngx_string("xml"), NGX_HTTP_IDEMPOTENCY_MARKUP },
    { ngx_string("urlencoded"), NGX_HTTP_IDEMPOTENCY_FORM },
    { ngx_string("text/plain"), NGX_HTTP_IDEMPOTENCY_AS_IS },
    { ngx_null_string, NGX_HTTP_IDEMPOTENCY_NO_ESCAPE }
};


/* In the order of ngx_http_idempotency_answer_var_e. */

ngx_str_t  ngx_http_idempotency_answer_vars[] = {
    ngx_string("idempotency_answer_code"),
    ngx_string("idempotency_answer_title"),
    ngx_string("idempotency_answer_detail"),
    ngx_string("idempotency_answer_status"),
    ngx_string("idempotency_answer_location"),
    ngx_null_string
};


/* Returns NULL after it has logged why. */

ngx_array_t *
ngx_http_idempotency_template(ngx_conf_t *cf, ngx_str_t *type, ngx_str_t *text)
{
    u_char                         *p, *last;
    ngx_str_t                       variable, sample, *values;
    ngx_array_t                    *template;
    ngx_http_idempotency_piece_t   *piece;
    ngx_http_idempotency_escape_e   escape;

    template = ngx_array_create(cf->pool, 2,
                                sizeof(ngx_http_idempotency_piece_t));
    if (template == NULL) {
        return NULL;
    }

    escape = ngx_http_idempotency_escape_of(type);

    p = text->data;
    last = p + text->len;

    for ( ;; ) {
        piece = ngx_array_push(template);
        if (piece == NULL) {
            return NULL;
        }

        piece->literal.data = p;
        p = ngx_http_idempotency_literal_end(p, last, &escape);
        piece->literal.len = p - piece->literal.data;

        piece->variable = NULL;
        piece->escape = escape;

        if (p == last) {
            break;
        }

        if (escape == NGX_HTTP_IDEMPOTENCY_NO_ESCAPE) {
            (void) ngx_http_idempotency_invalid(cf, text,
                       "its variables cannot be escaped for \"%V\"; use a type "
                       "of JSON, HTML, XML, a form or plain text", type);
            return NULL;
        }

        variable.data = p;
        p = ngx_http_idempotency_variable_end(p, last, &piece->name);
        variable.len = p - variable.data;

        piece->variable = ngx_http_idempotency_compile(cf, &variable);
        if (piece->variable == NULL) {
            return NULL;
        }
    }

    if (ngx_http_idempotency_escape_of(type) != NGX_HTTP_IDEMPOTENCY_JSON_VALUE)
    {
        return template;
    }

    values = ngx_pcalloc(cf->temp_pool, template->nelts * sizeof(ngx_str_t));

    if (values == NULL
        || ngx_http_idempotency_join(cf->temp_pool, template, values, &sample)
           != NGX_OK)
    {
        return NULL;
    }

    if (!ngx_http_idempotency_is_json(&sample)) {
        (void) ngx_http_idempotency_invalid(cf, text,
                   "it must be JSON, or have another \"type=\" than \"%V\"",
                   type);
        return NULL;
    }

    return template;
}


static ngx_http_idempotency_escape_e
ngx_http_idempotency_escape_of(ngx_str_t *type)
{
    u_char                         *last;
    ngx_http_idempotency_format_t  *format;

    last = type->data + strcspn((char *) type->data, ";");

    for (format = ngx_http_idempotency_formats; format->word.len; format++) {

        if (ngx_strlcasestrn(type->data, last, format->word.data,
                             format->word.len - 1))
        {
            break;
        }
    }

    return format->escape;
}


/*
 * Returns the position of the next "$", or "last" if there is none.  In JSON,
 * updates *escape to say whether that position is inside a string.
 */

static u_char *
ngx_http_idempotency_literal_end(u_char *p, u_char *last,
    ngx_http_idempotency_escape_e *escape)
{
    for ( /* void */ ; p < last && *p != '$'; p++) {

        if (*escape == NGX_HTTP_IDEMPOTENCY_JSON_VALUE && *p == '"') {
            *escape = NGX_HTTP_IDEMPOTENCY_JSON_STRING;

        } else if (*escape == NGX_HTTP_IDEMPOTENCY_JSON_STRING) {

            if (*p == '"') {
                *escape = NGX_HTTP_IDEMPOTENCY_JSON_VALUE;

            } else if (*p == '\\' && p + 1 < last) {
                p++;
            }
        }
    }

    return p;
}


/*
 * Returns the end of the "$name" or "${name}" at p, and sets *name.  nginx
 * rejects any other syntax later.
 */

static u_char *
ngx_http_idempotency_variable_end(u_char *p, u_char *last, ngx_str_t *name)
{
    ngx_uint_t  braces;

    braces = (++p < last && *p == '{');

    name->data = p + braces;

    for (p = name->data; p < last && ngx_http_idempotency_is_name(*p); p++) {
        /* void */
    }

    name->len = p - name->data;

    return p + (braces && p < last);
}


ngx_int_t
ngx_http_idempotency_fill(ngx_http_request_t *r, ngx_array_t *template,
    ngx_str_t *text)
{
    ngx_str_t                     *values;
    ngx_uint_t                     i;
    ngx_http_idempotency_piece_t  *piece;

    values = ngx_pcalloc(r->pool, template->nelts * sizeof(ngx_str_t));
    if (values == NULL) {
        return NGX_ERROR;
    }

    piece = template->elts;

    for (i = 0; piece[i].variable; i++) {
        if (ngx_http_complex_value(r, piece[i].variable, &values[i]) != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    return ngx_http_idempotency_join(r->pool, template, values, text);
}


/*
 * Fills the template without a request.  All variables but
 * $idempotency_answer_* are empty.
 */

ngx_int_t
ngx_http_idempotency_sample(ngx_pool_t *pool, ngx_array_t *template,
    const struct idem_problem *problem, ngx_str_t *text)
{
    ngx_str_t                     *values, *names;
    ngx_uint_t                     i, var;
    ngx_http_idempotency_piece_t  *piece;

    values = ngx_pcalloc(pool, template->nelts * sizeof(ngx_str_t));
    if (values == NULL) {
        return NGX_ERROR;
    }

    piece = template->elts;
    names = ngx_http_idempotency_answer_vars;

    for (i = 0; piece[i].variable; i++) {
        for (var = 0; names[var].len; var++) {

            if (ngx_http_idempotency_same_name(&piece[i].name, &names[var])
                && ngx_http_idempotency_answer_value(pool, problem, var,
                                                     &values[i])
                   != NGX_OK)
            {
                return NGX_ERROR;
            }
        }
    }

    return ngx_http_idempotency_join(pool, template, values, text);
}


/* var is an index of ngx_http_idempotency_answer_vars. */

ngx_int_t
ngx_http_idempotency_answer_value(ngx_pool_t *pool,
    const struct idem_problem *problem, ngx_uint_t var, ngx_str_t *value)
{
    const char  *text;

    switch (var) {

    case NGX_HTTP_IDEMPOTENCY_ANSWER_CODE:
        text = idem_problem_name(problem->code);
        break;

    case NGX_HTTP_IDEMPOTENCY_ANSWER_TITLE:
        text = idem_problem_title(problem->code);
        break;

    case NGX_HTTP_IDEMPOTENCY_ANSWER_DETAIL:

        if (problem->detail.len == 0) {
            text = idem_problem_detail(problem->code);
            break;
        }

        value->data = (u_char *) problem->detail.data;
        value->len = problem->detail.len;
        return NGX_OK;

    case NGX_HTTP_IDEMPOTENCY_ANSWER_STATUS:
        return ngx_http_idempotency_format(pool, value, NGX_INT_T_LEN, "%ud",
                                           problem->status);

    default: /* NGX_HTTP_IDEMPOTENCY_ANSWER_LOCATION */
        value->data = (u_char *) problem->original_location.data;
        value->len = problem->original_location.len;
        return NGX_OK;
    }

    value->data = (u_char *) text;
    value->len = ngx_strlen(text);

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_join(ngx_pool_t *pool, ngx_array_t *template,
    ngx_str_t *values, ngx_str_t *text)
{
    size_t                         max;
    u_char                        *p;
    ngx_uint_t                     i;
    ngx_http_idempotency_piece_t  *piece;

    piece = template->elts;
    max = 0;

    for (i = 0; i < template->nelts; i++) {
        max += piece[i].literal.len + sizeof("null")
               + values[i].len * NGX_HTTP_IDEMPOTENCY_ESCAPED_MAX;
    }

    p = ngx_pnalloc(pool, max);
    if (p == NULL) {
        return NGX_ERROR;
    }

    text->data = p;

    for (i = 0; i < template->nelts; i++) {
        p = ngx_cpymem(p, piece[i].literal.data, piece[i].literal.len);

        if (piece[i].variable) {
            p = ngx_http_idempotency_escape(p, &values[i], piece[i].escape);
        }
    }

    text->len = p - text->data;

    return NGX_OK;
}


static u_char *
ngx_http_idempotency_escape(u_char *p, ngx_str_t *value,
    ngx_http_idempotency_escape_e escape)
{
    size_t   i;
    u_char  *start;

    if (escape == NGX_HTTP_IDEMPOTENCY_JSON_VALUE) {

        if (value->len == 0) {
            return ngx_cpymem(p, "null", sizeof("null") - 1);
        }

        if (ngx_http_idempotency_is_json(value)) {
            return ngx_cpymem(p, value->data, value->len);
        }

        *p++ = '"';
        p = ngx_http_idempotency_escape(p, value,
                                        NGX_HTTP_IDEMPOTENCY_JSON_STRING);
        *p++ = '"';

        return p;
    }

    start = p;

    for (i = 0; i < value->len; i++) {
        p = ngx_http_idempotency_escape_byte(p, value->data[i], escape);
    }

    /* JSON and XML parsers refuse a document that is not UTF-8 */

    if (escape != NGX_HTTP_IDEMPOTENCY_AS_IS) {
        idem_utf8_repair(start, p - start);
    }

    return p;
}


static u_char *
ngx_http_idempotency_escape_byte(u_char *p, u_char ch,
    ngx_http_idempotency_escape_e escape)
{
    switch (escape) {

    case NGX_HTTP_IDEMPOTENCY_JSON_STRING:
        return (u_char *) ngx_escape_json(p, &ch, 1);

    case NGX_HTTP_IDEMPOTENCY_FORM:
        return (u_char *) ngx_escape_uri(p, &ch, 1, NGX_ESCAPE_URI_COMPONENT);

    case NGX_HTTP_IDEMPOTENCY_MARKUP:

        /*
         * ngx_escape_html() does not escape apostrophes; control characters
         * become spaces, because XML forbids them
         */

        if (ch == '\'') {
            return ngx_cpymem(p, "&#39;", sizeof("&#39;") - 1);
        }

        ch = ngx_max(ch, ' ');

        return (u_char *) ngx_escape_html(p, &ch, 1);

    default:
        *p = ch;
        return p + 1;
    }
}


static ngx_uint_t
ngx_http_idempotency_is_json(ngx_str_t *text)
{
    json_t  *json;

    /*
     * reject null bytes here, because jansson would ignore one that follows a
     * number or a literal
     */

    if (ngx_strlchr(text->data, text->data + text->len, '\0')) {
        return 0;
    }

    json = json_loadb((char *) text->data, text->len,
                      JSON_DECODE_ANY|JSON_DECODE_INT_AS_REAL|JSON_ALLOW_NUL,
                      NULL);
    if (json == NULL) {
        return 0;
    }

    json_decref(json);

    return 1;
}
