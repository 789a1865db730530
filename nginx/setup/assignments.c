
/*
 * Lists the "set" directives of each block, and hooks them for scope/sets.c.
 * nginx keeps these directives only as compiled instructions.  Each instruction
 * begins with the address of its function, at a word boundary.  So a scan can
 * find the relevant instructions without knowing all the other kinds.
 */


#include "setup.h"


#define ngx_http_idempotency_is_code(p, name)                                 \
    (*(ngx_http_script_code_pt *) (p) == ngx_http_script_##name##_code)


static ngx_uint_t ngx_http_idempotency_is_break(u_char *p, u_char *last);
static ngx_int_t ngx_http_idempotency_add_assignment(ngx_conf_t *cf,
    ngx_array_t *list, ngx_http_idempotency_assignment_t *found, u_char *value);
static ngx_int_t ngx_http_idempotency_add_captures(ngx_conf_t *cf,
    ngx_array_t *list, ngx_http_idempotency_assignment_t *found);
static ngx_int_t ngx_http_idempotency_add_inputs(
    ngx_http_idempotency_assignment_t *set, u_char *p, u_char *last);
static ngx_int_t ngx_http_idempotency_recover_value(ngx_conf_t *cf, u_char *p,
    u_char *last, ngx_str_t *text);


ngx_int_t
ngx_http_idempotency_list_assignments(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    u_char                              *p, *last, *value, *test, *end_of_if;
    ngx_uint_t                           may_leave;
    ngx_array_t                        **codes;
    ngx_http_idempotency_assignment_t    set = { 0 };

    conf->core = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    /*
     * the rewrite module's configuration begins with the array of instructions;
     * an "if" block has no array of its own
     */

    codes = ngx_http_idempotency_setting(cf, "ngx_http_rewrite_module", "set");

    if (codes == NULL || *codes == NULL) {
        return NGX_OK;
    }

    if (ngx_array_init(&conf->assignments, cf->pool, 2, sizeof(set)) != NGX_OK) {
        return NGX_ERROR;
    }

    p = (*codes)->elts;
    last = p + (*codes)->nelts;
    may_leave = 0;

    for (value = test = end_of_if = p; p < last; p += sizeof(uintptr_t)) {

        if (p == end_of_if) {
            set.condition = NULL;
            set.branch = NULL;
            set.is_else = may_leave;
        }

        if (ngx_http_idempotency_is_code(p, value)
            || ngx_http_idempotency_is_code(p, complex_value))
        {
            value = p;

        } else if (ngx_http_idempotency_is_code(p, var)) {
            test = p;

        } else if (ngx_http_idempotency_is_code(p, file)) {
            test = value;

        } else if (ngx_http_idempotency_is_code(p, if)) {
            end_of_if = p + ((ngx_http_script_if_code_t *) p)->next;

            set.condition = test;
            set.branch = p;

            if (ngx_http_idempotency_add_captures(cf, &conf->assignments, &set)
                != NGX_OK)
            {
                return NGX_ERROR;
            }

            *(ngx_http_script_code_pt *) p = ngx_http_idempotency_run_if;
            value = p;

        } else if (ngx_http_idempotency_is_code(p, break)
                   || ngx_http_idempotency_is_code(p, return)
                   || ngx_http_idempotency_is_code(p, regex_end))
        {
            may_leave = (set.branch != NULL);
            set.is_else = 0;

            if (ngx_http_idempotency_is_break(p, last)) {
                set.follows_break = 1;
                set.follows_if_break |= may_leave;
            }

        } else if (ngx_http_idempotency_is_code(p, set_var)) {
            set.code = p;
            set.index = ((ngx_http_script_var_code_t *) p)->index;

            if (ngx_http_idempotency_add_assignment(cf, &conf->assignments,
                                                    &set, value)
                != NGX_OK)
            {
                return NGX_ERROR;
            }

            *(ngx_http_script_code_pt *) p = ngx_http_idempotency_run_set;
            value = p;
        }
    }

    return NGX_OK;
}


/*
 * Is the instruction at p a "break", or the end of a "rewrite" with "break" or
 * "last"? Such a "rewrite" is followed by a null instruction.
 */

static ngx_uint_t
ngx_http_idempotency_is_break(u_char *p, u_char *last)
{
    ngx_http_script_regex_end_code_t  *end;

    if (!ngx_http_idempotency_is_code(p, regex_end)) {
        return ngx_http_idempotency_is_code(p, break);
    }

    end = (ngx_http_script_regex_end_code_t *) p;
    p += sizeof(*end);

    return !end->redirect && p < last && *(uintptr_t *) p == 0;
}


/*
 * Adds an assignment to the list for each named capture in an "if" condition.
 */

static ngx_int_t
ngx_http_idempotency_add_captures(ngx_conf_t *cf, ngx_array_t *list,
    ngx_http_idempotency_assignment_t *found)
{
    u_char            *p;
    ngx_uint_t         i;
    ngx_http_regex_t  *regex;

    p = found->condition + sizeof(ngx_http_script_var_code_t);

    if (p >= found->branch || !ngx_http_idempotency_is_code(p, regex_start)) {
        return NGX_OK;
    }

    regex = ((ngx_http_script_regex_code_t *) p)->regex;
    found->code = found->branch;

    for (i = 0; i < regex->nvariables; i++) {
        found->index = regex->variables[i].index;

        if (ngx_http_idempotency_add_assignment(cf, list, found, found->code)
            != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/*
 * Appends *found to the list.  The instructions from "value" up to found->code
 * compute the assigned value.
 */

static ngx_int_t
ngx_http_idempotency_add_assignment(ngx_conf_t *cf, ngx_array_t *list,
    ngx_http_idempotency_assignment_t *found, u_char *value)
{
    ngx_int_t                           rc;
    ngx_str_t                           text;
    ngx_http_idempotency_assignment_t  *set;

    set = ngx_array_push(list);
    if (set == NULL) {
        return NGX_ERROR;
    }

    *set = *found;

    if (ngx_array_init(&set->inputs, cf->pool, 2, sizeof(ngx_uint_t)) != NGX_OK
        || ngx_http_idempotency_add_inputs(set, value, set->code) != NGX_OK
        || ngx_http_idempotency_add_inputs(set, set->condition, set->branch)
           != NGX_OK)
    {
        return NGX_ERROR;
    }

    rc = ngx_http_idempotency_recover_value(cf, value, set->code, &text);

    if (rc == NGX_OK) {
        set->value = ngx_http_idempotency_compile(cf, &text);
    }

    return (set->value || rc == NGX_DECLINED) ? NGX_OK : NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_add_inputs(ngx_http_idempotency_assignment_t *set,
    u_char *p, u_char *last)
{
    ngx_uint_t  *input;

    for ( /* void */ ; p != last; p += sizeof(uintptr_t)) {

        if (ngx_http_idempotency_is_code(p, copy_var)
            || ngx_http_idempotency_is_code(p, var))
        {
            input = ngx_array_push(&set->inputs);
            if (input == NULL) {
                return NGX_ERROR;
            }

            *input = ((ngx_http_script_var_code_t *) p)->index;
            set->reads_itself |= (*input == set->index);
        }
    }

    return NGX_OK;
}


/*
 * Turns the instructions from p to last back into the text of their expression.
 * Returns NGX_DECLINED if they contain a regex capture or another module's
 * instruction, because those cannot be evaluated later.
 */

static ngx_int_t
ngx_http_idempotency_recover_value(ngx_conf_t *cf, u_char *p, u_char *last,
    ngx_str_t *text)
{
    char                       *format;
    ngx_str_t                   head, piece;
    ngx_http_variable_t        *v;
    ngx_http_core_main_conf_t  *cmcf;

    if (ngx_http_idempotency_is_code(p, value)
        && p + sizeof(ngx_http_script_value_code_t) == last)
    {
        text->len = ((ngx_http_script_value_code_t *) p)->text_len;
        text->data = (u_char *) ((ngx_http_script_value_code_t *) p)->text_data;

        return NGX_OK;
    }

    if (!ngx_http_idempotency_is_code(p, complex_value)) {
        return NGX_DECLINED;
    }

    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);
    v = cmcf->variables.elts;

    ngx_str_set(text, "");
    p += sizeof(ngx_http_script_complex_value_code_t);

    /* newer versions of nginx end the value with an instruction of one word */

    while (p + sizeof(uintptr_t) < last) {

        if (ngx_http_idempotency_is_code(p, copy_var)) {
            format = "%V${%V}";
            piece = v[((ngx_http_script_var_code_t *) p)->index].name;
            p += sizeof(ngx_http_script_var_code_t);

        } else if (ngx_http_idempotency_is_code(p, copy)) {
            format = "%V%V";
            piece.len = ((ngx_http_script_copy_code_t *) p)->len;
            piece.data = p + sizeof(ngx_http_script_copy_code_t);
            p = piece.data + ngx_align(piece.len, sizeof(uintptr_t));

        } else {
            return NGX_DECLINED;
        }

        head = *text;

        if (ngx_http_idempotency_format(cf->pool, text,
                                        head.len + piece.len + 3, format,
                                        &head, &piece)
            != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}
