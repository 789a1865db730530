
/*
 * The key file of "idempotency_token".  Each worker reads it once a second and
 * compares its content: times and sizes can stay the same when a file changes.
 */


#include "token.h"


#define NGX_HTTP_IDEMPOTENCY_KEYS_MAX       (256 * 1024)
#define NGX_HTTP_IDEMPOTENCY_KEYS_INTERVAL  1000


static ngx_int_t ngx_http_idempotency_load_first(ngx_conf_t *cf, void *data);
static void ngx_http_idempotency_keys_timer(ngx_event_t *ev);
static ngx_int_t ngx_http_idempotency_load_keys(
    ngx_http_idempotency_verifier_t *verifier, u_char *why, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_read_keys(ngx_fd_t fd, ngx_str_t *text,
    u_char *why, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_take_keys(
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *text, u_char *why);
static ngx_int_t ngx_http_idempotency_unreadable(u_char *why);


/* A file that only root can read is refused now, not at the first rotation. */

ngx_int_t
ngx_http_idempotency_prepare_verifiers(ngx_conf_t *cf,
    ngx_http_idempotency_main_conf_t *mcf)
{
    ngx_uint_t                         i;
    ngx_http_idempotency_verifier_t  **verifier;

    /* "nginx -s stop" must not fail because of a key file */

    if (ngx_process == NGX_PROCESS_SIGNALLER) {
        return NGX_OK;
    }

    verifier = mcf->verifiers.elts;

    for (i = 0; i < mcf->verifiers.nelts; i++) {

        if (ngx_http_idempotency_as_worker(cf, ngx_http_idempotency_load_first,
                                           verifier[i])
            != NGX_OK)
        {
            return NGX_ERROR;
        }
    }

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_load_first(ngx_conf_t *cf, void *data)
{
    ngx_http_idempotency_verifier_t  *verifier = data;

    u_char  why[NGX_HTTP_IDEMPOTENCY_WHY_LEN];

    if (ngx_http_idempotency_load_keys(verifier, why, cf->log) == NGX_ERROR) {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0,
                      "the file \"%V\" of \"idempotency_token\" cannot be "
                      "used: %s", &verifier->path, why);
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
    ngx_http_idempotency_verifier_t  **verifier;

    if (ngx_process == NGX_PROCESS_HELPER) {
        return;
    }

    verifier = mcf->verifiers.elts;

    for (i = 0; i < mcf->verifiers.nelts; i++) {
        timer = &verifier[i]->timer;

        timer->handler = ngx_http_idempotency_keys_timer;
        timer->data = verifier[i];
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

    ngx_add_timer(ev, NGX_HTTP_IDEMPOTENCY_KEYS_INTERVAL);
}


void
ngx_http_idempotency_refresh_keys(ngx_http_idempotency_verifier_t *verifier,
    ngx_log_t *log)
{
    u_char     why[NGX_HTTP_IDEMPOTENCY_WHY_LEN];
    ngx_int_t  rc;

    rc = ngx_http_idempotency_load_keys(verifier, why, log);

    if (rc == NGX_OK) {
        ngx_log_error(NGX_LOG_NOTICE, log, 0,
                      "idempotency: new token keys were read from \"%V\"",
                      &verifier->path);
    }

    if (rc != NGX_ERROR) {
        verifier->broken_logged = 0;

    } else if (ngx_http_idempotency_log_due(&verifier->broken_logged)) {
        ngx_log_error(NGX_LOG_ERR, log, 0,
                      "idempotency: the old token keys stay in force, because "
                      "\"%V\" cannot be used: %s", &verifier->path, why);
    }
}


/* NGX_OK: new keys; NGX_DECLINED: the same; NGX_ERROR: why has the reason. */

static ngx_int_t
ngx_http_idempotency_load_keys(ngx_http_idempotency_verifier_t *verifier,
    u_char *why, ngx_log_t *log)
{
    ngx_fd_t   fd;
    ngx_int_t  rc;
    ngx_str_t  text;

    fd = ngx_open_file(verifier->path.data, NGX_FILE_RDONLY|NGX_FILE_NONBLOCK,
                       NGX_FILE_OPEN, 0);
    if (fd == NGX_INVALID_FILE) {
        return ngx_http_idempotency_unreadable(why);
    }

    ngx_str_null(&text);

    rc = ngx_http_idempotency_read_keys(fd, &text, why, log);

    if (rc == NGX_OK) {
        rc = ngx_http_idempotency_take_keys(verifier, &text, why);
    }

    ngx_free(text.data);
    (void) ngx_close_file(fd);

    return rc;
}


/* The caller frees text->data, also after an error. */

static ngx_int_t
ngx_http_idempotency_read_keys(ngx_fd_t fd, ngx_str_t *text, u_char *why,
    ngx_log_t *log)
{
    ssize_t          n;
    ngx_file_info_t  fi;

    if (ngx_fd_info(fd, &fi) == NGX_FILE_ERROR) {
        return ngx_http_idempotency_unreadable(why);
    }

    if (!ngx_is_file(&fi) || ngx_file_size(&fi) > NGX_HTTP_IDEMPOTENCY_KEYS_MAX)
    {
        ngx_sprintf(why, "it must be a regular file of at most %d kB%Z",
                    NGX_HTTP_IDEMPOTENCY_KEYS_MAX / 1024);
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

    return NGX_OK;
}


static ngx_int_t
ngx_http_idempotency_take_keys(ngx_http_idempotency_verifier_t *verifier,
    ngx_str_t *text, u_char *why)
{
    u_char                        digest[IDEM_SHA256_LEN];
    ngx_http_idempotency_jwks_t  *jwks;

    if (!EVP_Digest(text->data, text->len, digest, NULL, verifier->sha256,
                    NULL))
    {
        ngx_sprintf(why, "OpenSSL cannot compute its SHA-256%Z");
        return NGX_ERROR;
    }

    if (ngx_memcmp(digest, verifier->digest, IDEM_SHA256_LEN) == 0) {
        return NGX_DECLINED;
    }

    jwks = ngx_http_idempotency_jwks_parse(text, why);
    if (jwks == NULL) {
        return NGX_ERROR;
    }

    /* a key that was taken out takes its tokens with it */

    ngx_http_idempotency_cache_trim(&verifier->cache, 0);
    ngx_http_idempotency_jwks_free(verifier->jwks);

    verifier->jwks = jwks;
    ngx_memcpy(verifier->digest, digest, IDEM_SHA256_LEN);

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
    p = ngx_strerror(err, p, why + NGX_HTTP_IDEMPOTENCY_WHY_LEN - 1 - p);
    *p = '\0';

    return NGX_ERROR;
}
