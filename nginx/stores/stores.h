
/*
 * "idempotency_store", and what a kind of store brings to it.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_


#include "../counters/counters.h"


/* Why a store cannot be used, in one sentence. */
#define NGX_HTTP_IDEMPOTENCY_WHY_MAX         512


#define NGX_HTTP_IDEMPOTENCY_MEMORY   0x01
#define NGX_HTTP_IDEMPOTENCY_LMDB     0x02
#define NGX_HTTP_IDEMPOTENCY_SERVER   0x04


struct ngx_http_idempotency_store_kind_s {
    ngx_uint_t      type;        /* one of the above */
    char          **schemes;     /* up to a NULL */
    char           *usage;       /* of the URI */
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

    /* While the configuration is read; logs what is wrong. */
    ngx_int_t  (*prepare)(ngx_conf_t *cf,
                   ngx_http_idempotency_store_t *store);

    /* Of a store on a server: is its URI of use?  As open() otherwise. */
    int (*check)(ngx_http_idempotency_store_t *store, char *why, size_t len);

    /* Opens store->env.store in a worker.  A library status; may fill why. */
    int (*open)(ngx_http_idempotency_store_t *store, char *why, size_t len);

    /* The bytes in use, and the limit or 0.  A library status. */
    int (*room)(struct idem_store *store, uint64_t *used, uint64_t *limit);

    /* Lowers the limit to what the disk allows; may be NULL. */
    void (*fit)(ngx_http_idempotency_store_t *store, uint64_t used,
        uint64_t *limit);

    /* The bytes that a record takes; NULL: they are measured instead. */
    size_t (*footprint)(size_t payload);
};


/* The most that LMDB keeps for running requests: idem_lmdb_room_kept(). */
#define NGX_HTTP_IDEMPOTENCY_LMDB_RESERVE  ((uint64_t) 16384 * ngx_pagesize)


/* How full a store is, and will be. */

typedef struct {
    uint64_t        used;
    uint64_t        limit;
    ngx_uint_t      filling;     /* it is 80% full */

    ngx_uint_t      measured;    /* the rate is known, and so are: */
    uint64_t        needed;      /* at the current rate and ttl */
    ngx_uint_t      too_small;
    time_t          full_in;     /* if it is too small */

    ngx_str_t       advice;      /* empty unless filling or too small */
    u_char          text[128];
} ngx_http_idempotency_capacity_t;


extern struct idem_loop  ngx_http_idempotency_loop;

extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_lmdb_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_memory_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_postgres_store;
extern const ngx_http_idempotency_store_kind_t
    ngx_http_idempotency_redis_store;


/* capacity.c */

void ngx_http_idempotency_capacity_watch(ngx_http_idempotency_store_t *store);
ngx_int_t ngx_http_idempotency_store_usage(ngx_http_idempotency_store_t *store,
    uint64_t *used, uint64_t *limit);
ngx_int_t ngx_http_idempotency_capacity(ngx_http_idempotency_store_t *store,
    ngx_http_idempotency_capacity_t *cap);

/* directive.c */

char *ngx_http_idempotency_set_store(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);

/* encryption.c */

ngx_int_t ngx_http_idempotency_encryption_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
int ngx_http_idempotency_encryption_open(ngx_http_idempotency_store_t *store);

/* handle.c */

ngx_int_t ngx_http_idempotency_store_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
ngx_int_t ngx_http_idempotency_stores_init_process(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf);
int ngx_http_idempotency_store_open(ngx_http_idempotency_store_t *store,
    ngx_log_t *log);
void ngx_http_idempotency_store_close(ngx_http_idempotency_store_t *store);

/* lmdb_namespace.c */

ngx_int_t ngx_http_idempotency_lmdb_claim(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);

/* log.c */

ngx_uint_t ngx_http_idempotency_store_log_level(
    ngx_http_idempotency_store_t *store, int status);
void ngx_http_idempotency_store_report(void *data, const char *sentence);
ngx_int_t ngx_http_idempotency_store_checked(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, int status, const char *why);

/* parameters.c */

char *ngx_http_idempotency_store_option(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *option);

/* server.c */

ngx_int_t ngx_http_idempotency_server_option(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *option);

/* peek.c */

int ngx_http_idempotency_peek(ngx_http_idempotency_ctx_t *ctx,
    struct idem_id *id, ngx_http_idempotency_handler_pt done);
void ngx_http_idempotency_peek_cancel(ngx_http_idempotency_ctx_t *ctx);


#endif /* _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_ */
