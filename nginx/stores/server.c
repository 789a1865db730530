
/*
 * The stores on servers: PostgreSQL; and Redis alone, with Sentinels or as a
 * cluster.  No server need be there when nginx starts.
 *
 * The library reads their URI.  It is not logged: it may hold a password.
 */

#include "stores.h"


/* The library's options for them have the same members. */

#define ngx_http_idempotency_server_options(store)                            \
    { .uri = (char *) (store)->uri.data,                                      \
      .loop = (store)->env.loop,                                              \
      .timeout_ms = (store)->timeout,                                         \
      .report = ngx_http_idempotency_store_report,                            \
      .connected = ngx_http_idempotency_store_connected,                      \
      .report_data = (store) }


static ngx_int_t ngx_http_idempotency_server_address(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address);
static ngx_int_t ngx_http_idempotency_server_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_server_check(ngx_conf_t *cf, void *data);
static int ngx_http_idempotency_postgres_check(
    ngx_http_idempotency_store_t *store, char *why, size_t len);
static int ngx_http_idempotency_postgres_open(
    ngx_http_idempotency_store_t *store, char *why, size_t len);
static int ngx_http_idempotency_postgres_room(struct idem_store *store,
    uint64_t *used, uint64_t *limit);
static int ngx_http_idempotency_redis_check(ngx_http_idempotency_store_t *store,
    char *why, size_t len);
static int ngx_http_idempotency_redis_open(ngx_http_idempotency_store_t *store,
    char *why, size_t len);
static int ngx_http_idempotency_redis_room(struct idem_store *store,
    uint64_t *used, uint64_t *limit);


static char  *ngx_http_idempotency_postgres_schemes[] = {
    "postgres://",
    "postgresql://",
    NULL
};

const ngx_http_idempotency_store_kind_t  ngx_http_idempotency_postgres_store = {
    .type = NGX_HTTP_IDEMPOTENCY_SERVER,
    .schemes = ngx_http_idempotency_postgres_schemes,
    .usage = "\"postgres://USER@HOST:PORT/DATABASE\"",
    .address = ngx_http_idempotency_server_address,
    .check = ngx_http_idempotency_postgres_check,
    .prepare = ngx_http_idempotency_server_prepare,
    .open = ngx_http_idempotency_postgres_open,
    .room = ngx_http_idempotency_postgres_room
};


static char  *ngx_http_idempotency_redis_schemes[] = {
    "redis://",
    "rediss://",
    "redis+sentinel://",
    "rediss+sentinel://",
    "redis+cluster://",
    "rediss+cluster://",
    "valkey://",
    "valkeys://",
    "valkey+sentinel://",
    "valkeys+sentinel://",
    "valkey+cluster://",
    "valkeys+cluster://",
    "unix:",
    NULL
};

const ngx_http_idempotency_store_kind_t  ngx_http_idempotency_redis_store = {
    .type = NGX_HTTP_IDEMPOTENCY_SERVER,
    .schemes = ngx_http_idempotency_redis_schemes,
    .usage = "\"redis://HOST:PORT/DATABASE\", "
             "\"redis+sentinel://HOST,HOST/NAME\", "
             "\"redis+cluster://HOST,HOST\" or \"unix:PATH\"",
    .address = ngx_http_idempotency_server_address,
    .check = ngx_http_idempotency_redis_check,
    .prepare = ngx_http_idempotency_server_prepare,
    .open = ngx_http_idempotency_redis_open,
    .room = ngx_http_idempotency_redis_room
};


/* The URI as it is written, up to its options. */

static ngx_int_t
ngx_http_idempotency_server_address(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address)
{
    /* only libpq has a default */

    if (address->len == 0
        && store->kind != &ngx_http_idempotency_postgres_store)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_format(cf->pool, &store->uri,
                                       store->scheme.len + address->len, "%V%V",
                                       &store->scheme, address);
}


/* An option that is not ours is left to the library, which may refuse it. */

ngx_int_t
ngx_http_idempotency_server_option(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *option)
{
    ngx_str_t  uri;

    uri = store->uri;

    return ngx_http_idempotency_format(cf->pool, &store->uri,
                                       uri.len + 1 + option->len, "%V%c%V",
                                       &uri,
                                       ngx_strchr(uri.data, '?') ? '&' : '?',
                                       option);
}


static ngx_int_t
ngx_http_idempotency_server_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    if (ngx_process == NGX_PROCESS_SIGNALLER) {
        /* "nginx -s stop" must not fail because of a store */
        return NGX_OK;
    }

    /* keys and certificates are read by workers */

    return ngx_http_idempotency_as_worker(cf, ngx_http_idempotency_server_check,
                                          store);
}


static ngx_int_t
ngx_http_idempotency_server_check(ngx_conf_t *cf, void *data)
{
    ngx_http_idempotency_store_t *store = data;

    int   status;
    char  why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];

    status = store->kind->check(store, why, sizeof(why));

    return ngx_http_idempotency_store_checked(cf, store, status, why);
}


static int
ngx_http_idempotency_postgres_check(ngx_http_idempotency_store_t *store,
    char *why, size_t len)
{
    struct idem_postgres_options  options =
                                     ngx_http_idempotency_server_options(store);

    return idem_postgres_check(&options, why, len);
}


static int
ngx_http_idempotency_postgres_open(ngx_http_idempotency_store_t *store,
    char *why, size_t len)
{
    struct idem_postgres_options  options =
                                     ngx_http_idempotency_server_options(store);

    return idem_postgres_open(&options, &store->env.store, why, len);
}


static int
ngx_http_idempotency_postgres_room(struct idem_store *store, uint64_t *used,
    uint64_t *limit)
{
    int                         status;
    struct idem_postgres_usage  usage;

    status = idem_postgres_usage(store, &usage);

    if (status == IDEM_OK) {
        *used = usage.bytes_used;
        *limit = 0;
    }

    return status;
}


static int
ngx_http_idempotency_redis_check(ngx_http_idempotency_store_t *store, char *why,
    size_t len)
{
    struct idem_redis_options  options =
                                     ngx_http_idempotency_server_options(store);

    return idem_redis_check(&options, why, len);
}


static int
ngx_http_idempotency_redis_open(ngx_http_idempotency_store_t *store, char *why,
    size_t len)
{
    struct idem_redis_options  options =
                                     ngx_http_idempotency_server_options(store);

    return idem_redis_open(&options, &store->env.store, why, len);
}


static int
ngx_http_idempotency_redis_room(struct idem_store *store, uint64_t *used,
    uint64_t *limit)
{
    int                      status;
    struct idem_redis_usage  usage;

    status = idem_redis_usage(store, &usage);

    if (status == IDEM_OK) {
        *used = usage.bytes_used;
        *limit = usage.bytes_total;
    }

    return status;
}
