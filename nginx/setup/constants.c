
/*
 * A scope may use a variable to which "set" assigns a constant.  nginx may skip
 * that "set", for example after a "break".  This file decides, for
 * scope/skipped.c, whether skipping is harmless.
 *
 * Skipping is harmless if the constant is not needed to keep apart locations
 * that share a store.  The scope is then used without the constant, so that its
 * existing records are found.  But other gateways on the store may use other
 * constants.  So unless the store is in memory, the scope must also contain the
 * caller's credential, which keeps different callers apart.
 */


#include "setup.h"


#define ngx_http_idempotency_is_constant(set)                                 \
    ((set)->value && (set)->value->lengths == NULL)

#define ngx_http_idempotency_each_set(set, conf)                              \
    for ((set) = (conf)->assignments.elts;                                    \
         (set) && (set) != (ngx_http_idempotency_assignment_t *)              \
                           (conf)->assignments.elts + (conf)->assignments.nelts; \
         (set)++)


/* One "set" of a constant, and an expression that may depend on it. */
typedef struct {
    ngx_conf_t                             *cf;
    ngx_http_variable_t                    *variables;
    ngx_http_idempotency_verified_store_t  *blocks;  /* servers and locations */
    ngx_uint_t                              nblocks;

    /* the block whose scope or namespace is being checked */
    ngx_http_idempotency_loc_conf_t        *conf;
    ngx_http_complex_value_t               *expression;
    ngx_http_idempotency_loc_conf_t        *owner;   /* has the "set" */
    ngx_http_idempotency_assignment_t      *set;
} ngx_http_idempotency_constant_t;


static ngx_int_t ngx_http_idempotency_check_expression(
    ngx_http_idempotency_constant_t *c);
static ngx_int_t ngx_http_idempotency_judge_constant(
    ngx_http_idempotency_constant_t *c);
static ngx_uint_t ngx_http_idempotency_is_affix(
    ngx_http_idempotency_constant_t *c);
static ngx_uint_t ngx_http_idempotency_is_fixed(
    ngx_http_idempotency_constant_t *c, ngx_uint_t index);
static ngx_uint_t ngx_http_idempotency_separates_locations(
    ngx_http_idempotency_constant_t *c);
static ngx_int_t ngx_http_idempotency_credential_index(
    ngx_http_idempotency_constant_t *c);
static void ngx_http_idempotency_warn_if_skipped(
    ngx_http_idempotency_constant_t *c, char *consequence);
static ngx_uint_t ngx_http_idempotency_may_skip(
    ngx_http_idempotency_constant_t *c);
static ngx_uint_t ngx_http_idempotency_may_read(
    ngx_http_idempotency_constant_t *c, ngx_uint_t index, ngx_uint_t depth);
static ngx_http_idempotency_assignment_t *ngx_http_idempotency_last_set(
    ngx_http_idempotency_loc_conf_t *conf, ngx_uint_t index);
static ngx_uint_t ngx_http_idempotency_gives_same(
    ngx_http_idempotency_constant_t *c, ngx_http_idempotency_loc_conf_t *conf);
static ngx_uint_t ngx_http_idempotency_may_claim(
    ngx_http_idempotency_loc_conf_t *conf);


/*
 * Call it before ngx_http_idempotency_finish_origins().  This check needs all
 * blocks in mcf->verified, and that function removes some.
 */

ngx_int_t
ngx_http_idempotency_check_constants(ngx_conf_t *cf)
{
    ngx_uint_t                         i, n;
    ngx_http_complex_value_t          *scopes[NGX_HTTP_IDEMPOTENCY_SCOPES];
    ngx_http_core_main_conf_t         *cmcf;
    ngx_http_idempotency_constant_t    c = { .cf = cf };
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    cmcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_core_module);

    c.variables = cmcf->variables.elts;
    c.blocks = mcf->verified.elts;
    c.nblocks = mcf->verified.nelts;

    for (i = 0; i < c.nblocks; i++) {
        c.conf = c.blocks[i].conf;

        if (c.conf->store == NULL || !ngx_http_idempotency_may_claim(c.conf)) {
            continue;
        }

        for (n = ngx_http_idempotency_list_scopes(c.conf, scopes); n; n--) {
            c.expression = scopes[n - 1];

            if (ngx_http_idempotency_check_expression(&c) != NGX_OK) {
                return NGX_ERROR;
            }
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_check_expression(ngx_http_idempotency_constant_t *c)
{
    for (c->owner = c->conf; c->owner; c->owner = c->owner->parent) {
        ngx_http_idempotency_each_set(c->set, c->owner) {

            if (ngx_http_idempotency_is_constant(c->set)
                && c->set->value->value.len
                && c->set == ngx_http_idempotency_last_set(c->conf,
                                                           c->set->index)
                && ngx_http_idempotency_judge_constant(c) != NGX_OK)
            {
                return NGX_ERROR;
            }
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_judge_constant(ngx_http_idempotency_constant_t *c)
{
    ngx_int_t                         credential;
    ngx_uint_t                       *index, is_named, is_read, is_shared;
    ngx_http_idempotency_harmless_t  *use;

    is_named = 0;
    is_read = 0;

    ngx_http_idempotency_each_variable(index, c->expression) {
        if (*index == c->set->index) {
            is_named = 1;

        } else {
            is_read |= ngx_http_idempotency_may_read(c, *index, 0);
        }
    }

    if (is_read) {
        ngx_http_idempotency_warn_if_skipped(c, "those requests get 500 if "
                                             "another variable in the scope or "
                                             "namespace depends on that "
                                             "\"set\"");
    }

    if (!is_named) {
        return NGX_OK;
    }

    is_shared = !c->conf->store->kind->in_region;
    credential = ngx_http_idempotency_credential_index(c);

    if ((is_shared && credential == NGX_DECLINED)
        || !ngx_http_idempotency_is_affix(c)
        || ngx_http_idempotency_separates_locations(c))
    {
        ngx_http_idempotency_warn_if_skipped(c, "those requests can get 500, "
                                             "because callers might share "
                                             "their keys");
        return NGX_OK;
    }

    if (is_shared) {
        ngx_http_idempotency_warn_if_skipped(c, "that value therefore does "
                                 "not separate their keys from those of other "
                                 "gateways on this store, and requests without "
                                 "a credential get 500");
    }

    if (c->set->harmless == NULL) {
        c->set->harmless = ngx_array_create(c->cf->pool, 1, sizeof(*use));
    }

    use = c->set->harmless ? ngx_array_push(c->set->harmless) : NULL;
    if (use == NULL) {
        return NGX_ERROR;
    }

    use->expression = c->expression;
    use->store = c->conf->store;
    use->credential = is_shared ? credential : NGX_DECLINED;

    return NGX_OK;
}


/*
 * Is the constant of c->set a prefix or suffix of the variables that name the
 * caller in c->expression? Between two of those variables, it might be needed
 * as a separator.  Returns 0 if there are no such variables, unless the
 * expression is an "idempotency_namespace".
 */

static ngx_uint_t
ngx_http_idempotency_is_affix(ngx_http_idempotency_constant_t *c)
{
    ngx_uint_t  *index, has_caller, is_suffix;

    has_caller = 0;
    is_suffix = 0;

    ngx_http_idempotency_each_variable(index, c->expression) {

        if (*index == c->set->index) {
            is_suffix = has_caller;

        } else if (!ngx_http_idempotency_is_place(&c->variables[*index].name)
                   && !ngx_http_idempotency_is_fixed(c, *index))
        {
            if (is_suffix) {
                return 0;
            }

            has_caller = 1;
        }
    }

    return (has_caller || c->expression == c->conf->key_space)
           && ngx_http_idempotency_is_fixed(c, c->set->index);
}


/*
 * Does every "set" of this variable assign a constant, independently of any
 * "if"?  If not, a retry could get a different scope than the first attempt.
 */

static ngx_uint_t
ngx_http_idempotency_is_fixed(ngx_http_idempotency_constant_t *c,
    ngx_uint_t index)
{
    ngx_uint_t                          i, is_set;
    ngx_http_idempotency_assignment_t  *set;

    is_set = 0;

    for (i = 0; i < c->nblocks; i++) {
        ngx_http_idempotency_each_set(set, c->blocks[i].conf) {

            if (set->index != index) {
                continue;
            }

            if (!ngx_http_idempotency_is_constant(set) || set->branch
                || set->follows_if_break
                || (set->is_else && c->blocks[i].conf->parent == NULL))
            {
                return 0;
            }

            is_set = 1;
        }
    }

    return is_set;
}


/*
 * If nginx skipped the "set" in c->set, could a caller in this location get the
 * same scope as a caller in another location?
 */

static ngx_uint_t
ngx_http_idempotency_separates_locations(ngx_http_idempotency_constant_t *c)
{
    ngx_uint_t                        i, has_separator;
    ngx_http_idempotency_loc_conf_t  *other;

    static const char  separators[] = " :/|,;.-";

    has_separator = c->expression == c->conf->scope->value
                    && strpbrk((char *) c->conf->scope->text.data, separators);

    for (i = 0; i < c->nblocks; i++) {
        other = c->blocks[i].conf;

        /*
         * also check an unguarded location that has its own scope, because a
         * request that is redirected there can get that scope
         */

        if (!ngx_http_idempotency_may_claim(other)
            || !(ngx_http_idempotency_same_store(c->conf, other)
                 || (other->store == NULL && other->scope_owner)))
        {
            continue;
        }

        if (ngx_http_idempotency_equal(&other->scope->text,
                                       &c->conf->scope->text)
            && (other->key_space || c->expression != c->conf->key_space)
            && ngx_http_idempotency_gives_same(c, other))
        {
            continue;
        }

        /*
         * A scope with a separator counts as distinct from a scope without one.
         * Even with an empty $tenant, "$tenant:$user" gives ":alice", which
         * differs from "alice".
         */

        if (!has_separator || other->fallback_scope || other->former_scope
            || other->scope_origin == NGX_HTTP_IDEMPOTENCY_FROM_UNKNOWN
            || strpbrk((char *) other->scope->text.data, separators))
        {
            return 1;
        }
    }

    return 0;
}


/*
 * Returns the index of the scope's variable that holds the caller's credential,
 * or NGX_DECLINED.
 */

static ngx_int_t
ngx_http_idempotency_credential_index(ngx_http_idempotency_constant_t *c)
{
    ngx_str_t                  name;
    ngx_uint_t                *index;
    ngx_http_complex_value_t  *scope;

    scope = (c->expression == c->conf->key_space) ? c->conf->scope->value
                                                  : c->expression;

    ngx_http_idempotency_each_variable(index, scope) {
        name = c->variables[*index].name;

        if (ngx_http_idempotency_key_is(name, "http_authorization")
            || ngx_http_idempotency_key_is(name, "http_x_api_key"))
        {
            return (ngx_int_t) *index;
        }
    }

    return NGX_DECLINED;
}


static void
ngx_http_idempotency_warn_if_skipped(ngx_http_idempotency_constant_t *c,
    char *consequence)
{
    if (!ngx_http_idempotency_may_skip(c)) {
        return;
    }

    ngx_http_idempotency_warn_of_block(c->cf, c->conf,
                                       IDEM_WARN_CONSTANT_SKIPPED, "%V\n%s",
                                       &c->variables[c->set->index].name,
                                       consequence);
}


static ngx_uint_t
ngx_http_idempotency_may_skip(ngx_http_idempotency_constant_t *c)
{
    ngx_http_idempotency_loc_conf_t  *server;

    for (server = c->owner; server->parent; server = server->parent) {
        /* void */
    }

    if (c->owner == server) {
        return c->set->follows_break && !c->conf->core->noname;
    }

    if (ngx_http_idempotency_gives_same(c, server)) {
        return 0;
    }

    /*
     * do not warn of a "limit_except POST" block, which usually just denies the
     * other methods
     */

    if (c->conf->core->noname) {
        return c->conf->core->lmt_excpt
               && (c->conf->parent->core->limit_except & NGX_HTTP_POST);
    }

    return c->set->follows_break || c->owner != c->conf
           || (c->conf->auth_vars
               && ngx_http_idempotency_last_set(server, c->set->index));
}


/*
 * May this variable depend on the variable that c->set assigns? Assumes yes for
 * a "map", whose inputs are not visible here.
 */

static ngx_uint_t
ngx_http_idempotency_may_read(ngx_http_idempotency_constant_t *c,
    ngx_uint_t index, ngx_uint_t depth)
{
    ngx_uint_t                          i, *inputs;
    ngx_hash_key_t                     *key;
    ngx_http_variable_t                *v;
    ngx_http_core_main_conf_t          *cmcf;
    ngx_http_idempotency_assignment_t  *set;

    /* limit the depth, because variables can depend on each other in a cycle */

    if (index == c->set->index || depth > 8) {
        return 1;
    }

    set = ngx_http_idempotency_last_set(c->conf, index);

    for (i = 0; set && i < set->inputs.nelts; i++) {
        inputs = set->inputs.elts;

        if (ngx_http_idempotency_may_read(c, inputs[i], depth + 1)) {
            return 1;
        }
    }

    cmcf = ngx_http_conf_get_module_main_conf(c->cf, ngx_http_core_module);
    key = cmcf->variables_keys->keys.elts;

    for (i = 0; set == NULL && i < cmcf->variables_keys->keys.nelts; i++) {
        v = key[i].value;

        if (ngx_http_idempotency_equal(&v->name, &c->variables[index].name)) {
            return (v->flags & NGX_HTTP_VAR_CHANGEABLE)
                   && !(v->flags & NGX_HTTP_VAR_WEAK);
        }
    }

    return 0;
}


/*
 * Returns the variable's last "set" in this block, or else in the nearest outer
 * block that has one, or NULL.
 */

static ngx_http_idempotency_assignment_t *
ngx_http_idempotency_last_set(ngx_http_idempotency_loc_conf_t *conf,
    ngx_uint_t index)
{
    ngx_http_idempotency_assignment_t  *set, *last;

    for (last = NULL; conf && last == NULL; conf = conf->parent) {
        ngx_http_idempotency_each_set(set, conf) {
            if (set->index == index) {
                last = set;
            }
        }
    }

    return last;
}


/*
 * In the block conf, does the variable's last "set" assign the same constant as
 * c->set?
 */

static ngx_uint_t
ngx_http_idempotency_gives_same(ngx_http_idempotency_constant_t *c,
    ngx_http_idempotency_loc_conf_t *conf)
{
    ngx_http_idempotency_assignment_t  *set;

    set = ngx_http_idempotency_last_set(conf, c->set->index);

    return set && ngx_http_idempotency_is_constant(set)
           && ngx_http_idempotency_equal(&set->value->value,
                                         &c->set->value->value);
}


/*
 * Can a key be claimed with this block's settings? A block without a content
 * handler counts only if it has its own Idem directives.  Inherited settings do
 * not count, because an internal redirect drops them.
 */

static ngx_uint_t
ngx_http_idempotency_may_claim(ngx_http_idempotency_loc_conf_t *conf)
{
    return !conf->status && (conf->core->handler || conf->own);
}
