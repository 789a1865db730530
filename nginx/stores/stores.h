
/*
 * "idempotency_store", and what a kind of store brings to it.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_


#include "../counters/counters.h"


/* Why a store cannot be used, in one sentence. */
#define NGX_HTTP_IDEMPOTENCY_WHY_MAX         512


struct ngx_http_idempotency_store_kind_s {
    ngx_str_t   *schemes;  /* up to an empty one */
    char        *usage;    /* of the URI */
    char        *options;
    char        *sizes;    /* NULL: it has no "size" */
    off_t        min_size;
    off_t        max_size;
    size_t       default_size;

    /*
     * What stands between store->scheme and "?"; NULL: nothing may.  NGX_OK
     * or NGX_ERROR.
     */
    ngx_int_t  (*address)(ngx_conf_t *cf, ngx_http_idempotency_store_t *store,
                   ngx_str_t *address);

    /*
     * An option that not every store has; NULL: there is none.  NGX_OK,
     * NGX_DECLINED (no such option), NGX_BUSY (a duplicate), or NGX_ERROR,
     * which it has logged.
     */
    ngx_int_t  (*option)(ngx_conf_t *cf, ngx_http_idempotency_store_t *store,
                   ngx_str_t *option);

    /* While the configuration is read; logs what is wrong. */
    ngx_int_t  (*prepare)(ngx_conf_t *cf,
                   ngx_http_idempotency_store_t *store);

    /* Opens store->env.store in a worker; logs what is wrong. */
    int        (*open)(ngx_http_idempotency_store_t *store, ngx_log_t *log);

    /*
     * How full an open store is, in bytes, and its limit, or 0 if it has none;
     * NULL: nobody can say.  NGX_OK or NGX_DECLINED.
     */
    ngx_int_t  (*room)(ngx_http_idempotency_store_t *store, uint64_t *used,
                   uint64_t *limit);
};


extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_lmdb_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_memory_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_postgres_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_redis_store;


/* directive.c */

char *ngx_http_idempotency_set_store(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);

/* encryption.c */

ngx_int_t ngx_http_idempotency_encryption_option(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *option);
ngx_int_t ngx_http_idempotency_encryption_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
int ngx_http_idempotency_encryption_open(ngx_http_idempotency_store_t *store);

/* handle.c */

ngx_int_t ngx_http_idempotency_store_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
int ngx_http_idempotency_store_open(ngx_http_idempotency_store_t *store,
    ngx_log_t *log);
void ngx_http_idempotency_store_close(ngx_http_idempotency_store_t *store);
ngx_int_t ngx_http_idempotency_store_usage(ngx_http_idempotency_store_t *store,
    uint64_t *used, uint64_t *limit);

/* log.c */

ngx_uint_t ngx_http_idempotency_store_log_level(
    ngx_http_idempotency_store_t *store, int status);
void ngx_http_idempotency_store_report(void *data, const char *sentence);
ngx_int_t ngx_http_idempotency_store_checked(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, int status, const char *why);

/* loop.c */

struct idem_loop *ngx_http_idempotency_loop(void);

/* server.c */

ngx_int_t ngx_http_idempotency_server_address(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address);
ngx_int_t ngx_http_idempotency_server_address_if_any(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address);
ngx_int_t ngx_http_idempotency_server_option(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *option);


#endif /* _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_ */
