/*
 * Tokens.  Input: a token, or the JSON of its header, a line break and that of its claims, which are then
 * signed. Whatever comes in, only what was signed verifies, and what a token says fits its buffer and has no
 * line break.
 */
#include <openssl/err.h>
#include <openssl/hmac.h>

#include "../../src/tokens/jwt.h"
#include "fuzz.h"

static const char secret[33] = {0};
static const char keys[] =
	"{\"kty\":\"oct\",\"kid\":\"one\",\"k\":\"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\"}";

static size_t
encode(char *out, const void *data, size_t len)
{
	len = (size_t)EVP_EncodeBlock((uint8_t *)out, data, (int)len);
	for (size_t i = 0; i < len; i++)
		if (out[i] == '+' || out[i] == '/')
			out[i] = out[i] == '+' ? '-' : '_';
	return len;
}

/* The caller frees the token. */
static char *
sign(const uint8_t *data, size_t header_len, size_t size, size_t *ret_len)
{
	char *token = malloc(2 * size + 64);
	uint8_t mac[32];
	size_t len;

	require(token != NULL);
	len = encode(token, data, header_len);
	token[len++] = '.';
	len += encode(token + len, data + header_len + 1, size - header_len - 1);
	require(HMAC(EVP_sha256(), secret, sizeof secret, (uint8_t *)token, len, mac, NULL) != NULL);
	token[len++] = '.';
	*ret_len = len + encode(token + len, mac, sizeof mac);
	return token;
}

/* Returns the number of NULs. */
static size_t
require_no_control(const char *text, size_t len)
{
	size_t ends = 0;

	for (size_t i = 0; i < len; i++) {
		require(text[i] == '\0' || ((uint8_t)text[i] >= ' ' && text[i] != 0x7f));
		ends += text[i] == '\0';
	}
	return ends;
}

static void
require_claims(const struct idem_jwt *jwt)
{
	char *caller = malloc(3 * jwt->payload_len), *tenants = malloc(2 * jwt->payload_len);
	struct idem_pointer *pointer;
	struct idem_bytes text;

	require(caller != NULL && tenants != NULL);
	require(require_no_control(caller, idem_jwt_caller(jwt, caller)) == 0);
	require(require_no_control(tenants, idem_jwt_tenants(&jwt->claims, tenants)) % 2 == 0);
	require(idem_pointer_parse((struct idem_bytes){"/org/id", 7}, &pointer) == IDEM_OK);
	if (idem_jwt_claim(jwt, pointer, &text) == IDEM_JWT_CLAIM_FOUND)
		require(text.len > 0 && text.len < jwt->payload_len &&
		        require_no_control(text.data, text.len) == 0);
	idem_pointer_free(pointer);
	free(caller);
	free(tenants);
}

static void
try_token(const struct idem_keyset *set, const void *data, size_t len, bool is_signed)
{
	static const struct idem_bytes audience = {"payments", 8};
	static const struct idem_jwt_rules rules = {{"issuer", 6}, &audience, 1};
	char *copy = exact_copy(data, len);
	struct idem_bytes token = {copy, len};
	int64_t expires = idem_jwt_expires(token);
	struct idem_jwt jwt;

	if (idem_jwt_open(&jwt, token) == IDEM_JWT_OK) {
		enum idem_jwt_result result = idem_jwt_verify(&jwt, set);

		require(is_signed || result != IDEM_JWT_OK);
		require(jwt.expires == expires || memcmp(token.data, "eyJ", 3) != 0);
		require((idem_jwt_check(&jwt, &rules, 1000) == IDEM_JWT_EXPIRED) == (jwt.expires <= 1000));
		require_claims(&jwt);
	}
	require(ERR_peek_error() == 0);
	idem_jwt_close(&jwt);
	free(copy);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
	char why[IDEM_KEYSET_MESSAGE_LEN];
	static struct idem_keyset *set;

	if (set == NULL)
		require(idem_keyset_parse((struct idem_bytes){keys, sizeof keys - 1}, why, &set) == IDEM_OK);
	if (end != NULL) {
		size_t len;
		char *token = sign(data, (size_t)(end - data), size, &len);

		try_token(set, token, len, true);
		try_token(set, token, len - 4, false);
		token[len - 4] = token[len - 4] == 'A' ? 'B' : 'A';
		try_token(set, token, len, false);
		free(token);
	} else {
		try_token(set, data, size, false);
	}
	return 0;
}
