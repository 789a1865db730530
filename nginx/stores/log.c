
/* Logs the errors and messages of stores. */

#include "stores.h"
#include "../../src/stores/report.h"


/*
 * Returns the log level for a store's error.  A full or unreachable store fails
 * every request, so a repeated error gets NGX_LOG_ERR only once a minute.
 */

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


/* Logs a message from a store at run time.  data points to the store. */

void
ngx_http_idempotency_store_report(void *data, const char *sentence)
{
    ngx_http_idempotency_store_t  *store = data;

    ngx_http_idempotency_store_log(ngx_cycle->log, &store->name, sentence);
}


/*
 * Logs a store's message as an error, but the creation of a new store as a
 * notice.  A new store may be due to a mistyped path.  So that notice is
 * written even to a default "error_log", which shows only errors.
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


/*
 * Handles a library status while the configuration is read.  Unless it is
 * IDEM_OK, logs why the store cannot be used, and returns NGX_ERROR.
 */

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
