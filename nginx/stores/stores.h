
/*
 * "idempotency_store": what nginx adds to the library's stores.
 */

#ifndef _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_
#define _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_


#include "../counters/counters.h"
#include "../../src/stores/doubts.h"
#include "../../src/stores/open.h"
#include "../../src/stores/on_server.h"


/* Why a store cannot be used, in one sentence. */
#define NGX_HTTP_IDEMPOTENCY_WHY_MAX         512


extern struct idem_loop  ngx_http_idempotency_loop;


/* capacity.c */

void ngx_http_idempotency_capacity_watch(ngx_http_idempotency_store_t *store);
ngx_int_t ngx_http_idempotency_store_usage(ngx_http_idempotency_store_t *store,
    uint64_t *used, uint64_t *limit);
ngx_int_t ngx_http_idempotency_capacity(ngx_http_idempotency_store_t *store,
    struct idem_capacity *cap);

/* directive.c */

char *ngx_http_idempotency_set_store(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf);

/* doctor.c */

void ngx_http_idempotency_find_doctor(void);
ngx_int_t ngx_http_idempotency_report_to_doctor(ngx_cycle_t *cycle);

/* encryption.c */

ngx_int_t ngx_http_idempotency_encryption_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);

/* handle.c */

ngx_int_t ngx_http_idempotency_store_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
ngx_int_t ngx_http_idempotency_stores_init_process(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf);
int ngx_http_idempotency_store_open(ngx_http_idempotency_store_t *store,
    ngx_log_t *log);
void ngx_http_idempotency_store_close(ngx_http_idempotency_store_t *store);

/* lmdb.c */

ngx_int_t ngx_http_idempotency_lmdb_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);

/* lmdb_namespace.c */

ngx_int_t ngx_http_idempotency_lmdb_claim(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);

/* log.c */

ngx_uint_t ngx_http_idempotency_store_log_level(
    ngx_http_idempotency_store_t *store, int status);
void ngx_http_idempotency_store_log(ngx_log_t *log, ngx_str_t *name,
    const char *sentence);
void ngx_http_idempotency_store_report(void *data, const char *sentence);
ngx_int_t ngx_http_idempotency_store_checked(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, int status, const char *why);

/* memory.c */

ngx_int_t ngx_http_idempotency_memory_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);

/* peek.c */

int ngx_http_idempotency_peek(ngx_http_idempotency_ctx_t *ctx,
    struct idem_id *id, ngx_http_idempotency_handler_pt done);
void ngx_http_idempotency_peek_cancel(ngx_http_idempotency_ctx_t *ctx);

/* uri.c */

ngx_int_t ngx_http_idempotency_store_parse(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);


#endif /* _NGX_HTTP_IDEMPOTENCY_STORES_H_INCLUDED_ */
