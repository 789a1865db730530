/* Reads the expiry, the tenants and the holder of a JWT that may be unverified. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif
#include "jwt_hints.h"

#include <stdlib.h>

#include "../base/ascii.h"
#include "../base/bytes.h"

/* A JWT begins with "eyJ", the base64url of a brace, a quote and a letter. */
static const char *
find_start(struct idem_bytes text)
{
	return text.len > 0 ? memmem(text.data, text.len, "eyJ", 3) : NULL;
}

bool
idem_jwt_may_be_within(struct idem_bytes text)
{
	return find_start(text) != NULL;
}

/* Returns IDEM_E_INVALID if there is no JWT.  The caller frees claims->values, whatever the result. */
static int
find_claims(struct idem_bytes text, uint8_t buf[IDEM_JWT_MAX_BYTES], struct idem_json *claims)
{
	const char *start = find_start(text);
	struct idem_bytes token, header;
	size_t len;
	int rc;

	if (start == NULL)
		return IDEM_E_INVALID;
	(void)idem_bytes_take(&text, (size_t)(start - (const char *)text.data));
	token = idem_bytes_take(&text, IDEM_JWT_MAX_BYTES);
	header = idem_bytes_split(&token, '.');
	if (!idem_jose_decode(header, buf, &len) ||
	    !idem_jose_decode(idem_bytes_split(&token, '.'), buf, &len))
		return IDEM_E_INVALID;
	buf[len] = '\0';
	rc = idem_json_read((char *)buf, len, claims);
	if (rc == IDEM_OK && claims->values->type != IDEM_JSON_OBJECT)
		return IDEM_E_INVALID;
	return rc;
}

int64_t
idem_jwt_expires(struct idem_bytes text)
{
	uint8_t buf[IDEM_JWT_MAX_BYTES];
	struct idem_json json = {0};
	int64_t expires = IDEM_JWT_NEVER;

	if (find_claims(text, buf, &json) == IDEM_OK)
		(void)idem_jose_read_time(&(struct idem_jose_object){.json = &json, .value = json.values},
		                          "exp", &expires);
	free(json.values);
	return expires;
}

static bool
is_joiner(char c)
{
	return c == '_' || c == '-';
}

/*
 * Tells whether a name is the word, ignoring letter case, "_" and "-".  The name may also have a namespace,
 * as in "https://example.com/tenant_id" or "custom:tenantId".
 */
static bool
is_word(struct idem_bytes name, struct idem_bytes word)
{
	const char *text = name.data, *letters = word.data;
	size_t left = word.len;

	for (size_t i = name.len; i > 0; i--) {
		char c = idem_ascii_lower(text[i - 1]);

		if (c == '/' || c == ':' || c == '.')
			break;
		if (!is_joiner(c) && (left == 0 || c != letters[--left]))
			return false;
	}
	return left == 0;
}

/*
 * Each header of each request comes here, so its last letter rules out most words first.  Once the loop is
 * inlined and unrolled, it compares that letter with constants.
 */
static inline __attribute__((always_inline)) bool
is_among(struct idem_bytes name, const struct idem_bytes *words, size_t count)
{
	const char *text = name.data;
	char last;

	while (name.len > 0 && is_joiner(text[name.len - 1]))
		name.len--;
	if (name.len == 0)
		return false;
	last = idem_ascii_lower(text[name.len - 1]);
#pragma GCC unroll 16
	for (size_t i = 0; i < count; i++)
		if (((const char *)words[i].data)[words[i].len - 1] == last && is_word(name, words[i]))
			return true;
	return false;
}

bool
idem_name_suggests_tenant(struct idem_bytes name)
{
	static const struct idem_bytes words[] = {IDEM_BYTES_LITERAL("tid"),
	                                          IDEM_BYTES_LITERAL("tenant"),
	                                          IDEM_BYTES_LITERAL("tenantid"),
	                                          IDEM_BYTES_LITERAL("org"),
	                                          IDEM_BYTES_LITERAL("orgid"),
	                                          IDEM_BYTES_LITERAL("orgcode"),
	                                          IDEM_BYTES_LITERAL("organization"),
	                                          IDEM_BYTES_LITERAL("organizationid"),
	                                          IDEM_BYTES_LITERAL("organisationid"),
	                                          IDEM_BYTES_LITERAL("workspaceid")};

	return is_among(name, words, sizeof words / sizeof *words);
}

/* Headers have their own list for such names (http/tenant.c). */
static bool
suggests_account(struct idem_bytes name)
{
	static const struct idem_bytes words[] = {
		IDEM_BYTES_LITERAL("accountid"),  IDEM_BYTES_LITERAL("businessid"),
		IDEM_BYTES_LITERAL("companyid"),  IDEM_BYTES_LITERAL("merchant"),
		IDEM_BYTES_LITERAL("merchantid"), IDEM_BYTES_LITERAL("organisation"),
		IDEM_BYTES_LITERAL("projectid"),  IDEM_BYTES_LITERAL("shopid"),
		IDEM_BYTES_LITERAL("storeid"),    IDEM_BYTES_LITERAL("teamid"),
		IDEM_BYTES_LITERAL("workspace")};

	return is_among(name, words, sizeof words / sizeof *words);
}

/* What one claim says about the tenant. */
struct reading {
	struct idem_bytes text; /* or {NULL, 0} */
	const char *inner;      /* the part of the pointer after the claim's name, such as "/id" */
	bool is_recent;         /* see struct idem_jwt_tenant */
};

static struct idem_bytes
read_member(const struct idem_json *json, struct idem_json_value *object, const char *name)
{
	return idem_jose_text(
		json, idem_jose_member(&(struct idem_jose_object){.json = json, .value = object}, name));
}

/* Tells whether an object's only member is an object, as in {"acme": {"id": "1"}}. */
static bool
wraps_one_object(const struct idem_json_value *object)
{
	return object->len >= 2 && object[2].type == IDEM_JSON_OBJECT && object->len == 2 + object[2].len;
}

/*
 * Firebase has "firebase": {"tenant": ...}, and Clerk "o": {"id": ...}.  Keycloak has "organization":
 * ["acme"], or "organization": {"acme": {...}} if the token includes the organization's id or attributes.
 */
static struct reading
read_claim(const struct idem_json *json, struct idem_json_value *claim)
{
	const struct idem_bytes name = idem_json_text(json, claim);
	const bool is_recent = suggests_account(name),
		   is_tenant = is_recent || idem_name_suggests_tenant(name);
	struct idem_json_value *value = claim + 1;

	if (idem_ascii_is(name, "firebase"))
		return (struct reading){read_member(json, value, "tenant"), "/tenant", false};
	if (value->type == IDEM_JSON_OBJECT && idem_bytes_is(name, "organization") && wraps_one_object(value))
		return (struct reading){idem_json_text(json, value + 1), "", true};
	if (value->type == IDEM_JSON_OBJECT && (is_tenant || idem_ascii_is(name, "o")))
		return (struct reading){read_member(json, value, "id"), "/id", is_recent};
	if (!is_tenant)
		return (struct reading){.inner = ""};
	if (value->type == IDEM_JSON_ARRAY && value->len == 1)
		return (struct reading){idem_jose_text(json, value + 1), "/0", is_recent};
	return (struct reading){idem_jose_text(json, value), "", is_recent};
}

struct idem_bytes
idem_jwt_read_tenant(const struct idem_json *json, struct idem_json_value *claim)
{
	return read_claim(json, claim).text;
}

/* In a list of tenants, each has its pointer, a NUL, one of these letters, its text and a NUL. */
enum { EARLY_CLAIM = 'e', RECENT_CLAIM = 'r' };

static char *
put_tenant(char *out, struct idem_bytes name, struct reading tenant)
{
	if (tenant.text.len == 0 || idem_jose_is_unsafe(tenant.text) || idem_jose_is_unsafe(name))
		return out;
	*out++ = '/';
	out = idem_jose_put_escaped(out, name, "~/", "~0", "~1");
	out = idem_jose_put(out, (struct idem_bytes){tenant.inner, strlen(tenant.inner) + 1});
	*out++ = tenant.is_recent ? RECENT_CLAIM : EARLY_CLAIM;
	out = idem_jose_put(out, tenant.text);
	*out++ = '\0';
	return out;
}

size_t
idem_jwt_tenants(const struct idem_json *json, char *out)
{
	struct idem_json_value *end = idem_json_after(json->values);
	char *p = out;

	for (struct idem_json_value *each = json->values + 1; each < end; each = idem_json_after(each + 1))
		p = put_tenant(p, idem_json_text(json, each), read_claim(json, each));
	return (size_t)(p - out);
}

struct idem_jwt_tenant
idem_jwt_take_tenant(struct idem_bytes *list)
{
	struct idem_jwt_tenant tenant = {.pointer = idem_bytes_split(list, '\0')};

	tenant.is_recent = *(const char *)idem_bytes_take(list, 1).data == RECENT_CLAIM;
	tenant.text = idem_bytes_split(list, '\0');
	return tenant;
}

int
idem_jwt_find_tenants(struct idem_bytes text, char *out, struct idem_bytes *ret_tenants,
                      struct idem_bytes *ret_subject)
{
	uint8_t buf[IDEM_JWT_MAX_BYTES];
	struct idem_json json = {0};
	int rc = find_claims(text, buf, &json);

	if (rc == IDEM_OK) {
		struct idem_jose_object claims = {.json = &json, .value = json.values};
		struct idem_bytes subject = idem_jose_text(&json, idem_jose_member(&claims, "sub"));
		size_t len = idem_jwt_tenants(&json, out);

		if (subject.len > 0)
			memcpy(out + len, subject.data, subject.len);
		*ret_tenants = (struct idem_bytes){out, len};
		*ret_subject = (struct idem_bytes){out + len, subject.len};
	}
	free(json.values);
	return rc;
}

/* ---- the holder ---- */

/* Tells whether a claim describes the token, and so tells no two users apart.  A new name would rename pins.
 */
static bool
changes_at_renewal(struct idem_bytes name)
{
	static const char *const names[] = {
		"exp",       "iat",   "nbf",     "jti",    /* RFC 7519 */
		"auth_time", "nonce", "at_hash", "c_hash", /* OpenID Connect */
		"uti",       "aio",   "rh",                /* Microsoft Entra */
		"csrf",      "fresh",                      /* Flask-JWT-Extended */
		"fva",                                     /* Clerk */
	};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_bytes_is(name, names[i]))
			return true;
	/* Entra adds opaque claims with this prefix without notice. */
	return idem_bytes_is(idem_bytes_take(&name, 4), "xms_");
}

/* Tells whether a claim describes the login, or how the token was obtained.  A new name would rename pins. */
static bool
changes_at_login(const struct idem_json *json, struct idem_bytes name)
{
	static const char *const names[] = {
		"sid",        "session_state", "acr", "amr", /* OpenID Connect */
		"origin_jti", "event_id",                    /* Amazon Cognito */
		"session_id", "aal",                         /* Supabase */
		"gty",                                       /* Auth0 */
		"ipaddr",                                    /* Microsoft Entra */
	};
	struct idem_jose_object claims = {.json = json, .value = json->values};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_bytes_is(name, names[i]))
			return true;
	/* authentik draws "uid" anew for each token.  Without "sub" and "azp", it more likely names the user.
	 */
	return idem_bytes_is(name, "uid") && idem_jose_member(&claims, "sub") != nullptr &&
	       idem_jose_member(&claims, "azp") != nullptr;
}

/* A guest's token may have such a claim too, but without a value. */
static bool
names_user(const struct idem_json *json, const struct idem_json_value *name)
{
	static const struct idem_bytes words[] = {IDEM_BYTES_LITERAL("sub"), IDEM_BYTES_LITERAL("userid"),
	                                          IDEM_BYTES_LITERAL("uid"), IDEM_BYTES_LITERAL("username"),
	                                          IDEM_BYTES_LITERAL("email")};
	const struct idem_json_value *value = name + 1;
	bool has_value = idem_json_is_scalar(value) ? idem_jose_text(json, value).len > 0 : value->len > 0;

	return has_value && is_among(idem_json_text(json, name), words, sizeof words / sizeof *words);
}

/* Tells whether a claim is known to keep its value when a token is renewed. */
static bool
is_lasting(const struct idem_json *json, struct idem_json_value *claim)
{
	static const char *const names[] = {
		"iss", "aud", "azp", "client_id", "scope", "typ", "email_verified", "hd"};

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (idem_bytes_is(idem_json_text(json, claim), names[i]))
			return true;
	return names_user(json, claim);
}

static uint64_t
hash_claim(const struct idem_json *json, struct idem_json_value *name)
{
	const struct idem_json_value *end = idem_json_after(name + 1);
	uint64_t hash = 1;

	for (const struct idem_json_value *part = name; part < end; part++) {
		hash = idem_hash_scramble(hash + part->len);
		if (idem_json_is_scalar(part))
			hash = idem_bytes_mix(hash, idem_json_text(json, part));
	}
	return idem_hash_scramble(hash);
}

/* Hashes what precedes and follows the JWT in text, such as a tenant that is part of a scope. */
static uint64_t
hash_surroundings(struct idem_bytes text)
{
	static const char of_token[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_+/=.";
	struct idem_bytes before =
		idem_bytes_take(&text, (size_t)(find_start(text) - (const char *)text.data));

	while (text.len > 0 && memchr(of_token, *(const char *)text.data, sizeof of_token - 1) != NULL)
		(void)idem_bytes_take(&text, 1);
	return idem_hash_scramble(idem_bytes_mix(idem_hash_scramble(idem_bytes_mix(1, before)), text));
}

int
idem_jwt_hash_holder(struct idem_bytes text, struct idem_jwt_holder *ret_holder)
{
	uint8_t buf[IDEM_JWT_MAX_BYTES];
	struct idem_json json = {0};
	struct idem_jwt_holder holder = {0};
	int rc = find_claims(text, buf, &json);

	if (rc == IDEM_OK) {
		struct idem_json_value *end = idem_json_after(json.values);

		rc = IDEM_E_INVALID;
		holder.user = holder.login = hash_surroundings(text);
		/* The claims' hashes are added, because an issuer may change their order. */
		for (struct idem_json_value *each = json.values + 1; each < end;
		     each = idem_json_after(each + 1)) {
			const struct idem_bytes name = idem_json_text(&json, each);
			uint64_t hash;

			if (names_user(&json, each))
				rc = IDEM_OK;
			if (changes_at_renewal(name))
				continue;
			hash = hash_claim(&json, each);
			holder.login += hash;
			if (changes_at_login(&json, name))
				continue;
			holder.user += hash;
			holder.has_unknown_claim |= !is_lasting(&json, each);
		}
	}
	free(json.values);
	if (rc == IDEM_OK)
		*ret_holder = holder;
	return rc;
}
