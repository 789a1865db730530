
/*
 * Keyed digests for the access log.  Without the secret, a reader of the log
 * cannot check a guessed password or body against them.
 */


#include "log.h"
#include "../../src/stores/server/password.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>


#define NGX_HTTP_IDEMPOTENCY_PSEUDONYM_LEN   8
#define NGX_HTTP_IDEMPOTENCY_LOG_SECRET_MIN  24


char *
ngx_http_idempotency_set_log_secret(ngx_conf_t *cf, ngx_command_t *cmd,
    void *conf)
{
    ngx_http_idempotency_main_conf_t *mcf = conf;

    char        *secret, line[PASSWORD_MAX], why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];
    size_t       len;
    ngx_str_t    path;
    ngx_uint_t   valid;

    if (mcf->log_secret) {
        return "is duplicate";
    }

    /* "nginx -s stop" must not fail because of this file */

    if (ngx_process == NGX_PROCESS_SIGNALLER) {
        return NGX_CONF_OK;
    }

    path = ((ngx_str_t *) cf->args->elts)[1];
    mcf->log_secret = ngx_pnalloc(cf->pool, IDEM_SHA256_LEN);

    if (mcf->log_secret == NULL
        || ngx_conf_full_name(cf->cycle, &path, 1) != NGX_OK)
    {
        return NGX_CONF_ERROR;
    }

    if (idem_password_read("\"idempotency_log_secret\"", (char *) path.data,
                           line, why, sizeof(why))
        != IDEM_OK)
    {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0, "%s", why);
        return NGX_CONF_ERROR;
    }

    secret = line + strspn(line, " \t");
    len = strcspn(secret, " \t");

    valid = len >= NGX_HTTP_IDEMPOTENCY_LOG_SECRET_MIN
            && SHA256((u_char *) secret, len, mcf->log_secret) != NULL;

    OPENSSL_cleanse(line, sizeof(line));

    if (!valid) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "the log secret in \"%V\" must be a word of at "
                           "least %d characters: make one with \"idem key\"",
                           &path, NGX_HTTP_IDEMPOTENCY_LOG_SECRET_MIN);
        return NGX_CONF_ERROR;
    }

    return NGX_CONF_OK;
}


/*
 * If "idempotency_log_secret" is not set, the master generates a random secret,
 * and keeps it across reloads.
 */

ngx_int_t
ngx_http_idempotency_init_log_secret(ngx_conf_t *cf)
{
    ngx_http_idempotency_main_conf_t  *mcf;

    static u_char      secret[IDEM_SHA256_LEN];
    static ngx_uint_t  drawn;

    mcf = ngx_http_conf_get_module_main_conf(cf, ngx_http_idempotency_module);

    if (mcf->log_secret) {
        return NGX_OK;
    }

    if (!drawn && RAND_bytes(secret, sizeof(secret)) != 1) {
        ngx_log_error(NGX_LOG_EMERG, cf->log, 0, "RAND_bytes() failed");
        return NGX_ERROR;
    }

    drawn = 1;
    mcf->log_secret = secret;

    return NGX_OK;
}


/*
 * Makes a pseudonym: the SHA-256 of the secret, the purpose, and the parts with
 * their lengths.  Only a quarter of the digest is shown, which prevents length
 * extension, so no HMAC is needed.
 */

ngx_int_t
ngx_http_idempotency_pseudonym(ngx_http_request_t *r, u_char purpose,
    ngx_str_t *parts, ngx_uint_t n, ngx_str_t *pseudonym)
{
    u_char                            *p;
    ngx_str_t                          text;
    ngx_uint_t                         i;
    struct idem_fingerprint            digest;
    ngx_http_idempotency_main_conf_t  *mcf;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);

    text.len = IDEM_SHA256_LEN + 1;

    for (i = 0; i < n; i++) {
        text.len += NGX_SIZE_T_LEN + 1 + parts[i].len;
    }

    text.data = ngx_pnalloc(r->pool, text.len);
    if (text.data == NULL) {
        return NGX_ERROR;
    }

    p = ngx_cpymem(text.data, mcf->log_secret, IDEM_SHA256_LEN);
    *p++ = purpose;

    for (i = 0; i < n; i++) {
        p = ngx_sprintf(p, parts[i].len ? "%uz:%V" : "0:", parts[i].len,
                        &parts[i]);
    }

    text.len = p - text.data;

    if (idem_fingerprint_make(ngx_http_idempotency_bytes(&text), NULL, &digest)
        != IDEM_OK)
    {
        return NGX_ERROR;
    }

    return ngx_http_idempotency_format(r->pool, pseudonym,
                        2 * NGX_HTTP_IDEMPOTENCY_PSEUDONYM_LEN, "%*xs",
                        (size_t) NGX_HTTP_IDEMPOTENCY_PSEUDONYM_LEN, digest.b);
}
