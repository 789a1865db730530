
/*
 * A JWK set (RFC 7517): which of its keys may verify which signature.
 *
 * cjose does the cryptography, but trusts its caller.  cjose_jws_verify() takes
 * the algorithm from the token, ignores a key's "alg", "use" and curve, and
 * reads beyond an HMAC that is too short.  All of that is checked here first.
 */


#include "token.h"

#include <openssl/err.h>


typedef struct {
    char                        *name;
    char                        *kty;
    char                        *crv;            /* NULL: it has none */
    size_t                       min_bits;       /* of the key */
    size_t                       signature_len;  /* 0: that of the key */
} ngx_http_idempotency_alg_t;


struct ngx_http_idempotency_jwks_s {
    json_t                      *json;           /* the array "keys" */
    cjose_jwk_t                 *keys[];         /* NULL: it is ignored */
};


static json_t *ngx_http_idempotency_jwks_array(ngx_str_t *text, u_char *why);
static ngx_int_t ngx_http_idempotency_jwks_import(
    ngx_http_idempotency_jwks_t *jwks, u_char *why);
static char *ngx_http_idempotency_jwk_import(json_t *jwk, cjose_jwk_t **key);
static void ngx_http_idempotency_jwk_drop_unset(json_t *jwk);
static ngx_uint_t ngx_http_idempotency_jwk_complete(json_t *jwk);
static ngx_uint_t ngx_http_idempotency_jwk_is_for(json_t *jwk,
    ngx_http_idempotency_alg_t *alg);
static ngx_uint_t ngx_http_idempotency_jwk_signed(cjose_jwk_t *key,
    ngx_http_idempotency_alg_t *alg, cjose_jws_t *jws, size_t signature_len);
static ngx_uint_t ngx_http_idempotency_is_string(json_t *value, char *text);


/* RFC 7518, section 3 */

static ngx_http_idempotency_alg_t  ngx_http_idempotency_algs[] = {
    { "RS256", "RSA", NULL, 2048, 0 },
    { "RS384", "RSA", NULL, 2048, 0 },
    { "RS512", "RSA", NULL, 2048, 0 },
    { "PS256", "RSA", NULL, 2048, 0 },
    { "PS384", "RSA", NULL, 2048, 0 },
    { "PS512", "RSA", NULL, 2048, 0 },
    { "ES256", "EC", "P-256", 256, 64 },
    { "ES384", "EC", "P-384", 384, 96 },
    { "ES512", "EC", "P-521", 521, 132 },
    { "HS256", "oct", NULL, 256, 32 },
    { "HS384", "oct", NULL, 256, 48 },
    { "HS512", "oct", NULL, 256, 64 },
    { NULL, NULL, NULL, 0, 0 }
};


/* NULL: why has the reason.  It never quotes the text, which may be secret. */

ngx_http_idempotency_jwks_t *
ngx_http_idempotency_jwks_parse(ngx_str_t *text, u_char *why)
{
    json_t                       *array;
    ngx_http_idempotency_jwks_t  *jwks;

    array = ngx_http_idempotency_jwks_array(text, why);
    if (array == NULL) {
        return NULL;
    }

    jwks = ngx_calloc(sizeof(ngx_http_idempotency_jwks_t)
                      + json_array_size(array) * sizeof(cjose_jwk_t *),
                      ngx_cycle->log);
    if (jwks == NULL) {
        ngx_sprintf(why, "out of memory%Z");
        json_decref(array);
        return NULL;
    }

    jwks->json = array;

    if (ngx_http_idempotency_jwks_import(jwks, why) != NGX_OK) {
        ngx_http_idempotency_jwks_free(jwks);
        return NULL;
    }

    return jwks;
}


void
ngx_http_idempotency_jwks_free(ngx_http_idempotency_jwks_t *jwks)
{
    size_t  i;

    if (jwks == NULL) {
        return;
    }

    for (i = 0; i < json_array_size(jwks->json); i++) {
        if (jwks->keys[i]) {
            (void) cjose_jwk_release(jwks->keys[i]);
        }
    }

    json_decref(jwks->json);
    ngx_free(jwks);
}


static json_t *
ngx_http_idempotency_jwks_array(ngx_str_t *text, u_char *why)
{
    size_t         bom;
    json_t        *root, *array;
    json_error_t   error;

    bom = (text->len >= 3 && ngx_memcmp(text->data, "\xef\xbb\xbf", 3) == 0)
          ? 3 : 0;

    root = json_loadb((char *) text->data + bom, text->len - bom,
                      JSON_REJECT_DUPLICATES, &error);
    if (root == NULL) {
        ngx_sprintf(why, "line %d is not JSON in UTF-8, the file must be a "
                    "JWK set%Z", error.line);
        return NULL;
    }

    array = json_incref(json_object_get(root, "keys"));
    json_decref(root);

    if (!json_is_array(array)) {
        ngx_sprintf(why, "it must be a JWK set: {\"keys\": [...]}%Z");
        json_decref(array);
        return NULL;
    }

    return array;
}


static ngx_int_t
ngx_http_idempotency_jwks_import(ngx_http_idempotency_jwks_t *jwks,
    u_char *why)
{
    char    *fault;
    size_t   i, usable;
    json_t  *jwk;

    usable = 0;

    json_array_foreach(jwks->json, i, jwk) {

        fault = ngx_http_idempotency_jwk_import(jwk, &jwks->keys[i]);
        if (fault) {
            ngx_sprintf(why, "key number %uz %s%Z", i + 1, fault);
            return NGX_ERROR;
        }

        usable += (jwks->keys[i] != NULL);
    }

    if (usable == 0) {
        ngx_sprintf(why, "it has no key for RS, PS, ES or HS signatures (an "
                    "RSA key below 2048 bits is too short)%Z");
        return NGX_ERROR;
    }

    return NGX_OK;
}


/* Returns what is wrong with the key, or NULL.  The caller releases *key. */

static char *
ngx_http_idempotency_jwk_import(json_t *jwk, cjose_jwk_t **key)
{
    size_t                       bits;
    cjose_err                    err;
    ngx_http_idempotency_alg_t  *alg;

    ngx_http_idempotency_jwk_drop_unset(jwk);

    if (!json_is_string(json_object_get(jwk, "kty"))) {
        return "has no \"kty\"";
    }

    for (alg = ngx_http_idempotency_algs; alg->name; alg++) {
        if (ngx_http_idempotency_jwk_is_for(jwk, alg)) {
            break;
        }
    }

    if (alg->name == NULL) {

        /* RFC 7517, section 5: keys of other types are ignored */

        return NULL;
    }

    if (json_object_get(jwk, "d")) {
        return "is a private key, give the public one";
    }

    if (!ngx_http_idempotency_jwk_complete(jwk)) {
        return "is incomplete";
    }

    *key = cjose_jwk_import_json(jwk, &err);

    if (*key == NULL) {
        ERR_clear_error();

        /* a newer cjose itself refuses a weak modulus; a digit has 6 bits */

        bits = 6 * json_string_length(json_object_get(jwk, "n"));

        return (bits && bits < alg->min_bits) ? NULL : "is malformed";
    }

    if (cjose_jwk_get_keysize(*key, &err) >= alg->min_bits) {
        return NULL;
    }

    if (ngx_strcmp(alg->kty, "oct") == 0) {
        return "is too short, a secret needs 32 bytes";
    }

    /* the operator cannot change what an issuer publishes */

    (void) cjose_jwk_release(*key);
    *key = NULL;

    return NULL;
}


/* Serializers write members that were never set as null or []. */

static void
ngx_http_idempotency_jwk_drop_unset(json_t *jwk)
{
    void        *next;
    json_t      *value;
    const char  *name;

    json_object_foreach_safe(jwk, next, name, value) {

        if (json_is_null(value)
            || (json_is_array(value) && json_array_size(value) == 0))
        {
            (void) json_object_del(jwk, name);
        }
    }
}


static ngx_uint_t
ngx_http_idempotency_jwk_complete(json_t *jwk)
{
    json_t  *kty;

    kty = json_object_get(jwk, "kty");

    if (ngx_http_idempotency_is_string(kty, "RSA")) {
        return json_string_length(json_object_get(jwk, "n"))
               && json_string_length(json_object_get(jwk, "e"));
    }

    if (ngx_http_idempotency_is_string(kty, "EC")) {
        return json_string_length(json_object_get(jwk, "x"))
               && json_string_length(json_object_get(jwk, "y"));
    }

    return json_string_length(json_object_get(jwk, "k")) != 0;
}


static ngx_uint_t
ngx_http_idempotency_jwk_is_for(json_t *jwk, ngx_http_idempotency_alg_t *alg)
{
    size_t   i;
    json_t  *kty, *crv, *only, *use, *ops, *op;

    kty = json_object_get(jwk, "kty");
    crv = json_object_get(jwk, "crv");
    only = json_object_get(jwk, "alg");
    use = json_object_get(jwk, "use");
    ops = json_object_get(jwk, "key_ops");

    if (!ngx_http_idempotency_is_string(kty, alg->kty)
        || (alg->crv && !ngx_http_idempotency_is_string(crv, alg->crv))
        || (only && !ngx_http_idempotency_is_string(only, alg->name))
        || (use && !ngx_http_idempotency_is_string(use, "sig")))
    {
        return 0;
    }

    json_array_foreach(ops, i, op) {
        if (ngx_http_idempotency_is_string(op, "verify")) {
            return 1;
        }
    }

    return ops == NULL;
}


/* A key is tried unless both it and the token have a "kid", and they differ. */

ngx_http_idempotency_jwt_e
ngx_http_idempotency_jwks_verify(ngx_http_idempotency_jwks_t *jwks,
    cjose_jws_t *jws, size_t signature_len)
{
    size_t                       i;
    json_t                      *header, *name, *wanted, *jwk, *kid;
    ngx_uint_t                   known, tried;
    ngx_http_idempotency_alg_t  *alg;

    header = cjose_jws_get_protected(jws);
    name = json_object_get(header, "alg");
    wanted = json_object_get(header, "kid");

    for (alg = ngx_http_idempotency_algs; alg->name; alg++) {
        if (ngx_http_idempotency_is_string(name, alg->name)) {
            break;
        }
    }

    if (alg->name == NULL) {
        return NGX_HTTP_IDEMPOTENCY_JWT_ALGORITHM;
    }

    known = (wanted == NULL);
    tried = 0;

    json_array_foreach(jwks->json, i, jwk) {
        kid = json_object_get(jwk, "kid");

        if (wanted && kid) {

            if (!json_equal(wanted, kid)) {
                continue;
            }

            known = 1;
        }

        if (!jwks->keys[i] || !ngx_http_idempotency_jwk_is_for(jwk, alg)) {
            continue;
        }

        if (ngx_http_idempotency_jwk_signed(jwks->keys[i], alg, jws,
                                            signature_len))
        {
            return NGX_HTTP_IDEMPOTENCY_JWT_OK;
        }

        tried = 1;
    }

    if (tried) {
        return NGX_HTTP_IDEMPOTENCY_JWT_SIGNATURE;
    }

    return known ? NGX_HTTP_IDEMPOTENCY_JWT_ALGORITHM
                 : NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY;
}


static ngx_uint_t
ngx_http_idempotency_jwk_signed(cjose_jwk_t *key,
    ngx_http_idempotency_alg_t *alg, cjose_jws_t *jws, size_t signature_len)
{
    size_t     expected;
    cjose_err  err;

    expected = alg->signature_len ? alg->signature_len
                                  : cjose_jwk_get_keysize(key, &err) / 8;

    /* to fill err, cjose empties OpenSSL's error queue; TLS relies on that */

    return signature_len == expected && cjose_jws_verify(jws, key, &err);
}


static ngx_uint_t
ngx_http_idempotency_is_string(json_t *value, char *text)
{
    return json_is_string(value)
           && ngx_strcmp(json_string_value(value), text) == 0;
}
