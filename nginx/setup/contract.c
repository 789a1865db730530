
/*
 * "idempotency_contract" applies the directives of a file in contracts/, as if
 * they were written in the block, with two exceptions.  The block's own
 * directives override the contract's.  And an inner block's contract completely
 * replaces an outer block's contract.
 */


#include "setup.h"
#include "../../contracts/contracts.h"
#include "../../src/formats/pointer.h"


static ngx_int_t ngx_http_idempotency_keep_plain(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_int_t ngx_http_idempotency_apply_directive(ngx_conf_t *cf,
    struct contract_directive *directive,
    ngx_http_idempotency_loc_conf_t *conf);
static ngx_uint_t ngx_http_idempotency_compares(struct idem_body_rules *rules,
    struct idem_pointer *member);
static ngx_uint_t ngx_http_idempotency_is_within(struct idem_pointer *inner,
    struct idem_pointer *outer);


char *
ngx_http_idempotency_set_contract(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_loc_conf_t *lcf = conf;

    ngx_str_t  *value;

    if (lcf->contract != NGX_CONF_UNSET_PTR) {
        return "is duplicate";
    }

    value = cf->args->elts;

    lcf->contract = idem_contract_find((char *) value[1].data);

    if (lcf->contract == NULL && ngx_strcmp(value[1].data, "off") != 0) {
        return ngx_http_idempotency_invalid(cf, &value[1],
                   "it must be \"off\" or one of %s", idem_contract_names);
    }

    return NGX_CONF_OK;
}


/*
 * Applies the block's contract, and then inherits the settings that are still
 * unset.
 */

ngx_int_t
ngx_http_idempotency_merge_contract(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *prev,
    ngx_http_idempotency_loc_conf_t *conf,
    ngx_http_idempotency_inherit_pt inherit)
{
    ngx_uint_t                        named;
    ngx_http_idempotency_loc_conf_t  *outer;

    /*
     * nginx calls no merge function for the "http" level itself, so set up that
     * level's contract here
     */

    ngx_conf_init_ptr_value(prev->contract, NULL);

    if (prev->contract && prev->plain == NULL
        && (ngx_http_idempotency_keep_plain(cf, prev) != NGX_OK
            || ngx_http_idempotency_apply_file(cf, prev->contract, prev)
               != NGX_OK))
    {
        return NGX_ERROR;
    }

    outer = prev->contract ? prev->plain : prev;
    named = (conf->contract != NGX_CONF_UNSET_PTR);

    ngx_conf_init_ptr_value(conf->contract, prev->contract);

    if (conf->contract
        && (ngx_http_idempotency_keep_plain(cf, conf) != NGX_OK
            || inherit(cf, outer, conf->plain) != NGX_OK
            || (named
                && ngx_http_idempotency_apply_file(cf, conf->contract, conf)
                   != NGX_OK)))
    {
        return NGX_ERROR;
    }

    return inherit(cf, named ? outer : prev, conf);
}


/*
 * Saves a copy of conf without the contract's settings.  An inner block that
 * has its own "idempotency_contract", even "off", inherits from this copy.
 */

static ngx_int_t
ngx_http_idempotency_keep_plain(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    conf->plain = ngx_palloc(cf->pool, sizeof(ngx_http_idempotency_loc_conf_t));
    if (conf->plain == NULL) {
        return NGX_ERROR;
    }

    *conf->plain = *conf;

    return NGX_OK;
}


/*
 * Applies the directives of a contract or a default, except those that conf
 * already has.
 */

ngx_int_t
ngx_http_idempotency_apply_file(ngx_conf_t *cf, const struct contract *file,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_int_t                   rc;
    ngx_uint_t                  reads_fields;
    const char                 *text;
    struct contract_directive   directive;

    rc = NGX_OK;
    text = file->text;
    reads_fields = conf->reads_fields;

    while (rc == NGX_OK && idem_contract_next(&text, &directive)) {
        rc = ngx_http_idempotency_apply_directive(cf, &directive, conf);
    }

    /*
     * restore reads_fields, which "idempotency_fingerprint_body" sets: a
     * contract's "ignore=" applies only to JSON, not to form fields
     */

    conf->reads_fields = reads_fields;

    if (rc != NGX_OK || *text != '\0') {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                      "contract \"%s\" cannot be applied", file->name);
        return NGX_ERROR;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_apply_directive(ngx_conf_t *cf,
    struct contract_directive *directive, ngx_http_idempotency_loc_conf_t *conf)
{
    char               *rv;
    ngx_str_t           words[CONTRACT_WORDS_MAX];
    ngx_conf_t          line;
    ngx_uint_t          i;
    ngx_array_t         args;
    ngx_command_t      *cmd;
    struct idem_bytes  *word;

    for (i = 0; i < directive->count; i++) {
        word = &directive->words[i];

        if (ngx_http_idempotency_format(cf->pool, &words[i], word->len, "%*s",
                                        word->len, word->data)
            != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    for (cmd = ngx_http_idempotency_module.commands; cmd->name.len; cmd++) {
        if (i && ngx_http_idempotency_equal(&cmd->name, &words[0])) {
            break;
        }
    }

    if (cmd->name.len == 0) {
        return NGX_ERROR;
    }

    args = (ngx_array_t) ngx_http_idempotency_array(words);
    args.nelts = directive->count;

    line = *cf;
    line.args = &args;

    rv = cmd->set(&line, cmd, conf);

    /* "is duplicate" means that the block has its own directive, which wins */

    return (rv == NGX_CONF_OK
            || (rv != NGX_CONF_ERROR && ngx_strcmp(rv, "is duplicate") == 0))
           ? NGX_OK : NGX_ERROR;
}


/*
 * Warns if the location compares a JSON member that its contract ignores
 * because it changes between retries.  This can happen because the location's
 * directive replaces the contract's whole directive.
 */

ngx_int_t
ngx_http_idempotency_check_contract(ngx_conf_t *cf,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_str_t                   word, text, lost, all;
    ngx_uint_t                  i;
    const char                 *p;
    struct idem_pointer        *member;
    ngx_http_core_loc_conf_t   *clcf;
    struct contract_directive   directive;

    clcf = ngx_http_conf_get_module_loc_conf(cf, ngx_http_core_module);

    if (conf->jsonrpc) {
        ngx_str_set(&text, "/params/requestState");

        member = ngx_http_idempotency_pointer(cf, &text);
        if (member == NULL) {
            return NGX_ERROR;
        }

        conf->compares_rounds = ngx_http_idempotency_compares(&conf->body,
                                                              member);
    }

    if (conf->contract == NULL || clcf->name.len == 0 || clcf->noname) {
        return NGX_OK;
    }

    ngx_str_null(&lost);
    ngx_str_null(&all);

    for (p = conf->contract->text; idem_contract_next(&p, &directive); ) {

        for (i = 1; i < directive.count; i++) {
            word.data = (u_char *) directive.words[i].data;
            word.len = directive.words[i].len;

            if (!ngx_http_idempotency_after(&word, "ignore=", &text)) {
                continue;
            }

            member = ngx_http_idempotency_parse_pointer(cf, &text,
                                                    idem_pointer_parse_pattern);

            if (member == NULL
                || ngx_http_idempotency_append_word(cf, &all, &word) != NGX_OK
                || (ngx_http_idempotency_compares(&conf->body, member)
                    && ngx_http_idempotency_append_word(cf, &lost, &word)
                       != NGX_OK))
            {
                return NGX_ERROR;
            }
        }
    }

    if (lost.len) {
        ngx_http_idempotency_warn_of_block(cf, conf,
                     IDEM_WARN_CONTRACT_REPLACED, "%s\n\"%V\"%s",
                     conf->contract->name,
                     conf->body.only_count ? &all : &lost,
                     conf->body.only_count ? " in the place of \"only=\"" : "");
    }

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_compares(struct idem_body_rules *rules,
    struct idem_pointer *member)
{
    size_t  i;

    for (i = 0; i < rules->ignore_count; i++) {
        if (ngx_http_idempotency_is_within(member, rules->ignore[i])) {
            return 0;
        }
    }

    for (i = 0; i < rules->only_count; i++) {
        if (ngx_http_idempotency_is_within(member, rules->only[i])) {
            return 1;
        }
    }

    return rules->mode != IDEM_BODY_OFF && rules->only_count == 0;
}


static ngx_uint_t
ngx_http_idempotency_is_within(struct idem_pointer *inner,
    struct idem_pointer *outer)
{
    size_t  i;

    for (i = 0; i < outer->count; i++) {
        if (i == inner->count
            || ngx_strcmp(inner->tokens[i].data, outer->tokens[i].data) != 0)
        {
            return 0;
        }
    }

    return 1;
}
