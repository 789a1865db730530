
/*
 * Prevents gateways in different PID namespaces from sharing an LMDB directory.
 *
 * LMDB identifies readers by process id.  The workers of two containers have
 * the same few ids, and a worker whose id is already in use cannot open the
 * store.  So each master locks one byte of the directory, at an offset that
 * identifies its namespace.  The lock lasts while the master or one of its
 * workers runs.  A master does not start if another byte is locked.
 */


#include "stores.h"

#include <sys/file.h>


/*
 * How many process ids after the master's are checked.  Its workers will get
 * such ids.
 */
#define NGX_HTTP_IDEMPOTENCY_NEXT_PIDS  1024


static void ngx_http_idempotency_lmdb_unclaim(void *data);
static ngx_uint_t ngx_http_idempotency_lmdb_is_foreign(ngx_fd_t dir, off_t own);
static ngx_uint_t ngx_http_idempotency_lmdb_pids_taken(ngx_fd_t dir);
static ngx_uint_t ngx_http_idempotency_is_locked(ngx_fd_t fd, off_t start,
    off_t len, ngx_pid_t *holder);


ngx_int_t
ngx_http_idempotency_lmdb_claim(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    ngx_fd_t             dir;
    ngx_uint_t           foreign;
    struct flock         lock;
    ngx_file_info_t      ns;
    ngx_pool_cleanup_t  *cln;

    cln = ngx_pool_cleanup_add(cf->cycle->pool, sizeof(ngx_fd_t));
    if (cln == NULL) {
        return NGX_ERROR;
    }

    if (ngx_file_info("/proc/self/ns/pid", &ns) == NGX_FILE_ERROR) {

        /* the kernel has no PID namespaces */

        return NGX_OK;
    }

    dir = open((char *) store->path.data, O_RDONLY|O_DIRECTORY|O_CLOEXEC);

    if (dir == NGX_INVALID_FILE) {

        /*
         * ignore the error: ngx_http_idempotency_lmdb_check() reports it next
         */

        return NGX_OK;
    }

    *(ngx_fd_t *) cln->data = dir;
    cln->handler = ngx_http_idempotency_lmdb_unclaim;

    ngx_memzero(&lock, sizeof(struct flock));
    lock.l_type = F_RDLCK;
    lock.l_whence = SEEK_SET;
    lock.l_start = ngx_file_uniq(&ns);
    lock.l_len = 1;

    /*
     * flock() serializes masters that start at the same time.  Locking errors
     * can be ignored, because a worker later reports a conflict of process ids
     * itself.
     */

    (void) flock(dir, LOCK_EX);

    foreign = ngx_http_idempotency_lmdb_is_foreign(dir, lock.l_start);

    if (!foreign && !ngx_test_config) {
        (void) fcntl(dir, F_OFD_SETLK, &lock);
    }

    (void) flock(dir, LOCK_UN);

    if (!foreign) {
        return NGX_OK;
    }

    /*
     * under "nginx -t", only warn: a new configuration may be tested while the
     * old container still runs
     */

    ngx_conf_log_error(ngx_test_config ? NGX_LOG_WARN : NGX_LOG_EMERG, cf, 0,
                       "idempotency store \"%V\": \"%V\" is in use in another "
                       "PID namespace (container), and LMDB cannot be shared "
                       "between two; stop the other gateway first, let both "
                       "share a PID namespace, or use Redis or PostgreSQL",
                       &store->name, &store->path);

    return ngx_test_config ? NGX_OK : NGX_ERROR;
}


static void
ngx_http_idempotency_lmdb_unclaim(void *data)
{
    (void) ngx_close_file(*(ngx_fd_t *) data);
}


static ngx_uint_t
ngx_http_idempotency_lmdb_is_foreign(ngx_fd_t dir, off_t own)
{
    ngx_pid_t  holder;

    if (ngx_http_idempotency_is_locked(dir, own, 1, &holder)) {

        /*
         * our own namespace holds the lock, so there is no conflict: this is a
         * reload, a binary upgrade, or a second nginx
         */

        return 0;
    }

    return ngx_http_idempotency_is_locked(dir, 0, 0, &holder)
           || ngx_http_idempotency_lmdb_pids_taken(dir);
}


/*
 * Does another PID namespace use a process id that our workers may get?  This
 * detects the "idem" command and programs that use the library, which do not
 * lock the directory.  Each process that has read the store locks one byte of
 * lock.mdb, at the offset of its process id.  The kernel reports the holder's
 * id as seen in our namespace, or 0.
 */

static ngx_uint_t
ngx_http_idempotency_lmdb_pids_taken(ngx_fd_t dir)
{
    ngx_fd_t    fd;
    ngx_pid_t   pid, holder;
    ngx_uint_t  taken;

    fd = openat(dir, "lock.mdb", O_RDONLY|O_NONBLOCK|O_NOFOLLOW|O_CLOEXEC);

    if (fd == NGX_INVALID_FILE) {
        return 0;
    }

    taken = 0;

    for (pid = ngx_pid + 1;
         !taken && pid <= ngx_pid + NGX_HTTP_IDEMPOTENCY_NEXT_PIDS;
         pid++)
    {
        taken = ngx_http_idempotency_is_locked(fd, pid, 1, &holder)
                && holder != pid;
    }

    (void) ngx_close_file(fd);

    return taken;
}


/* A len of 0 means all bytes from start on. */

static ngx_uint_t
ngx_http_idempotency_is_locked(ngx_fd_t fd, off_t start, off_t len,
    ngx_pid_t *holder)
{
    struct flock  lock;

    ngx_memzero(&lock, sizeof(struct flock));
    lock.l_type = F_WRLCK;
    lock.l_whence = SEEK_SET;
    lock.l_start = start;
    lock.l_len = len;

    if (fcntl(fd, F_OFD_GETLK, &lock) == -1 || lock.l_type == F_UNLCK) {
        return 0;
    }

    *holder = lock.l_pid;

    return 1;
}
