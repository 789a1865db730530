
/*
 * The key file of "idempotency_token".  Each worker reads it once a second and
 * compares its content: times and sizes can stay the same when a file changes.
 */


#include "token.h"


#define NGX_HTTP_IDEMPOTENCY_KEYS_INTERVAL  1000


static void ngx_http_idempotency_key_file_cleanup(void *data);
static ngx_int_t ngx_http_idempotency_load_first(ngx_conf_t *cf, void *data);
static void ngx_http_idempotency_keys_timer(ngx_event_t *ev);
static void ngx_http_idempotency_adopt_keys(
    ngx_http_idempotency_key_file_t *file, ngx_log_t *log);
static void ngx_http_idempotency_log_skipped(
    ngx_http_idempotency_key_file_t *file, ngx_conf_t *cf);
static ngx_int_t ngx_http_idempotency_load_keys(
    ngx_http_idempotency_key_file_t *file, ngx_str_t *text, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_read_keys(ngx_fd_t fd, ngx_str_t *text,
    time_t *written, u_char *why, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_take_keys(
    ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_reading_t *reading, ngx_str_t *text, u_char *why);
static ngx_int_t ngx_http_idempotency_unreadable(u_char *why);


/* All directives that name one path share one object. */

ngx_http_idempotency_key_file_t *
ngx_http_idempotency_add_key_file(ngx_conf_t *cf, ngx_str_t *path)
{
    ngx_str_t                           full;
    ngx_uint_t                          i;
    ngx_pool_cleanup_t                 *cln;
    ngx_http_idempotency_key_file_t    *file, **each;
    ngx_http_idempotency_main_conf_t   *mcf;

    full = *path;

    if (ngx_conf_full_name(cf->cycle, &full, 1) != NGX_OK) {
        return NULL;
    }

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);
    each = mcf->key_files.elts;

    for (i = 0; i < mcf->key_files.nelts; i++) {
        if (ngx_http_idempotency_equal(&each[i]->path, &full)) {
            return each[i];
        }
    }

    file = ngx_pcalloc(cf->pool, sizeof(ngx_http_idempotency_key_file_t));
    each = ngx_array_push(&mcf->key_files);
    cln = ngx_pool_cleanup_add(cf->pool, 0);

    if (file == NULL || each == NULL || cln == NULL) {
        return NULL;
    }

    *each = file;

    file->path = full;
    file->doctor = NGX_INVALID_FILE;

    cln->handler = ngx_http_idempotency_key_file_cleanup;
    cln->data = file;

    return (ngx_http_idempotency_add_key_zone(cf, file) == NGX_OK) ? file
                                                                   : NULL;
}


static void
ngx_http_idempotency_key_file_cleanup(void *data)
{
    ngx_http_idempotency_key_file_t  *file = data;

    if (file->timer.timer_set) {
        ngx_del_timer(&file->timer);
    }

    if (file->doctor != NGX_INVALID_FILE) {
        (void) ngx_close_file(file->doctor);
    }

    ngx_free(file->first.data);
    idem_keyset_free(file->keys);
}


/* A file that only root can read is refused now, not at the first rotation. */

ngx_int_t
ngx_http_idempotency_prepare_verifiers(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_key_file_t  **file;

    /* "nginx -s stop" must not fail because of a key file */

    if (ngx_process == NGX_PROCESS_SIGNALLER) {
        return NGX_OK;
    }

    file = mcf->key_files.elts;

    for (i = 0; i < mcf->key_files.nelts; i++) {

        if (ngx_http_idempotency_as_worker(cf, ngx_http_idempotency_load_first,
                                           file[i])
            != NGX_OK)
        {
            return NGX_ERROR;
        }

        ngx_http_idempotency_log_skipped(file[i], cf);
        ngx_http_idempotency_open_key_report(file[i], cf->log);
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_load_first(ngx_conf_t *cf, void *data)
{
    ngx_http_idempotency_key_file_t  *file = data;

    if (ngx_http_idempotency_load_keys(file, &file->first, cf->log) != NGX_OK) {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                      "the file \"%V\" of \"idempotency_token\" cannot be "
                      "used: %s", &file->path, file->broken);
        return NGX_ERROR;
    }

    return NGX_OK;
}


void
ngx_http_idempotency_start_verifiers(ngx_cycle_t *cycle,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                         i;
    ngx_event_t                       *timer;
    ngx_http_idempotency_key_file_t  **file;

    if (ngx_process == NGX_PROCESS_HELPER) {
        return;
    }

    file = mcf->key_files.elts;

    for (i = 0; i < mcf->key_files.nelts; i++) {
        timer = &file[i]->timer;

        timer->handler = ngx_http_idempotency_keys_timer;
        timer->data = file[i];
        timer->log = cycle->log;
        timer->cancelable = 1;

        /* at once: the master's keys are as old as the configuration */

        ngx_http_idempotency_keys_timer(timer);
    }
}


static void
ngx_http_idempotency_keys_timer(ngx_event_t *ev)
{
    ngx_http_idempotency_refresh_keys(ev->data, ev->log);
    ngx_http_idempotency_report_keys(ev->data, ev->log);

    ngx_add_timer(ev, NGX_HTTP_IDEMPOTENCY_KEYS_INTERVAL);
}


void
ngx_http_idempotency_refresh_keys(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log)
{
    ngx_str_t   text;
    ngx_uint_t  generation;

    generation = file->generation;

    if (ngx_http_idempotency_load_keys(file, &text, log) == NGX_OK) {
        file->broken_logged = 0;

        /* as errors, because a stock "error_log" shows nothing less */

        if (ngx_http_idempotency_share_keys(file, &text)) {
            ngx_http_idempotency_log_skipped(file, NULL);
        }

    } else {
        ngx_http_idempotency_adopt_keys(file, log);

        if (ngx_http_idempotency_log_due(&file->broken_logged)) {
            ngx_log_error(NGX_LOG_ERR, log, 0,
                          "idempotency: the old token keys stay in force, "
                          "because \"%V\" cannot be used: %s",
                          &file->path, file->broken);
        }
    }

    ngx_free(text.data);

    if (file->generation != generation) {
        ngx_log_error(NGX_LOG_NOTICE, log, 0,
                      "idempotency: new token keys were read from \"%V\"",
                      &file->path);
    }
}


/*
 * The last good keys are those that any process has read last.  Without memory
 * for them, a worker has no keys rather than some that may have been withdrawn.
 */

static void
ngx_http_idempotency_adopt_keys(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log)
{
    u_char                          why[IDEM_KEYSET_MESSAGE_LEN];
    ngx_int_t                       rc;
    ngx_str_t                       text;
    ngx_http_idempotency_reading_t  reading;

    rc = ngx_http_idempotency_newer_keys(file, &reading, &text, log);

    if (rc == NGX_OK) {
        rc = ngx_http_idempotency_take_keys(file, &reading, &text, why);
        ngx_free(text.data);
    }

    if (rc == NGX_ERROR) {
        idem_keyset_clear(file->keys);
        ngx_memzero(file->reading.digest, IDEM_SHA256_LEN);
        file->generation++;
    }
}


static void
ngx_http_idempotency_log_skipped(ngx_http_idempotency_key_file_t *file,
    ngx_conf_t *cf)
{
    char                               text[IDEM_KEYSET_MESSAGE_LEN];
    u_char                             detail[NGX_MAX_CONF_ERRSTR];
    size_t                             i;
    ngx_http_idempotency_main_conf_t  *mcf;

    ngx_http_idempotency_warning_t  warning = {
        .kind = IDEM_WARN_SIGNING_KEY_SKIPPED,
        .detail.data = detail,
        .log = cf ? cf->log : ngx_cycle->log
    };

    for (i = 0; i < file->keys->count; i++) {

        if (file->keys->keys[i].skipped == NULL) {
            continue;
        }

        idem_keyset_describe(file->keys, i, text);

        warning.detail.len = ngx_snprintf(detail, sizeof(detail), "%V\n%s",
                                          &file->path, text) - detail;

        if (file->keys->keys[i].for_encryption) {
            ngx_log_error(NGX_LOG_NOTICE, warning.log, 0,
                          "idempotency: a token key in \"%V\" is skipped: %s",
                          &file->path, text);

        } else if (cf) {
            ngx_http_idempotency_warn_of_block(cf, NULL, warning.kind, "\n%V",
                                               &warning.detail);

        } else {
            mcf = ngx_http_cycle_get_module_main_conf(ngx_cycle,
                                                   ngx_http_idempotency_module);
            ngx_http_idempotency_raise(mcf->registry->gateway, &warning);
        }
    }
}


/*
 * NGX_OK: file->keys are those of *text.  NGX_ERROR: file->broken has the
 * reason.  The caller frees text->data in both cases.
 */

static ngx_int_t
ngx_http_idempotency_load_keys(ngx_http_idempotency_key_file_t *file,
    ngx_str_t *text, ngx_log_t *log)
{
    ngx_fd_t                        fd;
    ngx_int_t                       rc;
    struct timespec                 now;
    ngx_http_idempotency_reading_t  reading;

    ngx_str_null(text);

    (void) clock_gettime(CLOCK_MONOTONIC, &now);
    reading.order = (uint64_t) now.tv_sec * 1000000000 + now.tv_nsec;

    fd = ngx_open_file(file->path.data, NGX_FILE_RDONLY|NGX_FILE_NONBLOCK,
                       NGX_FILE_OPEN, 0);
    if (fd == NGX_INVALID_FILE) {
        return ngx_http_idempotency_unreadable(file->broken);
    }

    rc = ngx_http_idempotency_read_keys(fd, text, &reading.written,
                                        file->broken, log);
    (void) ngx_close_file(fd);

    if (rc != NGX_OK) {
        return NGX_ERROR;
    }

    if (!idem_jwt_sha256(ngx_http_idempotency_bytes(text), reading.digest)) {
        ngx_sprintf(file->broken, "OpenSSL cannot compute its SHA-256%Z");
        return NGX_ERROR;
    }

    file->broken[0] = '\0';

    return ngx_http_idempotency_take_keys(file, &reading, text, file->broken);
}


/* The caller frees text->data, also after an error. */

static ngx_int_t
ngx_http_idempotency_read_keys(ngx_fd_t fd, ngx_str_t *text, time_t *written,
    u_char *why, ngx_log_t *log)
{
    ssize_t          n;
    ngx_file_info_t  fi;

    if (ngx_fd_info(fd, &fi) == NGX_FILE_ERROR) {
        return ngx_http_idempotency_unreadable(why);
    }

    if (!ngx_is_file(&fi) || ngx_file_size(&fi) > IDEM_KEYSET_MAX_BYTES) {
        ngx_sprintf(why, "it must be a regular file of at most %d kB%Z",
                    IDEM_KEYSET_MAX_BYTES / 1024);
        return NGX_ERROR;
    }

    text->data = ngx_alloc(ngx_file_size(&fi) + 1, log);
    if (text->data == NULL) {
        return ngx_http_idempotency_unreadable(why);
    }

    n = ngx_read_fd(fd, text->data, ngx_file_size(&fi));
    if (n == -1) {
        return ngx_http_idempotency_unreadable(why);
    }

    text->len = n;

    /* a time in the future would make every new key seem withdrawn */

    *written = (ngx_file_mtime(&fi) <= ngx_time() + 1) ? ngx_file_mtime(&fi)
                                                       : 0;
    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_take_keys(ngx_http_idempotency_key_file_t *file,
    ngx_http_idempotency_reading_t *reading, ngx_str_t *text, u_char *why)
{
    struct idem_keyset  *keys;

    if (ngx_memcmp(reading->digest, file->reading.digest, IDEM_SHA256_LEN) != 0)
    {
        if (idem_keyset_parse(ngx_http_idempotency_bytes(text), (char *) why,
                              &keys)
            != IDEM_OK)
        {
            return NGX_ERROR;
        }

        idem_keyset_free(file->keys);

        file->keys = keys;
        file->generation++;
    }

    file->reading = *reading;

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_unreadable(u_char *why)
{
    u_char     *p;
    ngx_err_t   err;

    err = ngx_errno;

    p = ngx_sprintf(why, "the workers (uid %uD) cannot read it: ",
                    (uint32_t) geteuid());
    p = ngx_strerror(err, p, why + IDEM_KEYSET_MESSAGE_LEN - 1 - p);
    *p = '\0';

    return NGX_ERROR;
}
