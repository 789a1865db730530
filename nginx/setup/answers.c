
/*
 * The directives that shape what clients get: "idempotency_answer", with its
 * variables, and "idempotency_response_header".
 */


#include "setup.h"


static ngx_int_t ngx_http_idempotency_answer_index(ngx_conf_t *cf,
    ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_answer_parameter(ngx_conf_t *cf,
    ngx_http_idempotency_answer_t *answer, ngx_str_t *value);
static ngx_int_t ngx_http_idempotency_answer_header(ngx_conf_t *cf,
    ngx_http_idempotency_answer_t *answer, ngx_str_t *line);
static ngx_uint_t ngx_http_idempotency_is_media_type(ngx_str_t *text);
static ngx_int_t ngx_http_idempotency_add_header(ngx_conf_t *cf,
    ngx_http_idempotency_header_t **list, ngx_str_t *name, ngx_str_t *value);
static ngx_uint_t ngx_http_idempotency_has_header(
    ngx_http_idempotency_header_t *header, ngx_str_t *name);
static ngx_int_t ngx_http_idempotency_answer_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data);


char *
ngx_http_idempotency_set_answer(ngx_conf_t *cf, ngx_command_t *cmd, void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_int_t                       rc, index;
    ngx_str_t                      *value;
    ngx_uint_t                      i;
    ngx_http_idempotency_answer_t  *answer;

    value = cf->args->elts;

    index = ngx_http_idempotency_answer_index(cf, &value[1]);
    if (index == NGX_ERROR) {
        return NGX_CONF_ERROR;
    }

    if (lcf->answers[index]) {
        return "is duplicate";
    }

    answer = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_answer_t));
    if (answer == NULL) {
        return NGX_CONF_ERROR;
    }

    lcf->answers[index] = answer;

    if (cf->args->nelts == 3 && ngx_strcmp(value[2].data, "off") == 0) {
        answer->off = 1;
        return NGX_CONF_OK;
    }

    for (i = 2; i < cf->args->nelts; i++) {
        rc = ngx_http_idempotency_answer_parameter(cf, answer, &value[i]);

        if (rc == NGX_ERROR) {
            return NGX_CONF_ERROR;
        }

        if (rc == NGX_DECLINED) {
            break;
        }
    }

    if (i == cf->args->nelts) {
        return answer->type.len ? "has \"type=\", so it also needs a text for "
                                  "the body" : NGX_CONF_OK;
    }

    if (i + 1 < cf->args->nelts) {
        return ngx_http_idempotency_invalid(cf, &value[i],
                   "it must be \"status=N\" or \"type=TYPE\", each once, or "
                   "\"header=NAME: VALUE\"; the text comes last, and quotes "
                   "enclose a whole parameter");
    }

    if (answer->type.len == 0) {
        ngx_str_set(&answer->type, "application/json");
    }

    answer->text = ngx_http_idempotency_template(cf, &answer->type, &value[i]);

    return answer->text ? NGX_CONF_OK : NGX_CONF_ERROR;
}


static ngx_int_t
ngx_http_idempotency_answer_index(ngx_conf_t *cf, ngx_str_t *value)
{
    u_char     *p, names[512];
    ngx_int_t   i;

    if (ngx_strcmp(value->data, "default") == 0) {
        return NGX_HTTP_IDEMPOTENCY_DEFAULT_ANSWER;
    }

    p = names;

    for (i = 0; i < IDEM_PROBLEM_COUNT; i++) {

        if (ngx_strcmp(value->data, idem_problem_name(i)) == 0) {
            return i;
        }

        p = ngx_slprintf(p, names + sizeof(names), "%s%s", i ? ", " : "",
                         idem_problem_name(i));
    }

    (void) ngx_http_idempotency_invalid(cf, value,
               "it must be \"default\" or one of %*s", p - names, names);

    return NGX_ERROR;
}


/*
 * Parses one parameter of "idempotency_answer".  Returns NGX_DECLINED if value
 * is not a known parameter.
 */

static ngx_int_t
ngx_http_idempotency_answer_parameter(ngx_conf_t *cf,
    ngx_http_idempotency_answer_t *answer, ngx_str_t *value)
{
    char       *cure;
    ngx_int_t   status;
    ngx_str_t   text;

    if (ngx_http_idempotency_after(value, "header=", &text)) {
        return ngx_http_idempotency_answer_header(cf, answer, &text);
    }

    if (ngx_http_idempotency_after(value, "without=", &text)) {
        return ngx_http_idempotency_add_header(cf, &answer->headers, &text,
                                               NULL);
    }

    if (ngx_http_idempotency_after(value, "status=", &text)) {
        status = ngx_atoi(text.data, text.len);

        if (answer->status == 0 && status >= 200 && status <= 599) {
            answer->status = status;
            return NGX_OK;
        }

        cure = "it must be one status from 200 to 599";

    } else if (ngx_http_idempotency_after(value, "type=", &text)) {

        if (answer->type.len == 0 && ngx_http_idempotency_is_media_type(&text))
        {
            answer->type = text;
            return NGX_OK;
        }

        cure = "it must be one media type, such as \"type=text/plain\"";

    } else {
        return NGX_DECLINED;
    }

    (void) ngx_http_idempotency_invalid(cf, value, cure);

    return NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_answer_header(ngx_conf_t *cf,
    ngx_http_idempotency_answer_t *answer, ngx_str_t *line)
{
    ngx_str_t  name, value;

    name.data = line->data;
    name.len = strcspn((char *) line->data, ":");

    value.data = name.data + name.len;
    value.data += strspn((char *) value.data, ": ");
    value.len = line->data + line->len - value.data;

    if (value.len == 0 || ngx_strchr("\"'", name.data[0])
        || ngx_http_idempotency_has_header(answer->headers, &name))
    {
        (void) ngx_http_idempotency_invalid(cf, line,
                   "it must be \"header=NAME: VALUE\", with quotes around all "
                   "of it, and each name once");
        return NGX_ERROR;
    }

    return ngx_http_idempotency_add_header(cf, &answer->headers, &name, &value);
}


/* "TYPE/SUBTYPE", perhaps with parameters. */

static ngx_uint_t
ngx_http_idempotency_is_media_type(ngx_str_t *text)
{
    size_t     i;
    ngx_str_t  type, subtype;

    for (i = 0; i < text->len; i++) {
        if (text->data[i] < ' ' || text->data[i] > '~') {
            return 0;
        }
    }

    type.data = text->data;
    type.len = strcspn((char *) type.data, "/");

    if (type.len == text->len) {
        return 0;
    }

    subtype.data = type.data + type.len + 1;
    subtype.len = strcspn((char *) subtype.data, ";");

    return ngx_http_idempotency_is_token(&type)
           && ngx_http_idempotency_is_token(&subtype);
}


char *
ngx_http_idempotency_set_response_header(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    value = cf->args->elts;

    if (ngx_http_idempotency_has_header(lcf->response_headers, &value[1])) {
        return "is duplicate";
    }

    if (cf->args->nelts == 4 && ngx_strcmp(value[3].data, "recorded") != 0) {
        return ngx_http_idempotency_invalid(cf, &value[3],
                   "it must be \"recorded\", the only word that may follow the "
                   "header's value");
    }

    if (ngx_http_idempotency_add_header(cf, &lcf->response_headers, &value[1],
                                        &value[2])
        != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    lcf->response_headers->recorded = (cf->args->nelts == 4);

    return NGX_CONF_OK;
}


/* Adds a field at the front of the list. */

static ngx_int_t
ngx_http_idempotency_add_header(ngx_conf_t *cf,
    ngx_http_idempotency_header_t **list, ngx_str_t *name, ngx_str_t *value)
{
    ngx_http_idempotency_header_t  *header;

    static ngx_str_t  names[] = {
        ngx_string("Content-Encoding"),
        ngx_string("Content-Type"),
        ngx_string(IDEM_OUTCOME_FIELD),
        ngx_string(NGX_HTTP_IDEMPOTENCY_BODY_FIELD)
    };

    static ngx_array_t  reserved = ngx_http_idempotency_array(names);

    if (!ngx_http_idempotency_is_token(name)
        || idem_response_field_left_out(ngx_http_idempotency_bytes(name))
        || ngx_http_idempotency_is_among(name, &reserved))
    {
        (void) ngx_http_idempotency_invalid(cf, name,
                   "it must be the name of a header field that neither nginx "
                   "nor Idem sets itself");
        return NGX_ERROR;
    }

    header = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_header_t));
    if (header == NULL) {
        return NGX_ERROR;
    }

    header->name = *name;
    header->value = value ? ngx_http_idempotency_compile(cf, value) : NULL;
    header->next = *list;

    *list = header;

    return (header->value || value == NULL) ? NGX_OK : NGX_ERROR;
}


static ngx_uint_t
ngx_http_idempotency_has_header(ngx_http_idempotency_header_t *header,
    ngx_str_t *name)
{
    while (header && !ngx_http_idempotency_same_name(&header->name, name)) {
        header = header->next;
    }

    return header != NULL;
}


/*
 * Inherits each answer separately by its problem code, and each header field by
 * its name.
 */

ngx_int_t
ngx_http_idempotency_inherit_answers(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_uint_t                      i;
    ngx_http_idempotency_header_t  *outer, *header;

    /* a block with its own "default" answer inherits no answers */

    if (conf->answers[NGX_HTTP_IDEMPOTENCY_DEFAULT_ANSWER] == NULL) {

        for (i = 0; i <= NGX_HTTP_IDEMPOTENCY_DEFAULT_ANSWER; i++) {
            if (conf->answers[i] == NULL) {
                conf->answers[i] = prev->answers[i];
            }
        }
    }

    for (outer = prev->response_headers; outer; outer = outer->next) {

        if (ngx_http_idempotency_has_header(conf->response_headers,
                                            &outer->name))
        {
            continue;
        }

        header = ngx_palloc(cf->pool, sizeof(ngx_http_idempotency_header_t));
        if (header == NULL) {
            return NGX_ERROR;
        }

        *header = *outer;
        header->next = conf->response_headers;
        conf->response_headers = header;
    }

    return NGX_OK;
}


/*
 * Call this function after the configuration was read, so that it does not
 * replace the user's own variables of the same names.
 */

ngx_int_t
ngx_http_idempotency_add_answer_variables(ngx_conf_t *cf)
{
    ngx_str_t            *name;
    ngx_http_variable_t  *var;

    for (name = ngx_http_idempotency_answer_vars; name->len; name++) {

        if (ngx_http_idempotency_is_defined(cf, name)) {
            continue;
        }

        var = ngx_http_add_variable(cf, name, NGX_HTTP_VAR_NOCACHEABLE);
        if (var == NULL) {
            return NGX_ERROR;
        }

        var->get_handler = ngx_http_idempotency_answer_variable;
        var->data = name - ngx_http_idempotency_answer_vars;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_answer_variable(ngx_http_request_t *r,
    ngx_http_variable_value_t *v, uintptr_t data)
{
    ngx_str_t                    value;
    ngx_http_idempotency_ctx_t  *ctx;

    ctx = ngx_http_idempotency_get_ctx(r);

    if (ctx == NULL || ctx->problem == NULL) {
        v->not_found = 1;
        return NGX_OK;
    }

    if (ngx_http_idempotency_answer_value(r->pool, ctx->problem, data, &value)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    v->valid = 1;
    v->no_cacheable = 0;
    v->not_found = (value.len == 0);
    v->data = value.data;
    v->len = value.len;

    return NGX_OK;
}
