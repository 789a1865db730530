
/*
 * From a signed JWT (RFC 7519) to the values of its variables.
 */


#include "token.h"


/* Seconds by which the issuer's clock may be ahead. */
#define NGX_HTTP_IDEMPOTENCY_JWT_SKEW  60

#define NGX_HTTP_IDEMPOTENCY_KID_SHOWN  64


typedef struct {
    cjose_jws_t  *jws;
    json_t       *claims;
    ngx_str_t     payload;
    size_t        len;            /* of the token */
    size_t        signature_len;  /* decoded */
} ngx_http_idempotency_jwt_t;


static ngx_int_t ngx_http_idempotency_jwt_open(ngx_str_t *text,
    ngx_http_idempotency_jwt_t *jwt);
static void ngx_http_idempotency_jwt_close(ngx_http_idempotency_jwt_t *jwt);
static u_char *ngx_http_idempotency_skip_base64url(u_char *p, u_char *last);
static time_t ngx_http_idempotency_jwt_exp(json_t *claims);
static ngx_http_idempotency_jwt_e ngx_http_idempotency_jwt_check(
    ngx_http_idempotency_verifier_t *verifier, ngx_http_idempotency_jwt_t *jwt);
static ngx_uint_t ngx_http_idempotency_jwt_has(json_t *claim,
    ngx_str_t *wanted);
static ngx_http_idempotency_jwt_e ngx_http_idempotency_jwt_signature(
    ngx_http_idempotency_verifier_t *verifier, ngx_http_idempotency_jwt_t *jwt,
    ngx_log_t *log);
static void ngx_http_idempotency_log_kid(
    ngx_http_idempotency_verifier_t *verifier, json_t *kid, ngx_log_t *log);
static ngx_int_t ngx_http_idempotency_jwt_values(ngx_http_request_t *r,
    ngx_http_idempotency_jwt_t *jwt, ngx_str_t *values);
static u_char *ngx_http_idempotency_put_caller(u_char *p, json_t *claims);
static ngx_uint_t ngx_http_idempotency_has_control(u_char *p, u_char *last);


static const struct idem_body_rules  ngx_http_idempotency_payload_rules = {
    .mode = IDEM_BODY_OFF,
    .keep_json = true,
    .json_max = NGX_HTTP_IDEMPOTENCY_JWT_MAX
};


/*
 * The claims are checked before the signature.  An expired token of a retired
 * key must get the 401 that makes its client renew it, not a 503.
 */

ngx_http_idempotency_jwt_e
ngx_http_idempotency_jwt_verify(ngx_http_request_t *r,
    ngx_http_idempotency_verifier_t *verifier, ngx_str_t *token,
    ngx_http_idempotency_verified_t *verified)
{
    ngx_http_idempotency_jwt_e  rc;
    ngx_http_idempotency_jwt_t  jwt;

    if (ngx_http_idempotency_jwt_open(token, &jwt) != NGX_OK) {
        return NGX_HTTP_IDEMPOTENCY_JWT_MALFORMED;
    }

    rc = (jwt.len == token->len)
         ? ngx_http_idempotency_jwt_check(verifier, &jwt)
         : NGX_HTTP_IDEMPOTENCY_JWT_MALFORMED;

    if (rc == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        rc = ngx_http_idempotency_jwt_signature(verifier, &jwt,
                                                r->connection->log);
    }

    if (rc == NGX_HTTP_IDEMPOTENCY_JWT_OK) {
        verified->expires = ngx_http_idempotency_jwt_exp(jwt.claims);

        if (ngx_http_idempotency_jwt_values(r, &jwt, &verified->values)
            != NGX_OK)
        {
            rc = NGX_HTTP_IDEMPOTENCY_JWT_ERROR;
        }
    }

    ngx_http_idempotency_jwt_close(&jwt);

    return rc;
}


/*
 * When the JWT at the start of text says that it expires, whatever algorithm
 * has signed it.  Nothing is verified.  NGX_MAX_TIME_T_VALUE: never, or it is
 * no JWT.
 */

time_t
ngx_http_idempotency_jwt_expires(ngx_str_t *text)
{
    u_char     *p, *last;
    time_t      expires;
    json_t     *claims;
    ngx_str_t   encoded, payload;
    u_char      buf[NGX_HTTP_IDEMPOTENCY_JWT_MAX];

    last = text->data + ngx_min(text->len, sizeof(buf));
    p = ngx_http_idempotency_skip_base64url(text->data, last);

    if (p == last || *p++ != '.') {
        return NGX_MAX_TIME_T_VALUE;
    }

    encoded.data = p;
    encoded.len = ngx_http_idempotency_skip_base64url(p, last) - p;
    payload.data = buf;

    if (ngx_decode_base64url(&payload, &encoded) != NGX_OK) {
        return NGX_MAX_TIME_T_VALUE;
    }

    claims = json_loadb((char *) payload.data, payload.len, 0, NULL);
    expires = ngx_http_idempotency_jwt_exp(claims);
    json_decref(claims);

    return expires;
}


/* cjose gets only three parts of strict base64url: RFC 7515, section 7.1. */

static ngx_int_t
ngx_http_idempotency_jwt_open(ngx_str_t *text, ngx_http_idempotency_jwt_t *jwt)
{
    u_char      *p, *part, *last;
    cjose_err    err;
    ngx_uint_t   i;

    p = text->data;
    last = p + text->len;

    for (i = 0; i < 3; i++) {

        if (i > 0 && (p == last || *p++ != '.')) {
            return NGX_DECLINED;
        }

        part = p;
        p = ngx_http_idempotency_skip_base64url(p, last);

        if (p == part || (p - part) % 4 == 1) {
            return NGX_DECLINED;
        }
    }

    jwt->len = p - text->data;
    jwt->signature_len = (p - part) * 3 / 4;
    jwt->claims = NULL;

    jwt->jws = cjose_jws_import((char *) text->data, jwt->len, &err);

    if (jwt->jws
        && cjose_jws_get_plaintext(jwt->jws, &jwt->payload.data,
                                   &jwt->payload.len, &err))
    {
        jwt->claims = json_loadb((char *) jwt->payload.data, jwt->payload.len,
                                 JSON_REJECT_DUPLICATES, NULL);

        if (jwt->claims == NULL) {

            /* an integer above 63 bits; a rounded "sub" names no caller */

            jwt->claims = json_loadb((char *) jwt->payload.data,
                                     jwt->payload.len,
                                     JSON_REJECT_DUPLICATES
                                     |JSON_DECODE_INT_AS_REAL, NULL);
        }
    }

    if (!json_is_object(jwt->claims)) {
        ngx_http_idempotency_jwt_close(jwt);
        return NGX_DECLINED;
    }

    return NGX_OK;
}


static void
ngx_http_idempotency_jwt_close(ngx_http_idempotency_jwt_t *jwt)
{
    json_decref(jwt->claims);
    cjose_jws_release(jwt->jws);
}


static u_char *
ngx_http_idempotency_skip_base64url(u_char *p, u_char *last)
{
    while (p < last
           && ((*p >= 'a' && *p <= 'z') || (*p >= 'A' && *p <= 'Z')
               || (*p >= '0' && *p <= '9') || *p == '-' || *p == '_'))
    {
        p++;
    }

    return p;
}


static time_t
ngx_http_idempotency_jwt_exp(json_t *claims)
{
    double   seconds;
    json_t  *exp;

    exp = json_object_get(claims, "exp");
    seconds = json_number_value(exp);

    if (!json_is_number(exp) || seconds >= (double) NGX_MAX_TIME_T_VALUE) {
        return NGX_MAX_TIME_T_VALUE;
    }

    return (seconds > 0) ? (time_t) seconds : 0;
}


static ngx_http_idempotency_jwt_e
ngx_http_idempotency_jwt_check(ngx_http_idempotency_verifier_t *verifier,
    ngx_http_idempotency_jwt_t *jwt)
{
    json_t  *header, *kid, *exp, *nbf, *iss, *aud;

    header = cjose_jws_get_protected(jwt->jws);

    kid = json_object_get(header, "kid");
    exp = json_object_get(jwt->claims, "exp");
    nbf = json_object_get(jwt->claims, "nbf");
    iss = json_object_get(jwt->claims, "iss");
    aud = json_object_get(jwt->claims, "aud");

    /* "crit" names extensions that must be understood: RFC 7515, 4.1.11 */

    if (json_object_get(header, "crit")
        || (kid && !json_is_string(kid)) || (iss && !json_is_string(iss))
        || (exp && !json_is_number(exp)) || (nbf && !json_is_number(nbf)))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_MALFORMED;
    }

    if (ngx_http_idempotency_jwt_exp(jwt->claims) <= ngx_time()) {
        return NGX_HTTP_IDEMPOTENCY_JWT_EXPIRED;
    }

    if (json_number_value(nbf)
        > (double) (ngx_time() + NGX_HTTP_IDEMPOTENCY_JWT_SKEW))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_EARLY;
    }

    if (verifier->issuer.len
        && !ngx_http_idempotency_jwt_has(iss, &verifier->issuer))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_ISSUER;
    }

    if (verifier->audience.len
        && !ngx_http_idempotency_jwt_has(aud, &verifier->audience))
    {
        return NGX_HTTP_IDEMPOTENCY_JWT_AUDIENCE;
    }

    return NGX_HTTP_IDEMPOTENCY_JWT_OK;
}


/* The claim is one string or an array of them; wanted is not empty. */

static ngx_uint_t
ngx_http_idempotency_jwt_has(json_t *claim, ngx_str_t *wanted)
{
    size_t   i, n;
    json_t  *value;

    n = json_is_array(claim) ? json_array_size(claim) : 1;

    for (i = 0; i < n; i++) {
        value = json_is_array(claim) ? json_array_get(claim, i) : claim;

        if (json_string_length(value) == wanted->len
            && ngx_memcmp(json_string_value(value), wanted->data, wanted->len)
               == 0)
        {
            return 1;
        }
    }

    return 0;
}


static ngx_http_idempotency_jwt_e
ngx_http_idempotency_jwt_signature(ngx_http_idempotency_verifier_t *verifier,
    ngx_http_idempotency_jwt_t *jwt, ngx_log_t *log)
{
    ngx_http_idempotency_jwt_e  rc;

    rc = ngx_http_idempotency_jwks_verify(verifier->jwks, jwt->jws,
                                          jwt->signature_len);

    if (rc != NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY) {
        return rc;
    }

    ngx_http_idempotency_refresh_keys(verifier, log);

    rc = ngx_http_idempotency_jwks_verify(verifier->jwks, jwt->jws,
                                          jwt->signature_len);

    if (rc == NGX_HTTP_IDEMPOTENCY_JWT_UNKNOWN_KEY) {
        ngx_http_idempotency_log_kid(verifier,
               json_object_get(cjose_jws_get_protected(jwt->jws), "kid"), log);
    }

    return rc;
}


/* Anybody can cause this line, so it is an error only once a minute. */

static void
ngx_http_idempotency_log_kid(ngx_http_idempotency_verifier_t *verifier,
    json_t *kid, ngx_log_t *log)
{
    u_char      *p;
    ngx_uint_t   level;
    u_char       shown[3 * NGX_HTTP_IDEMPOTENCY_KID_SHOWN + 1];

    level = NGX_LOG_INFO;

    if (ngx_http_idempotency_log_due(&verifier->unknown_logged)) {
        level = NGX_LOG_ERR;
    }

    p = (u_char *) ngx_escape_uri(shown, (u_char *) json_string_value(kid),
                                  ngx_min(json_string_length(kid),
                                          NGX_HTTP_IDEMPOTENCY_KID_SHOWN),
                                  NGX_ESCAPE_URI_COMPONENT);
    *p = '\0';

    ngx_log_error(level, log, 0,
                  "idempotency: a token names the key \"%s\", which is not in "
                  "\"%V\"; fetch the issuer's keys again",
                  shown, &verifier->path);
}


static ngx_int_t
ngx_http_idempotency_jwt_values(ngx_http_request_t *r,
    ngx_http_idempotency_jwt_t *jwt, ngx_str_t *values)
{
    u_char                            *p, *start;
    ngx_uint_t                         i;
    struct idem_body                  *body;
    struct idem_bytes                  text;
    ngx_http_idempotency_main_conf_t  *mcf;
    ngx_http_idempotency_token_var_t  *var;

    mcf = ngx_http_get_module_main_conf(r, ngx_http_idempotency_module);
    var = mcf->token_vars.elts;

    /* a value is shorter than the payload; escaping may triple the caller */

    p = ngx_pnalloc(r->pool, (mcf->token_vars.nelts + 2)
                             * (jwt->payload.len + NGX_INT64_LEN));
    if (p == NULL) {
        return NGX_ERROR;
    }

    if (idem_body_new(&ngx_http_idempotency_payload_rules, &body) != IDEM_OK) {
        return NGX_ERROR;
    }

    if (idem_body_add(body, jwt->payload.data, jwt->payload.len) != IDEM_OK
        || idem_body_finish(body) != IDEM_OK)
    {
        idem_body_free(body);
        return NGX_ERROR;
    }

    values->data = p;

    for (i = 0; i < mcf->token_vars.nelts; i++) {
        start = p;

        if (var[i].pointer == NULL) {
            p = ngx_http_idempotency_put_caller(p, jwt->claims);

        } else if (idem_body_member(body, var[i].pointer, &text)
                   == IDEM_MEMBER_FOUND)
        {
            p = ngx_cpymem(p, text.data, text.len);
        }

        /* variables go into header fields, where a line break would add one */

        if (ngx_http_idempotency_has_control(start, p)) {
            p = start;
        }

        *p++ = '\0';
    }

    values->len = p - values->data;

    idem_body_free(body);

    return NGX_OK;
}


/*
 * "ISSUER#SUBJECT", or nothing without a subject.  The issuer is escaped, so no
 * two callers have one name.  Stored keys depend on this form: never change it.
 */

static u_char *
ngx_http_idempotency_put_caller(u_char *p, json_t *claims)
{
    json_t      *sub;
    const char  *iss;

    iss = json_string_value(json_object_get(claims, "iss"));
    sub = json_object_get(claims, "sub");

    if (json_string_length(sub) == 0 && !json_is_integer(sub)) {
        return p;
    }

    for ( /* void */ ; iss && *iss; iss++) {

        if (*iss == '#' || *iss == '%') {
            p = ngx_sprintf(p, "%%%02Xd", *iss);

        } else {
            *p++ = *iss;
        }
    }

    if (json_is_integer(sub)) {
        return ngx_sprintf(p, "#%L", (int64_t) json_integer_value(sub));
    }

    return ngx_sprintf(p, "#%s", json_string_value(sub));
}


static ngx_uint_t
ngx_http_idempotency_has_control(u_char *p, u_char *last)
{
    for ( /* void */ ; p < last; p++) {
        if (*p < 0x20 || *p == 0x7f) {
            return 1;
        }
    }

    return 0;
}
