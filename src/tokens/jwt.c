/* Decides whether a token is valid.  Claims that do not matter for that may be anything that JSON allows. */
#include "../base/sha256.h" /* before OpenSSL's headers */

#include "jwt.h"

#include <stdlib.h>

#include <openssl/err.h>

#include "../base/ascii.h"

/* Seconds by which the issuer's clock may be ahead. */
#define CLOCK_SKEW 60

/* Takes the text up to the next dot from *rest.  After the last part, rest->data is NULL. */
static struct idem_bytes
next_part(struct idem_bytes *rest)
{
	const char *dot = rest->len > 0 ? memchr(rest->data, '.', rest->len) : NULL;
	struct idem_bytes part = {rest->data,
	                          dot != NULL ? (size_t)(dot - (const char *)rest->data) : rest->len};

	*rest = dot != NULL ? (struct idem_bytes){dot + 1, rest->len - part.len - 1}
	                    : (struct idem_bytes){NULL, 0};
	return part;
}

/*
 * Stricter than idem_jose_decode(): accepts only the base64url alphabet, and either correct padding or none.
 */
static bool
decode_part(struct idem_bytes part, uint8_t *out, size_t *ret_len)
{
	const char *p = part.data;

	for (size_t i = 0; i < part.len; i++)
		if (p[i] == '+' || p[i] == '/' || (p[i] == '=' && part.len % 4 != 0))
			return false;
	return idem_jose_decode(part, out, ret_len);
}

/* out has room for part.len + 1 bytes.  The caller frees json->values, whatever the result. */
static enum idem_jwt_result
read_object(struct idem_bytes part, uint8_t *out, struct idem_json *json, size_t *ret_len)
{
	int rc;

	if (!decode_part(part, out, ret_len))
		return IDEM_JWT_MALFORMED;
	out[*ret_len] = '\0';
	rc = idem_json_read((char *)out, *ret_len, json);
	if (rc == IDEM_E_NOMEM)
		return IDEM_JWT_NO_MEMORY;
	return rc == IDEM_OK && json->values->type == IDEM_JSON_OBJECT ? IDEM_JWT_OK : IDEM_JWT_MALFORMED;
}

static enum idem_jwt_result
read_header(struct idem_jwt *jwt)
{
	struct idem_jose_object header = {.json = &jwt->header, .value = jwt->header.values}, hints = header;
	const struct idem_json_value *alg = idem_jose_member(&header, "alg");
	const struct idem_json_value *kid = idem_jose_member(&header, "kid");

	if (alg == NULL)
		return IDEM_JWT_OPAQUE;
	/* "crit" names extensions that must be understood: RFC 7515, section 4.1.11. */
	if (idem_jose_member(&header, "crit") != NULL)
		return IDEM_JWT_CRITICAL;
	jwt->algorithm = idem_algorithm_named(idem_jose_text(&jwt->header, alg));
	jwt->key_id = idem_jose_text(&jwt->header, kid);
	jwt->has_nonce = idem_jose_member(&hints, "nonce") != NULL;
	if (header.ambiguous || alg->type != IDEM_JSON_STRING ||
	    (kid != NULL && kid->type != IDEM_JSON_STRING))
		return IDEM_JWT_MALFORMED;
	return IDEM_JWT_OK;
}

/* Why the payload of a token cannot be read. */
static enum idem_jwt_result
explain_payload(const struct idem_jwt *jwt)
{
	struct idem_jose_object header = {.json = &jwt->header, .value = jwt->header.values};

	if (idem_jose_member(&header, "enc") != NULL)
		return IDEM_JWT_ENCRYPTED;
	return idem_jose_member(&header, "zip") != NULL ? IDEM_JWT_COMPRESSED : IDEM_JWT_MALFORMED;
}

static enum idem_jwt_result
read_claims(struct idem_jwt *jwt)
{
	struct idem_jose_object claims = {.json = &jwt->claims, .value = jwt->claims.values}, hints = claims;
	const struct idem_json_value *iss;

	/* Refuse "exp": null, which JavaScript writes for NaN.  Otherwise the token would never expire. */
	if (!idem_jose_read_time(&claims, "exp", &jwt->expires) || claims.has_null)
		return IDEM_JWT_MALFORMED;
	iss = idem_jose_member(&claims, "iss");
	jwt->issuer = idem_jose_text(&jwt->claims, iss);
	jwt->subject = idem_jose_text(&jwt->claims, idem_jose_member(&claims, "sub"));
	if (!idem_jose_read_time(&claims, "nbf", &jwt->not_before) ||
	    (iss != NULL && iss->type != IDEM_JSON_STRING) || claims.ambiguous)
		return IDEM_JWT_MALFORMED;
	if (jwt->subject.len > 0 && memchr(jwt->subject.data, '\0', jwt->subject.len) != NULL)
		return IDEM_JWT_MALFORMED;
	jwt->issued = jwt->not_before;
	(void)idem_jose_read_time(&hints, "iat", &jwt->issued);
	return IDEM_JWT_OK;
}

/* "v4.public." and the like. */
static bool
is_paseto(struct idem_bytes version, struct idem_bytes purpose)
{
	return version.len == 2 && *(const char *)version.data == 'v' &&
	       (idem_jose_is(purpose, "public") || idem_jose_is(purpose, "local"));
}

enum idem_jwt_result
idem_jwt_open(struct idem_jwt *jwt, struct idem_bytes text)
{
	struct idem_bytes rest = text, header = next_part(&rest), payload = next_part(&rest);
	struct idem_bytes signature = next_part(&rest);
	enum idem_jwt_result result;
	uint8_t *out;
	size_t len;

	*jwt = (struct idem_jwt){.expires = IDEM_JWT_NEVER};
	if (text.len > IDEM_JWT_MAX_BYTES)
		return IDEM_JWT_TOO_LONG;
	if (payload.data == NULL)
		return IDEM_JWT_OPAQUE;
	if (is_paseto(header, payload))
		return IDEM_JWT_PASETO;
	out = jwt->decoded = malloc(text.len + 1);
	if (out == NULL)
		return IDEM_JWT_NO_MEMORY;

	result = read_object(header, out, &jwt->header, &len);
	if (result != IDEM_JWT_OK)
		return result == IDEM_JWT_MALFORMED ? IDEM_JWT_OPAQUE : result;
	result = read_header(jwt);
	if (result != IDEM_JWT_OK)
		return result;

	out += len + 1;
	result = read_object(payload, out, &jwt->claims, &jwt->payload_len);
	if (result != IDEM_JWT_OK)
		return result == IDEM_JWT_MALFORMED ? explain_payload(jwt) : result;

	out += jwt->payload_len + 1;
	if (signature.len == 0 || rest.data != NULL || !decode_part(signature, out, &len))
		return IDEM_JWT_MALFORMED;
	jwt->signature = (struct idem_bytes){out, len};
	jwt->message = (struct idem_bytes){text.data, header.len + 1 + payload.len};
	return read_claims(jwt);
}

void
idem_jwt_close(struct idem_jwt *jwt)
{
	free(jwt->header.values);
	free(jwt->claims.values);
	free(jwt->decoded);
}

/* "aud" is one string or an array of them. */
static bool
names_an_audience(const struct idem_jwt *jwt, const struct idem_jwt_rules *rules)
{
	struct idem_jose_object claims = {.json = &jwt->claims, .value = jwt->claims.values};
	struct idem_json_value *aud = idem_jose_member(&claims, "aud");

	if (aud == NULL || claims.ambiguous)
		return false;
	for (struct idem_json_value *each = aud + (aud->type == IDEM_JSON_ARRAY); each < idem_json_after(aud);
	     each = idem_json_after(each))
		for (size_t i = 0; each->type == IDEM_JSON_STRING && i < rules->audience_count; i++)
			if (idem_jose_equal(idem_json_text(&jwt->claims, each), rules->audiences[i]))
				return true;
	return false;
}

enum idem_jwt_result
idem_jwt_check(const struct idem_jwt *jwt, const struct idem_jwt_rules *rules, int64_t now)
{
	if (jwt->expires <= now)
		return IDEM_JWT_EXPIRED;
	if (jwt->not_before > now + CLOCK_SKEW)
		return IDEM_JWT_EARLY;
	if (rules->issuer.len > 0 && !idem_jose_equal(jwt->issuer, rules->issuer))
		return IDEM_JWT_ISSUER;
	if (rules->audience_count > 0 && !names_an_audience(jwt, rules))
		return IDEM_JWT_AUDIENCE;
	return IDEM_JWT_OK;
}

/*
 * An unknown "typ" returns false, because issuers invent their own values for access tokens.  A "typ" may
 * have the prefix "application/" (RFC 7515, section 4.1.9).
 */
bool
idem_jwt_has_other_purpose(const struct idem_jwt *jwt)
{
	static const char *const others[] = {"logout+jwt",
	                                     "secevent+jwt",
	                                     "dpop+jwt",
	                                     "id+jwt",
	                                     "id_token+jwt",
	                                     "rt+jwt",
	                                     "refresh+jwt",
	                                     "oauth-authz-req+jwt",
	                                     "oauth-id-jag+jwt",
	                                     "client-authentication+jwt",
	                                     "token-introspection+jwt",
	                                     "entity-statement+jwt",
	                                     "statuslist+jwt",
	                                     "kb+jwt"};
	struct idem_jose_object header = {.json = &jwt->header, .value = jwt->header.values};
	struct idem_bytes type = idem_jose_text(&jwt->header, idem_jose_member(&header, "typ"));
	struct idem_bytes prefix = {type.data, strlen("application/")};

	if (type.len > prefix.len && idem_ascii_is(prefix, "application/"))
		type = (struct idem_bytes){(const char *)type.data + prefix.len, type.len - prefix.len};
	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
		if (idem_ascii_is(type, others[i]))
			return true;
	return header.ambiguous;
}

/* A key is tried unless both it and the token have a "kid", and they differ. */
enum idem_jwt_result
idem_jwt_verify(const struct idem_jwt *jwt, const struct idem_keyset *set)
{
	bool has_id = jwt->key_id.data != NULL, tried = false, named_usable = !has_id, named_skipped = false;

	if (jwt->algorithm == 0)
		return IDEM_JWT_UNSUPPORTED_ALGORITHM;
	for (size_t i = 0; i < set->count; i++) {
		const struct idem_keyset_key *key = &set->keys[i];
		int rc;

		if (idem_jose_equal(key->id, jwt->key_id))
			*(key->skipped != NULL ? &named_skipped : &named_usable) = true;
		else if (has_id && key->id.data != NULL)
			continue;
		if (key->skipped != NULL || (key->algorithms & jwt->algorithm) == 0)
			continue;
		(void)ERR_set_mark();
		rc = idem_algorithm_verify(jwt->algorithm, key->material, jwt->message, jwt->signature);
		(void)ERR_pop_to_mark();
		if (rc != IDEM_E_INVALID)
			return rc == IDEM_OK ? IDEM_JWT_OK : IDEM_JWT_NO_MEMORY;
		tried = true;
	}
	if (tried)
		return jwt->has_nonce ? IDEM_JWT_GRAPH : IDEM_JWT_SIGNATURE;
	if (named_usable)
		return IDEM_JWT_WRONG_ALGORITHM;
	return named_skipped ? IDEM_JWT_SKIPPED_KEY : IDEM_JWT_UNKNOWN_KEY;
}

bool
idem_jwt_sha256(struct idem_bytes text, uint8_t digest[IDEM_SHA256_LEN])
{
	struct idem_sha256 sha;

	return idem_sha256_init(&sha) == IDEM_OK && idem_sha256_add(&sha, text.data, text.len) == IDEM_OK &&
	       idem_sha256_end(&sha, digest) == IDEM_OK;
}
