
/*
 * The LMDB store: a directory, which the master makes for its workers, and
 * which outlives them all.
 */


#include "stores.h"


static ngx_int_t ngx_http_idempotency_lmdb_twice(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_lmdb_make(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct passwd *user);
static ngx_int_t ngx_http_idempotency_lmdb_check(ngx_conf_t *cf, void *data);
static void ngx_http_idempotency_lmdb_told(void *data, const char *sentence);
static ngx_int_t ngx_http_idempotency_lmdb_tell_again(ngx_shm_zone_t *zone,
    void *data);
static ngx_uint_t ngx_http_idempotency_lmdb_same_file(ngx_log_t *a,
    ngx_log_t *b);


/* For what a store has to say while the configuration is read. */

typedef struct {
    ngx_conf_t                    *cf;
    ngx_http_idempotency_store_t  *store;
} ngx_http_idempotency_lmdb_check_t;


/*
 * A directory that cannot be used is told while the configuration is read.
 * One that is full can: what is stored is still replayed.
 */

ngx_int_t
ngx_http_idempotency_lmdb_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    struct passwd  *user;

    if (ngx_http_idempotency_lmdb_twice(cf, store) != NGX_OK) {
        return NGX_ERROR;
    }

    user = NULL;

    if (geteuid() == 0) {
        user = ngx_http_idempotency_worker_user(cf);
        if (user == NULL) {
            return NGX_ERROR;
        }
    }

    if (user == NULL || user->pw_uid == 0) {

        /* the check below explains a failure */

        (void) mkdir((char *) store->path.data, 0700);
        user = NULL;

    } else if (ngx_http_idempotency_lmdb_make(cf, store, user) != NGX_OK) {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_lmdb_claim(cf, store) != NGX_OK) {
        return NGX_ERROR;
    }

    if (user == NULL) {
        return ngx_http_idempotency_lmdb_check(cf, store);
    }

    /* so that its files are its own */

    return ngx_http_idempotency_as(cf, user, ngx_http_idempotency_lmdb_check,
                                   store);
}


/*
 * Two stores on one directory would be one, whose options disagree.  It may
 * be spelled in two ways; that of each store before this one is there by now.
 */

static ngx_int_t
ngx_http_idempotency_lmdb_twice(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    ngx_uint_t                          i;
    ngx_file_info_t                     fi, ofi;
    ngx_http_idempotency_store_t      **other;
    ngx_http_idempotency_main_conf_t   *mcf;

    if (ngx_file_info(store->path.data, &fi) == NGX_FILE_ERROR) {

        /* it will be a new one */

        return NGX_OK;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    other = mcf->stores.elts;

    for (i = 0; i < mcf->stores.nelts && other[i] != store; i++) {

        if (other[i]->kind->in_directory
            && ngx_file_info(other[i]->path.data, &ofi) != NGX_FILE_ERROR
            && ofi.st_dev == fi.st_dev
            && ngx_file_uniq(&ofi) == ngx_file_uniq(&fi))
        {
            ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                               "idempotency stores \"%V\" and \"%V\" have "
                               "the same directory \"%V\", use two "
                               "directories or one store", &other[i]->name,
                               &store->name, &store->path);
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


/* The worker may not be allowed to make it. */

static ngx_int_t
ngx_http_idempotency_lmdb_make(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct passwd *user)
{
    ngx_fd_t  fd;

    if (mkdir((char *) store->path.data, 0700) == -1) {

        if (ngx_errno == NGX_EEXIST) {
            return NGX_OK;
        }

        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "mkdir() \"%V\" for idempotency store \"%V\" "
                           "failed, create its parent directory or choose "
                           "another path",
                           ngx_http_idempotency_public(&store->path),
                           &store->name);
        return NGX_ERROR;
    }

    /* by its descriptor: whoever owns the parent may put a link in its place */

    fd = open((char *) store->path.data,
              O_RDONLY|O_DIRECTORY|O_NOFOLLOW|O_CLOEXEC);

    if (fd == -1 || fchown(fd, user->pw_uid, user->pw_gid) == -1) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, ngx_errno,
                           "chown() \"%V\" for idempotency store \"%V\" "
                           "failed", &store->path, &store->name);

        if (fd != -1) {
            (void) close(fd);
        }

        return NGX_ERROR;
    }

    (void) close(fd);

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_lmdb_check(ngx_conf_t *cf, void *data)
{
    ngx_http_idempotency_store_t *store = data;

    int                                status;
    char                               why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];
    struct store_host                  host;
    ngx_http_idempotency_lmdb_check_t  check;

    check.cf = cf;
    check.store = store;

    ngx_memzero(&host, sizeof(struct store_host));

    host.report = ngx_http_idempotency_lmdb_told;
    host.report_data = &check;

    status = store->kind->create(&store->parsed, &host, why, sizeof(why));

    if (status == IDEM_E_FULL) {
        ngx_conf_log_error(NGX_LOG_ERR, cf, 0,
                           "idempotency store \"%V\": %s", &store->name, why);
        return NGX_OK;
    }

    return ngx_http_idempotency_store_checked(cf, store, status, why);
}


/*
 * That a new store was made, or that an old one was lost, is told once: this
 * configuration may be refused for another reason, and the next one finds a
 * store.  So it is logged at once, where the last configuration logs, or nginx
 * before it has one; and again where this configuration logs, as soon as that
 * is open.  A shared zone is the first to be told of that.
 */

static void
ngx_http_idempotency_lmdb_told(void *data, const char *sentence)
{
    ngx_http_idempotency_lmdb_check_t *check = data;

    size_t           len;
    ngx_str_t        name, text;
    ngx_shm_zone_t  *zone;

    ngx_http_idempotency_store_report(check->store, sentence);

    len = sizeof("idempotency_told:") + check->store->name.len;

    if (ngx_http_idempotency_format(check->cf->pool, &name, len,
                                    "idempotency_told:%V", &check->store->name)
        != NGX_OK
        || ngx_http_idempotency_format(check->cf->pool, &text,
                                       ngx_strlen(sentence), "%s", sentence)
           != NGX_OK)
    {
        return;
    }

    zone = ngx_shared_memory_add(check->cf, &name, 8 * ngx_pagesize,
                                 &ngx_http_idempotency_module);
    if (zone == NULL) {
        return;
    }

    zone->init = ngx_http_idempotency_lmdb_tell_again;
    zone->data = text.data;
    zone->noreuse = 1;
}


static ngx_int_t
ngx_http_idempotency_lmdb_tell_again(ngx_shm_zone_t *zone, void *data)
{
    ngx_str_t   name;
    ngx_uint_t  use_stderr;

    if (ngx_http_idempotency_lmdb_same_file(ngx_cycle->log, zone->shm.log)) {
        return NGX_OK;
    }

    name.len = zone->shm.name.len - (sizeof("idempotency_told:") - 1);
    name.data = zone->shm.name.data + sizeof("idempotency_told:") - 1;

    /* whoever starts nginx by hand has read it */

    use_stderr = ngx_use_stderr;
    ngx_use_stderr = 0;

    ngx_http_idempotency_store_log(zone->shm.log, &name, zone->data);

    ngx_use_stderr = use_stderr;

    return NGX_OK;
}


static ngx_uint_t
ngx_http_idempotency_lmdb_same_file(ngx_log_t *a, ngx_log_t *b)
{
    ngx_file_info_t  fa, fb;

    /* a log may have no file, as syslog has none */

    return a->file && b->file
           && ngx_fd_info(a->file->fd, &fa) != NGX_FILE_ERROR
           && ngx_fd_info(b->file->fd, &fb) != NGX_FILE_ERROR
           && fa.st_dev == fb.st_dev
           && ngx_file_uniq(&fa) == ngx_file_uniq(&fb);
}
