
/*
 * Verifies a token, and yields the values of its variables or the reason for
 * refusing it.
 */


#include "token.h"


/*
 * A key file's mtime may be this many seconds later than the download of its
 * keys.  This includes a margin for rounding.
 */
#define NGX_HTTP_IDEMPOTENCY_KEYS_LAG  2


static ngx_http_idempotency_jwt_e ngx_http_idempotency_judge_token(
    ngx_http_request_t *r, ngx_http_idempotency_bearer_t *bearer,
    ngx_str_t *token, u_char *digest, struct idem_jwt *jwt);
static enum idem_jwt_result ngx_http_idempotency_check_signature(
    ngx_http_idempotency_key_file_t *file, struct idem_jwt *jwt,
    ngx_log_t *log);
static ngx_uint_t ngx_http_idempotency_is_withdrawn(
    ngx_http_idempotency_key_file_t *file, struct idem_jwt *jwt, u_char *digest,
    ngx_log_t *log);
static time_t ngx_http_idempotency_first_seen(
    ngx_http_idempotency_key_file_t *file, u_char *digest);
static void ngx_http_idempotency_miss_key(ngx_http_idempotency_key_file_t *file,
    struct idem_jwt *jwt, char *fault, ngx_log_t *log);
static void ngx_http_idempotency_count_miss(
    ngx_http_idempotency_key_file_t *file, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_token_values(ngx_http_request_t *r,
    struct idem_jwt *jwt, ngx_str_t *values);


#define NGX_HTTP_IDEMPOTENCY_UNSUPPORTED                                      \
    " are not supported: the gateway would have to check them with "          \
    "whoami or auth_request."

static const char  *ngx_http_idempotency_jwt_details[] = {
    [IDEM_JWT_TOO_LONG] =
        "The token is longer than 16 kB.",
    [IDEM_JWT_OPAQUE] =
        "The token is not a well-formed JWT. Opaque tokens"
        NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_PASETO] =
        "PASETO tokens" NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_ENCRYPTED] =
        "Encrypted tokens (JWE)" NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_COMPRESSED] =
        "Compressed tokens (zip)" NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_CRITICAL] =
        "The token is not a plain, well-formed JWT. Extensions (crit)"
        NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_MALFORMED] =
        "The token is not a well-formed, signed JWT.",
    [IDEM_JWT_EXPIRED] =
        "The token has expired. Get a new one, and retry with the same key.",
    [IDEM_JWT_EARLY] =
        "The token is not valid yet.",
    [IDEM_JWT_ISSUER] =
        "The token is from another issuer.",
    [IDEM_JWT_AUDIENCE] =
        "The token is for another audience.",
    [IDEM_JWT_UNSUPPORTED_ALGORITHM] =
        "The token is not a well-formed JWT signed with RS, PS, ES or HS 256 "
        "to 512, or EdDSA. Other algorithms" NGX_HTTP_IDEMPOTENCY_UNSUPPORTED,
    [IDEM_JWT_WRONG_ALGORITHM] =
        "The token names an algorithm that does not match its signing key.",
    [IDEM_JWT_SIGNATURE] =
        "The token's signature is wrong.",
    [IDEM_JWT_GRAPH] =
        "The token's signature is wrong. It looks like a token for Microsoft "
        "Graph, which only Graph can verify. Get one for this API.",
    [IDEM_JWT_SKIPPED_KEY] =
        "The gateway cannot use the token's signing key for any algorithm.",
    [IDEM_JWT_UNKNOWN_KEY] =
        "The token's signing key was withdrawn. Get a new token, and retry "
        "with the same key."
};


/* Sets bearer->verified, or else bearer->detail. */

ngx_http_idempotency_jwt_e
ngx_http_idempotency_verify_token(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_str_t *token)
{
    u_char                            digest[IDEM_SHA256_LEN];
    struct idem_jwt                   jwt;
    ngx_http_idempotency_jwt_e        rc;
    ngx_http_idempotency_key_file_t  *file;
    ngx_http_idempotency_verified_t  *cached;
    ngx_http_idempotency_verifier_t  *verifier;

    verifier = bearer->verifier;
    file = verifier->file;

    if (!idem_jwt_sha256(ngx_http_idempotency_bytes(token), digest)) {
        return NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
    }

    /*
     * the keys have changed, so clear the cache: tokens of a removed key must
     * no longer pass
     */

    if (verifier->generation != file->generation) {
        verifier->generation = file->generation;
        ngx_http_idempotency_cache_trim(&verifier->cache, 0);
    }

    cached = ngx_http_idempotency_cache_find(&verifier->cache, digest);

    if (cached) {
        bearer->verified = *cached;
        bearer->verified.values.data = ngx_pstrdup(r->pool, &cached->values);

        rc = bearer->verified.values.data ? NGX_HTTP_IDEMPOTENCY_JWT_OK
                                          : NGX_HTTP_IDEMPOTENCY_JWT_ERROR;

    } else {
        rc = ngx_http_idempotency_judge_token(r, bearer, token, digest, &jwt);
        idem_jwt_close(&jwt);
    }

    if (rc == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        ngx_http_idempotency_count_key(file, 0);
    }

    return rc;
}


/*
 * Checks the token's claims first, and then its signature.  An expired token
 * with an unknown signing key must get the 401 that makes the client renew it,
 * not a 503.
 */

static ngx_http_idempotency_jwt_e
ngx_http_idempotency_judge_token(ngx_http_request_t *r,
    ngx_http_idempotency_bearer_t *bearer, ngx_str_t *token, u_char *digest,
    struct idem_jwt *jwt)
{
    ngx_log_t                        *log;
    enum idem_jwt_result              result;
    struct idem_jwt_rules             rules;
    ngx_http_idempotency_key_file_t  *file;

    log = r->connection->log;
    file = bearer->verifier->file;

    rules.issuer = ngx_http_idempotency_bytes(&bearer->verifier->issuer);
    rules.audiences = bearer->verifier->audiences.elts;
    rules.audience_count = bearer->verifier->audiences.nelts;

    result = idem_jwt_open(jwt, ngx_http_idempotency_bytes(token));

    if (result == IDEM_JWT_OK) {
        result = idem_jwt_check(jwt, &rules, ngx_time());
    }

    if (result == IDEM_JWT_OK) {
        result = ngx_http_idempotency_check_signature(file, jwt, log);
    }

    if (result == IDEM_JWT_NO_MEMORY) {
        return NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
    }

    if (result == IDEM_JWT_UNKNOWN_KEY
        && !ngx_http_idempotency_is_withdrawn(file, jwt, digest, log))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY;
    }

    if (result == IDEM_JWT_SKIPPED_KEY) {
        ngx_http_idempotency_miss_key(file, jwt, "was skipped in", log);
    }

    /*
     * count a wrong signature as a missing signing key too: if the issuer's
     * keys have no "kid", or reuse one, a missing key shows up as a wrong
     * signature
     */

    if (result == IDEM_JWT_SIGNATURE || result == IDEM_JWT_WRONG_ALGORITHM) {

        if (ngx_http_idempotency_log_due(&file->signature_logged)) {
            ngx_log_error(NGX_LOG_ERR, log, 0,
                          "idempotency: no key in \"%V\" verifies the "
                          "signature of a token; unless that token is forged, "
                          "fetch the issuer's keys again",
                          &file->path);
        }

        ngx_http_idempotency_count_miss(file, log);
    }

    if (result != IDEM_JWT_OK) {
        bearer->detail = ngx_http_idempotency_jwt_details[result];

        return (result == IDEM_JWT_OPAQUE || result == IDEM_JWT_PASETO)
               ? NGX_HTTP_IDEMPOTENCY_JWT_OPAQUE
               : NGX_HTTP_IDEMPOTENCY_JWT_INVALID;
    }

    bearer->verified.expires = ngx_min(jwt->expires, NGX_MAX_TIME_T_VALUE);
    bearer->verified.other_purpose = idem_jwt_has_other_purpose(jwt);

    if (ngx_http_idempotency_token_values(r, jwt, &bearer->verified.values)
        != NGX_OK)
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
    }

    ngx_http_idempotency_cache_add(&bearer->verifier->cache, digest,
                                   &bearer->verified, log);

    return NGX_HTTP_IDEMPOTENCY_JWT_OK;
}


/*
 * Verifies the signature, and after a failure tries again if the key file has
 * changed.  Even a wrong signature may mean a new key, if that key has no "kid"
 * or reuses an old one.
 */

static enum idem_jwt_result
ngx_http_idempotency_check_signature(ngx_http_idempotency_key_file_t *file,
    struct idem_jwt *jwt, ngx_log_t *log)
{
    ngx_uint_t            generation;
    enum idem_jwt_result  result;

    result = idem_jwt_verify(jwt, file->keys);

    if (result == IDEM_JWT_OK || result == IDEM_JWT_UNSUPPORTED_ALGORITHM) {
        return result;
    }

    generation = file->generation;

    ngx_http_idempotency_refresh_keys(file, log);

    return (file->generation == generation) ? result
                                            : idem_jwt_verify(jwt, file->keys);
}


/*
 * Tells whether the token's signing key, which the file lacks, was withdrawn by
 * the issuer.  Otherwise it may be a new key that has not been fetched yet.
 *
 * The key counts as withdrawn if the file once had it.  But nginx forgets old
 * keys when it restarts.  So the key also counts as withdrawn if the file is
 * newer than the token, because an issuer publishes a key before signing with
 * it.
 *
 * That guess is wrong if the file is a fresh copy of old keys.  The client then
 * renews its token in vain, and the new token gets 503 "token-key-unknown".
 */

static ngx_uint_t
ngx_http_idempotency_is_withdrawn(ngx_http_idempotency_key_file_t *file,
    struct idem_jwt *jwt, u_char *digest, ngx_log_t *log)
{
    int64_t  issued;

    if (ngx_http_idempotency_was_known(file, jwt->key_id)) {

        /*
         * report the removed key if the issuer still signs with it, because
         * then a new token will not help the client
         */

        if (jwt->issued > ngx_http_idempotency_keys_changed(file)) {
            ngx_http_idempotency_miss_key(file, jwt, "is no longer in", log);
        }

        return 1;
    }

    /*
     * the code below only guesses whether the issuer has withdrawn the key, so
     * log the missing key in any case
     */

    ngx_http_idempotency_miss_key(file, jwt, "is not in", log);

    issued = jwt->issued ? jwt->issued
                         : ngx_http_idempotency_first_seen(file, digest);

    return issued <= file->reading.written - NGX_HTTP_IDEMPOTENCY_KEYS_LAG;
}


static time_t
ngx_http_idempotency_first_seen(ngx_http_idempotency_key_file_t *file,
    u_char *digest)
{
    uint64_t                         token;
    ngx_http_idempotency_undated_t  *slot;

    ngx_memcpy(&token, digest, sizeof(uint64_t));

    slot = &file->undated[token % NGX_HTTP_IDEMPOTENCY_UNDATED];

    if (slot->token != token) {
        slot->token = token;
        slot->seen = ngx_time();
    }

    return slot->seen;
}


/*
 * Logs and counts a token whose signing key is missing or unusable.  Any client
 * can trigger this message, so it has the level "error" only once a minute.
 */

static void
ngx_http_idempotency_miss_key(ngx_http_idempotency_key_file_t *file,
    struct idem_jwt *jwt, char *fault, ngx_log_t *log)
{
    char        shown[IDEM_JOSE_SHOWN_LEN];
    ngx_uint_t  level;

    level = ngx_http_idempotency_log_due(&file->unknown_logged) ? NGX_LOG_ERR
                                                                : NGX_LOG_INFO;
    idem_jose_show(jwt->key_id, shown);

    ngx_log_error(level, log, 0,
                  "idempotency: a token names the key \"%s\", which %s \"%V\"; "
                  "fetch the issuer's keys again", shown, fault, &file->path);

    ngx_http_idempotency_count_miss(file, log);
}


static void
ngx_http_idempotency_count_miss(ngx_http_idempotency_key_file_t *file,
    ngx_log_t *log)
{
    ngx_uint_t  before;

    before = ngx_http_idempotency_keys_missing(file);

    ngx_http_idempotency_count_key(file, 1);

    if (ngx_http_idempotency_keys_missing(file) != before) {
        ngx_http_idempotency_report_keys(file, log);
    }
}


static ngx_int_t
ngx_http_idempotency_token_values(ngx_http_request_t *r, struct idem_jwt *jwt,
    ngx_str_t *values)
{
    u_char                            *p;
    ngx_uint_t                         i;
    struct idem_bytes                  text;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;

    /*
     * allocate enough: each JWT claim is shorter than the payload, the caller's
     * name needs up to 3 times the payload's length, and the tenants up to 2
     * times
     */

    p = ngx_pnalloc(r->pool, (mcf->token_vars.nelts + 4)
                             * (jwt->payload_len + 1));
    if (p == NULL) {
        return NGX_ERROR;
    }

    values->data = p;

    for (i = 0; i < mcf->token_vars.nelts; i++) {

        if (var[i].pointer == NULL) {
            p += idem_jwt_caller(jwt, (char *) p);
            *p++ = '\0';
            continue;
        }

        switch (idem_jwt_claim(jwt, var[i].pointer, &text)) {

        case IDEM_JWT_CLAIM_FOUND:
            p = ngx_cpymem(p, text.data, text.len);
            break;

        case IDEM_JWT_CLAIM_UNUSABLE:
            *p++ = NGX_HTTP_IDEMPOTENCY_UNUSABLE;
            break;

        case IDEM_JWT_CLAIM_ABSENT:
            break;
        }

        *p++ = '\0';
    }

    p += idem_jwt_tenants(&jwt->claims, (char *) p);

    values->len = p - values->data;

    return NGX_OK;
}
