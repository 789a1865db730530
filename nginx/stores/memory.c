
/*
 * Provides the region of a memory store, which belongs to a configuration
 * cycle.
 *
 * The memory is a memfd and not one of nginx's zones.  A descriptor outlives a
 * reload, a replaced module, and the exec() of a new binary, and it is found
 * again by its name: keys are forgotten when nginx stops, and only then.
 */


#include "stores.h"

#include <sys/mman.h>


static ngx_fd_t ngx_http_idempotency_find_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_create_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_check_memory(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_adopt_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_fd_t fd);
static ngx_int_t ngx_http_idempotency_map(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static void ngx_http_idempotency_unmap(void *data);


/* Finds the store's memory or makes it, and maps it into this cycle. */

ngx_int_t
ngx_http_idempotency_memory_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    ngx_fd_t             fd;
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(cf->cycle->pool, 0);
    if (cln == NULL) {
        return NGX_ERROR;
    }

    cln->handler = ngx_http_idempotency_unmap;
    cln->data = store;

    fd = ngx_http_idempotency_find_fd(cf, store);

    if (fd == NGX_INVALID_FILE) {
        return ngx_http_idempotency_create_fd(cf, store);
    }

    return ngx_http_idempotency_adopt_fd(cf, store, fd);
}


/* proc(5): the link of a memfd's descriptor is "/memfd:NAME (deleted)" */

static ngx_fd_t
ngx_http_idempotency_find_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    u_char      wanted[NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX + 64];
    u_char      link[NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX + 64];
    u_char      path[sizeof("/proc/self/fd/") + NAME_MAX];
    size_t      len;
    ssize_t     n;
    ngx_fd_t    fd;
    ngx_dir_t   dir;
    ngx_str_t   name;

    len = ngx_sprintf(wanted, "/memfd:idempotency:%V (deleted)", &store->name)
          - wanted;

    ngx_str_set(&name, "/proc/self/fd");

    if (ngx_open_dir(&name, &dir) == NGX_ERROR) {
        ngx_conf_log_error(NGX_LOG_ERR, cf, ngx_errno,
                           ngx_open_dir_n " \"%V\" failed (is /proc mounted?), "
                           "so a store that is in use already cannot be found",
                           &name);
        return NGX_INVALID_FILE;
    }

    fd = NGX_INVALID_FILE;

    while (fd == NGX_INVALID_FILE && ngx_read_dir(&dir) == NGX_OK) {

        *ngx_sprintf(path, "/proc/self/fd/%s", ngx_de_name(&dir)) = '\0';

        n = readlink((char *) path, (char *) link, sizeof(link));

        if (n == (ssize_t) len && ngx_memcmp(link, wanted, len) == 0) {
            fd = ngx_atoi(ngx_de_name(&dir), ngx_de_namelen(&dir));
        }
    }

    (void) ngx_close_dir(&dir);

    return fd;
}


static ngx_int_t
ngx_http_idempotency_create_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    int        status;
    u_char     name[NGX_HTTP_IDEMPOTENCY_STORE_NAME_MAX + 64];
    ngx_err_t  err;

    if (ngx_http_idempotency_check_memory(cf, store) != NGX_OK) {
        return NGX_ERROR;
    }

    *ngx_sprintf(name, "idempotency:%V", &store->name) = '\0';

    /* not closed on exec(): a new binary finds it */

    store->fd = memfd_create((char *) name, 0);

    if (store->fd == NGX_INVALID_FILE) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "memfd_create() for idempotency store \"%V\" "
                           "failed", &store->name);
        return NGX_ERROR;
    }

    /* memory that is missing must be missed now, and not by a SIGBUS later */

    if (ngx_test_config) {
        err = (ftruncate(store->fd, store->parsed.size) == -1) ? ngx_errno : 0;

    } else {
        err = posix_fallocate(store->fd, 0, store->parsed.size);
    }

    if (err) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, err,
                           "cannot get %uz bytes for idempotency store \"%V\", "
                           "give it a smaller \"size\"",
                           store->parsed.size, &store->name);
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_map(cf, store) != NGX_OK) {
        return NGX_ERROR;
    }

    status = idem_memory_format(store->region, store->parsed.size,
                                ngx_http_idempotency_bytes(&store->name));

    if (status != IDEM_OK) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "cannot make idempotency store \"%V\": %s",
                           &store->name, idem_strerror(status));
        return NGX_ERROR;
    }

    if (!ngx_test_config) {
        idem_memory_use_huge_pages(store->region, store->parsed.size);
    }

    ngx_log_error(NGX_LOG_NOTICE, cf->log, 0,
                  "idempotency store \"%V\": its keys are kept only in the "
                  "memory of this machine, and are lost when nginx stops",
                  &store->name);

    return NGX_OK;
}


/*
 * Where memory is short, posix_fallocate() does not fail: the system kills
 * processes until there is some.  A test of the configuration takes none, and
 * nginx may run with this store already: only what can never be had is refused.
 */

static ngx_int_t
ngx_http_idempotency_check_memory(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    uint64_t                 most;
    struct idem_memory_room  room;

    idem_memory_room(&room);

    /* the last of it is left to others */

    most = ngx_test_config ? room.bytes_total
                           : room.bytes_free - room.bytes_free / 16;

    if (store->parsed.size <= most) {
        return NGX_OK;
    }

    ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                       "cannot get %uz bytes for idempotency store \"%V\", "
                       "only %uL are available, give the store a smaller "
                       "\"size\"",
                       store->parsed.size, &store->name, most);
    return NGX_ERROR;
}


static ngx_int_t
ngx_http_idempotency_adopt_fd(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_fd_t fd)
{
    int              status;
    struct stat      st;

    if (fstat(fd, &st) == -1) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "fstat() of idempotency store \"%V\" failed",
                           &store->name);
        return NGX_ERROR;
    }

    if ((size_t) st.st_size != store->parsed.size) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "the size of idempotency store \"%V\" cannot be "
                           "changed from %OK to %uzK while nginx runs, "
                           "because it would lose all keys; keep "
                           "\"size=%OK\", rename the store, or stop and start "
                           "nginx",
                           &store->name, st.st_size / 1024,
                           store->parsed.size / 1024, st.st_size / 1024);
        return NGX_ERROR;
    }

    /*
     * On a reload the descriptor is the old cycle's, which will close it.  A
     * new binary has inherited it, and it is nobody's.
     */

    store->fd = ngx_is_init_cycle(cf->cycle->old_cycle) ? fd : dup(fd);

    if (store->fd == NGX_INVALID_FILE) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "dup() for idempotency store \"%V\" failed",
                           &store->name);
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_map(cf, store) != NGX_OK) {
        return NGX_ERROR;
    }

    status = idem_memory_check(store->region, store->parsed.size);

    if (status != IDEM_OK) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "idempotency store \"%V\" was made by another "
                           "version of this module and cannot be used by this "
                           "one: %s; rename the store, or stop and start nginx",
                           &store->name, idem_strerror(status));
        return NGX_ERROR;
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_map(ngx_conf_t *cf, ngx_http_idempotency_store_t *store)
{
    void  *p;

    /* there is room for a multiple of a huge page, and it is free again */

    p = mmap(NULL, store->parsed.size + IDEM_MEMORY_HUGE_PAGE, PROT_NONE,
             MAP_PRIVATE|MAP_ANONYMOUS|MAP_NORESERVE, -1, 0);

    if (p != MAP_FAILED) {
        (void) munmap(p, store->parsed.size + IDEM_MEMORY_HUGE_PAGE);
        p = ngx_align_ptr(p, IDEM_MEMORY_HUGE_PAGE);

    } else {
        p = NULL;
    }

    p = mmap(p, store->parsed.size, PROT_READ|PROT_WRITE, MAP_SHARED,
             store->fd, 0);

    if (p == MAP_FAILED) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "mmap() of idempotency store \"%V\" failed",
                           &store->name);
        return NGX_ERROR;
    }

    store->region = p;

#ifdef MADV_HUGEPAGE

    /*
     * A large store is looked up at random, and then costs most in address
     * translation.  It takes effect where the system allows huge pages for
     * shared memory, and is no condition.
     */

    (void) madvise(p, store->parsed.size, MADV_HUGEPAGE);

#endif

    return NGX_OK;
}


static void
ngx_http_idempotency_unmap(void *data)
{
    ngx_http_idempotency_store_t  *store = data;

    if (store->region) {
        (void) munmap(store->region, store->parsed.size);
        store->region = NULL;
    }

    if (store->fd != NGX_INVALID_FILE) {
        (void) close(store->fd);
        store->fd = NGX_INVALID_FILE;
    }
}
