
/*
 * What is logged of a store.
 */

#include "stores.h"
#include "../../src/stores/report.h"


/* What is full or away fails every request: one line a minute is enough. */

ngx_uint_t
ngx_http_idempotency_store_log_level(ngx_http_idempotency_store_t *store,
    int status)
{
    if (store->trouble == status && ngx_time() - store->trouble_logged < 60) {
        return NGX_LOG_INFO;
    }

    store->trouble = status;
    store->trouble_logged = ngx_time();

    return NGX_LOG_ERR;
}


/* What a store has to say at run time; data is the store. */

void
ngx_http_idempotency_store_report(void *data, const char *sentence)
{
    ngx_http_idempotency_store_t  *store = data;

    ngx_http_idempotency_store_log(ngx_cycle->log, &store->name, sentence);
}


/*
 * A new store is no error.  But its path may be mistyped, so that notice also
 * goes to a stock "error_log", which shows only errors.
 */

void
ngx_http_idempotency_store_log(ngx_log_t *log, ngx_str_t *name,
    const char *sentence)
{
    ngx_log_t   copy;
    ngx_uint_t  level;

    level = ngx_strstr(sentence, IDEM_REPORT_NEW_STORE) ? NGX_LOG_NOTICE
                                                        : NGX_LOG_ERR;
    copy = *log;

    if (copy.log_level == NGX_LOG_ERR || copy.log_level == NGX_LOG_WARN) {
        copy.log_level = level;
    }

    ngx_log_error(level, &copy, 0, "idempotency store \"%V\": %s", name,
                  sentence);
}


/* What the library says of a store while the configuration is read. */

ngx_int_t
ngx_http_idempotency_store_checked(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, int status, const char *why)
{
    if (status == IDEM_OK) {
        return NGX_OK;
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "idempotency store \"%V\" cannot be used: %s",
                       &store->name, *why ? why : idem_strerror(status));
    return NGX_ERROR;
}
