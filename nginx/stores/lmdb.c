
/*
 * The LMDB store: a directory, which the master makes for its workers, and
 * which outlives them all.
 */


#include "stores.h"

#include <sys/statvfs.h>


static ngx_int_t ngx_http_idempotency_lmdb_address(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address);
static ngx_int_t ngx_http_idempotency_lmdb_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_lmdb_twice(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store);
static ngx_int_t ngx_http_idempotency_lmdb_make(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, struct passwd *user);
static void ngx_http_idempotency_lmdb_options(
    ngx_http_idempotency_store_t *store, struct idem_lmdb_options *options);
static ngx_int_t ngx_http_idempotency_lmdb_check(ngx_conf_t *cf, void *data);
static void ngx_http_idempotency_lmdb_told(void *data, const char *sentence);
static ngx_int_t ngx_http_idempotency_lmdb_tell_again(ngx_shm_zone_t *zone,
    void *data);
static ngx_uint_t ngx_http_idempotency_lmdb_same_file(ngx_log_t *a,
    ngx_log_t *b);
static int ngx_http_idempotency_lmdb_open(ngx_http_idempotency_store_t *store,
    char *why, size_t len);
static int ngx_http_idempotency_lmdb_room(struct idem_store *store,
    uint64_t *used, uint64_t *limit);
static void ngx_http_idempotency_lmdb_fit(ngx_http_idempotency_store_t *store,
    uint64_t used, uint64_t *limit);
static size_t ngx_http_idempotency_lmdb_footprint(size_t payload);


/* For what a store has to say while the configuration is read. */

typedef struct {
    ngx_conf_t                    *cf;
    ngx_http_idempotency_store_t  *store;
} ngx_http_idempotency_lmdb_check_t;


static char  *ngx_http_idempotency_lmdb_schemes[] = { "lmdb:", NULL };

const ngx_http_idempotency_store_kind_t  ngx_http_idempotency_lmdb_store = {
    .type = NGX_HTTP_IDEMPOTENCY_LMDB,
    .schemes = ngx_http_idempotency_lmdb_schemes,
    .usage = "\"lmdb:DIRECTORY\", or "
             "\"lmdb:DIRECTORY?size=SIZE&sync=full|completion|process\"",
    .sizes = "1m to 16t",
    .min_size = (off_t) IDEM_LMDB_MIN_BYTES,
    .max_size = (off_t) IDEM_LMDB_MAX_BYTES,
    .default_size = IDEM_LMDB_AUTO_BYTES,
    .address = ngx_http_idempotency_lmdb_address,
    .prepare = ngx_http_idempotency_lmdb_prepare,
    .open = ngx_http_idempotency_lmdb_open,
    .room = ngx_http_idempotency_lmdb_room,
    .fit = ngx_http_idempotency_lmdb_fit,
    .footprint = ngx_http_idempotency_lmdb_footprint
};


/* As other paths: relative to the prefix. */

static ngx_int_t
ngx_http_idempotency_lmdb_address(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store, ngx_str_t *address)
{
    if (address->len == 0) {
        return NGX_ERROR;
    }

    if (ngx_http_idempotency_format(cf->pool, &store->path, address->len, "%V",
                                    address)
        != NGX_OK)
    {
        return NGX_ERROR;
    }

    if (ngx_conf_full_name(cf->cycle, &store->path, 0) != NGX_OK) {
        return NGX_ERROR;
    }

    /* a slash at the end is a matter of taste */

    while (store->path.len > 1 && store->path.data[store->path.len - 1] == '/')
    {
        store->path.data[--store->path.len] = '\0';
    }

    return NGX_OK;
}


/*
 * A directory that cannot be used is told while the configuration is read.
 * One that is full can: what is stored is still replayed.
 */

static ngx_int_t
ngx_http_idempotency_lmdb_prepare(ngx_conf_t *cf,
    ngx_http_idempotency_store_t *store)
{
    struct passwd  *user;

    if (ngx_process == NGX_PROCESS_SIGNALLER) {

        /* "nginx -s stop" must not fail because of a store */

        return NGX_OK;
    }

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

        if (other[i]->kind == store->kind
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


static void
ngx_http_idempotency_lmdb_options(ngx_http_idempotency_store_t *store,
    struct idem_lmdb_options *options)
{
    ngx_memzero(options, sizeof(struct idem_lmdb_options));

    options->path = (char *) store->path.data;
    options->size = store->size;
    options->sync = store->sync;
    options->report = ngx_http_idempotency_store_report;
    options->report_data = store;
}


static ngx_int_t
ngx_http_idempotency_lmdb_check(ngx_conf_t *cf, void *data)
{
    ngx_http_idempotency_store_t *store = data;

    int                                status;
    char                               why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];
    struct idem_lmdb_options           options;
    ngx_http_idempotency_lmdb_check_t  check;

    check.cf = cf;
    check.store = store;

    ngx_http_idempotency_lmdb_options(store, &options);

    options.report = ngx_http_idempotency_lmdb_told;
    options.report_data = &check;

    status = idem_lmdb_check(&options, why, sizeof(why));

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

    ngx_log_error(NGX_LOG_ERR, zone->shm.log, 0,
                  "idempotency store \"%V\": %s", &name, zone->data);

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


static int
ngx_http_idempotency_lmdb_open(ngx_http_idempotency_store_t *store, char *why,
    size_t len)
{
    struct idem_lmdb_options  options;

    ngx_http_idempotency_lmdb_options(store, &options);

    options.loop = store->env.loop;

    return idem_lmdb_open(&options, &store->env.store, why, len);
}


static int
ngx_http_idempotency_lmdb_room(struct idem_store *store, uint64_t *used,
    uint64_t *limit)
{
    int                     status;
    struct idem_lmdb_usage  usage;

    status = idem_lmdb_usage(store, &usage);

    if (status == IDEM_OK) {
        *used = usage.bytes_used;
        *limit = usage.bytes_total;
    }

    return status;
}


/*
 * The reserve does not shrink with the disk.  So the limit is the size of a
 * store that refuses new keys at the same point: at 15/16 of it.
 */

static void
ngx_http_idempotency_lmdb_fit(ngx_http_idempotency_store_t *store,
    uint64_t used, uint64_t *limit)
{
    u_char           name[NGX_MAX_PATH];
    uint64_t         room, reserve;
    struct statvfs   fs;
    ngx_file_info_t  fi;

    *ngx_snprintf(name, sizeof(name) - 1, "%V/data.mdb", &store->path) = '\0';

    if (ngx_file_info(name, &fi) == NGX_FILE_ERROR
        || statvfs((char *) name, &fs) != 0)
    {
        return;
    }

    room = (uint64_t) ngx_file_size(&fi) + (uint64_t) fs.f_bavail * fs.f_frsize;
    reserve = ngx_min(store->size / 16, NGX_HTTP_IDEMPOTENCY_LMDB_RESERVE);

    room = ngx_min(room, (room - ngx_min(room, reserve)) / 15 * 16);

    *limit = ngx_min(*limit, ngx_max(room, used));
}


/* As in docs/stores.md: a cell, and a share of a page or whole ones. */

static size_t
ngx_http_idempotency_lmdb_footprint(size_t payload)
{
    size_t  page, sharing;

    page = ngx_pagesize - 16;
    sharing = page / (payload + 18);

    return 200 + (sharing >= 2 ? page / sharing
                               : ngx_align(payload + 16, ngx_pagesize));
}
