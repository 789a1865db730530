/* Verifies a JWT with the gateway's own code, and explains a refusal with the token's values. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "setup/setup.h"
#include "tokens/jwt.h"

static const char *
show_audience(const struct idem_jwt *jwt)
{
	static const char *const places[] = {"/aud", "/aud/0"};

	for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
		struct idem_pointer *pointer;
		struct idem_bytes text;
		bool found;

		if (idem_pointer_parse(idem_bytes_of(places[i]), &pointer) != IDEM_OK)
			exit_without_memory();
		found = idem_jwt_claim(jwt, pointer, &text) == IDEM_JWT_CLAIM_FOUND;
		idem_pointer_free(pointer);
		if (found)
			return pool_printf("is for the audience \"%s\"", probe_show(text));
	}
	return "has no audience";
}

/* Returns why the token was refused, as the rest of a sentence that begins with "the token". */
static const char *
explain(enum idem_jwt_result result, const struct idem_jwt *jwt, const struct caller *caller)
{
	switch (result) {
	case IDEM_JWT_NO_MEMORY:
		exit_without_memory();
	case IDEM_JWT_TOO_LONG:
		return "is longer than 16 kB: use whoami";
	case IDEM_JWT_MALFORMED:
		return "is not a well-formed JWT: copy all of it";
	case IDEM_JWT_EXPIRED:
		return pool_printf("expired %" PRId64 " seconds ago: get a new one",
		                   (int64_t)time(NULL) - jwt->expires);
	case IDEM_JWT_EARLY:
		return "is not valid yet: check this machine's clock";
	case IDEM_JWT_ISSUER:
		return pool_printf(
			"is from \"%s\", not \"%s\": they must be equal, including any final slash",
			probe_show(jwt->issuer), caller->issuer);
	case IDEM_JWT_AUDIENCE:
		return pool_printf("%s, but you have given \"%s\"", show_audience(jwt),
		                   caller_find(caller, "audience="));
	case IDEM_JWT_UNSUPPORTED_ALGORITHM:
	case IDEM_JWT_WRONG_ALGORITHM:
	case IDEM_JWT_SKIPPED_KEY:
		return "has an algorithm for which the issuer publishes no usable key: use whoami";
	case IDEM_JWT_SIGNATURE:
		return "has a wrong signature";
	case IDEM_JWT_GRAPH:
		return "is for Microsoft Graph: get one for your own API";
	case IDEM_JWT_UNKNOWN_KEY:
		return pool_printf("is signed with the key \"%s\", which the issuer does not publish",
		                   probe_show(jwt->key_id));
	default:
		return "is not a plain, signed JWT, so only your API can tell whose it is: use whoami";
	}
}

static struct idem_jwt_rules
make_rules(const struct caller *caller)
{
	static const char name[] = "audience=";
	struct idem_bytes *audiences = pool_alloc(caller->words.count * sizeof *audiences);
	struct idem_jwt_rules rules = {.issuer = idem_bytes_of(caller->issuer), .audiences = audiences};

	for (size_t i = 0; i < caller->words.count; i++)
		if (strncmp(caller->words.all[i], name, strlen(name)) == 0)
			audiences[rules.audience_count++] =
				idem_bytes_of(caller->words.all[i] + strlen(name));
	return rules;
}

/* Returns NULL after it has printed the caller, or else what is wrong with the token. */
static const char *
show_caller(struct setup *setup, const struct idem_jwt *jwt)
{
	char *name = pool_alloc(3 * jwt->payload_len + 1);
	size_t len = idem_jwt_caller(jwt, name);

	if (idem_jwt_has_other_purpose(jwt))
		return "is not an access token";
	if (len == 0)
		return "has no subject (\"sub\"): use whoami";
	found_ok(&setup->findings, "the caller is \"%s\"", probe_show((struct idem_bytes){name, len}));
	return NULL;
}

/*
 * Prints the caller and returns NULL if the token is valid.  Otherwise returns what is wrong with the token.
 */
static const char *
verify(struct setup *setup, const struct caller *caller, const struct idem_keyset *keys, const char *token)
{
	struct idem_jwt_rules rules = make_rules(caller);
	struct idem_jwt jwt;
	enum idem_jwt_result result = idem_jwt_open(&jwt, idem_bytes_of(token));
	const char *fault;

	if (result == IDEM_JWT_OK)
		result = idem_jwt_check(&jwt, &rules, time(NULL));
	if (result == IDEM_JWT_OK)
		result = idem_jwt_verify(&jwt, keys);
	fault = result == IDEM_JWT_OK ? show_caller(setup, &jwt) : explain(result, &jwt, caller);
	idem_jwt_close(&jwt);
	return fault;
}

static const char *
find_token(const struct caller *caller, const struct words *headers)
{
	const char *value = NULL;

	if (caller_find(caller, "header=") == NULL && caller_find(caller, "cookie=") == NULL) {
		value = credential_find_header(headers, "Authorization");
		if (value == NULL || credential_skip_scheme(value) == value)
			return NULL;
	}
	for (size_t i = 0; value == NULL && i < caller->words.count; i++) {
		const char *word = caller->words.all[i];

		if (strncmp(word, "header=", strlen("header=")) == 0)
			value = credential_find_header(headers, word + strlen("header="));
		else if (strncmp(word, "cookie=", strlen("cookie=")) == 0)
			value = credential_find_cookie(headers, word + strlen("cookie="));
	}
	return value != NULL ? credential_skip_scheme(value) : NULL;
}

bool
setup_check_token(struct setup *setup, const struct caller *caller, const struct words *headers)
{
	const char *discovered = caller_find(caller, "keys=") == NULL ? caller->issuer : NULL;
	struct idem_keyset *keys = probe_keys(&setup->findings, &setup->serve, caller->keys, discovered);
	const char *token = find_token(caller, headers), *fault = NULL;

	if (keys == NULL)
		return false;
	if (token != NULL)
		fault = verify(setup, caller, keys, token);
	else if (headers->count > 0)
		fault = "must be in \"Authorization: Bearer\", unless you add header=NAME or cookie=NAME to "
			"the caller to say where it is";
	if (fault != NULL)
		found_problem(&setup->findings, NULL, "the token %s", fault);
	idem_keyset_free(keys);
	return fault == NULL;
}
