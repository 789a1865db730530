
/*
 * Warns of a directive that has no effect in any guarded location.  "idem
 * serve" repeats a general setting in each location, so repetitions of a
 * directive with the same value count as one directive.
 */


#include "setup.h"
#include "../../src/base/bytes.h"
#include "../../src/warnings/idle.h"


static void ngx_http_idempotency_check_general_only(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf);
static struct idem_setting_use ngx_http_idempotency_describe_use(
    ngx_http_idempotency_watch_t *watch);
static ngx_uint_t ngx_http_idempotency_is_unused(
    ngx_http_idempotency_main_conf_t *mcf, const struct idem_idle_rule *rule,
    size_t offset);


#define ngx_http_idempotency_given_value(use, offset)                         \
    (*(const uint64_t *) ((const char *) (use).given + (offset)))


void
ngx_http_idempotency_check_idle(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    const struct idem_setting    *row;
    const struct idem_idle_rule  *rule;

    for (rule = idem_idle_rules; rule->name; rule++) {
        row = idem_setting_find(IDEM_HOST_MODULE, idem_bytes_of(rule->name));

        if (row && ngx_http_idempotency_is_unused(mcf, rule, row->offset)) {
            ngx_http_idempotency_warn_of_block(cf, NULL, IDEM_WARN_SETTING_IDLE,
                                               "idempotency_%s\n%s",
                                               rule->name, rule->detail);
        }
    }

    ngx_http_idempotency_check_general_only(cf, mcf);
}


/*
 * Warns if a route that stops double submits inherits the "only=" option from
 * an outer level.  That option is ignored for requests without a key;
 * request/body.c explains why.
 */

static void
ngx_http_idempotency_check_general_only(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_http_idempotency_watch_t     *watch;
    ngx_http_idempotency_loc_conf_t  *conf;

    for (watch = mcf->watches; watch; watch = watch->next) {
        conf = watch->conf;

        if (conf->settings.stops_double_submits && conf->has_general_body
            && conf->body.only_count)
        {
            ngx_http_idempotency_warn_of_block(cf, NULL,
                IDEM_WARN_OPTION_IGNORED,
                "\nan \"only=\" that is not set on the route itself does not "
                "apply to requests without a key, so their whole bodies are "
                "compared; on each route that stops double submits, set "
                "fingerprint-body (\"idempotency_fingerprint_body\") again, "
                "with or without \"only=\"");
            return;
        }
    }
}


void
ngx_http_idempotency_check_pointer(ngx_conf_t *cf, ngx_str_t *text)
{
    if (idem_has_foreign_pointer(ngx_http_idempotency_bytes(text))
        && !ngx_http_idempotency_will_warn(cf, IDEM_WARN_POINTER_FOREIGN, text))
    {
        ngx_http_idempotency_warn_of_directive(cf, 0, IDEM_WARN_POINTER_FOREIGN,
                                               "%V", text);
    }
}


/*
 * Returns 1 if some value of the setting has no effect in any location that has
 * this value.
 */

static ngx_uint_t
ngx_http_idempotency_is_unused(ngx_http_idempotency_main_conf_t *mcf,
    const struct idem_idle_rule *rule, size_t offset)
{
    uint64_t                       value, used;
    struct idem_setting_use        use;
    ngx_http_idempotency_watch_t  *watch, *other;

    used = IDEM_UNSET;

    for (watch = mcf->watches; watch; watch = watch->next) {
        use = ngx_http_idempotency_describe_use(watch);
        value = ngx_http_idempotency_given_value(use, offset);

        if (value == used || !rule->is_idle(&use)) {
            continue;
        }

        for (other = mcf->watches; other; other = other->next) {
            use = ngx_http_idempotency_describe_use(other);

            if (ngx_http_idempotency_given_value(use, offset) == value
                && !rule->is_idle(&use))
            {
                break;
            }
        }

        if (other == NULL) {
            return 1;
        }

        used = value;
    }

    return 0;
}


static struct idem_setting_use
ngx_http_idempotency_describe_use(ngx_http_idempotency_watch_t *watch)
{
    ngx_http_idempotency_loc_conf_t  *conf;

    conf = watch->conf;

    return (struct idem_setting_use) {
        .given = &(conf->contract ? conf->plain : conf)->given->settings,
        .final = conf->rules.settings,
        .asks = (conf->in_doubt == IDEM_HTTP_DOUBT_ASK)
    };
}
