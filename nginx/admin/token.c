
/*
 * The bearer token of the admin API.  The master reads it with the
 * configuration, and keeps only its hash.
 */


#include "admin.h"
#include "../../src/stores/server/password.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>


#define NGX_HTTP_IDEMPOTENCY_ADMIN_TOKEN_SHORT  16
#define NGX_HTTP_IDEMPOTENCY_ADMIN_TOKEN_MAX    4096


char *
ngx_http_idempotency_admin_read_token(ngx_conf_t *cf,
    ngx_http_idempotency_admin_t *admin, ngx_str_t *path)
{
    char        *token, line[PASSWORD_MAX];
    char         why[NGX_HTTP_IDEMPOTENCY_WHY_MAX];
    size_t       len;
    ngx_uint_t   valid;

    /* "nginx -s stop" must not fail because of a token file */

    if (ngx_process == NGX_PROCESS_SIGNALLER) {
        return NGX_CONF_OK;
    }

    if (ngx_conf_full_name(cf->cycle, path, 1) != NGX_OK) {
        return NGX_CONF_ERROR;
    }

    if (idem_password_read("token_file", (char *) path->data, line, why,
                           sizeof(why))
        != IDEM_OK)
    {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0, "\"idempotency_admin\" %s",
                           why);
        return NGX_CONF_ERROR;
    }

    token = line + strspn(line, " \t");

    for (len = 0; token[len] > ' ' && token[len] <= '~'; len++) { /* void */ }

    valid = len > 0 && len <= NGX_HTTP_IDEMPOTENCY_ADMIN_TOKEN_MAX
            && token[0] != '"' && token[0] != '\''
            && token[len + strspn(token + len, " \t")] == '\0'
            && SHA256((u_char *) token, len, admin->token_hash) != NULL;

    OPENSSL_cleanse(line, sizeof(line));

    if (!valid) {
        ngx_conf_log_error(NGX_LOG_EMERG, cf, 0,
                           "the admin token in \"%V\" must be one word of at "
                           "most %d ASCII characters, without quotes or "
                           "\"Bearer\"",
                           path, NGX_HTTP_IDEMPOTENCY_ADMIN_TOKEN_MAX);
        return NGX_CONF_ERROR;
    }

    if (len < NGX_HTTP_IDEMPOTENCY_ADMIN_TOKEN_SHORT) {
        ngx_http_idempotency_warn_of_directive(cf, 0,
                                               IDEM_WARN_ADMIN_TOKEN_SHORT,
                                               "\n%V", path);
    }

    return NGX_CONF_OK;
}


/* Hashes are compared, so that the time tells nothing of the token's length. */

ngx_uint_t
ngx_http_idempotency_admin_has_token(ngx_http_request_t *r,
    ngx_http_idempotency_admin_t *admin)
{
    u_char           *p, *last, hash[SHA256_DIGEST_LENGTH];
    ngx_table_elt_t  *h;

    h = r->headers_in.authorization;

    if (h == NULL || h->value.len < 7
        || ngx_strncasecmp(h->value.data, (u_char *) "Bearer ", 7) != 0)
    {
        return 0;
    }

    last = h->value.data + h->value.len;

    for (p = h->value.data + 7; p < last && *p == ' '; p++) { /* void */ }

    if (SHA256(p, last - p, hash) != NULL
        && CRYPTO_memcmp(hash, admin->token_hash, sizeof(hash)) == 0)
    {
        return 1;
    }

    if (ngx_http_idempotency_log_due(&admin->refusal_logged)) {
        ngx_log_error(NGX_LOG_ERR, r->connection->log, 0,
                      "idempotency admin: a request has a wrong token");
    }

    return 0;
}
