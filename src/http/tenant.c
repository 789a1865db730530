/*
 * Finds the tenant that a request seems to name, in a header or in a claim of a JWT.
 *
 * The result depends on no setting, so it stays the same when the scope changes.  Nothing is verified here.
 * That is safe, because the result can only make Idem refuse a request within the caller's own scope.
 *
 * Stored pins depend on everything in this file.  If a name were added, retries of earlier requests with that
 * header would be refused.  So the claims that 0.14 does not know are left out of a second digest, which is
 * compared with that version's pins.
 */
#include "tenant.h"

#include <stdlib.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../engine/pin.h"
#include "../formats/jwt_hints.h"

/* A pin has room for this many digests, which are odd numbers below 2^31. */
#define DIGESTS ((INT32_MAX - IDEM_PIN_NO_TENANT) / 2)

#define REMEMBERED_MAX 16

#define WORDS(text)                                                                                          \
	{                                                                                                    \
		(text), sizeof(text) - 1                                                                     \
	}

/*
 * A set of names with their values.  Their order does not count, because a proxy or an issuer may change it.
 * Nor does a repetition, because a proxy may copy a token into a second header.
 */
struct digest {
	uint64_t sum;
	uint64_t added[REMEMBERED_MAX];
	size_t count;
	uint64_t early_sum; /* without recent claims (struct idem_jwt_tenant) and a recent host */
	bool has_early;
};

/* Some servers cannot tell "_" from "-" in a header's name. */
static char
normalize(char c)
{
	return c == '_' ? '-' : idem_ascii_lower(c);
}

/* Tells whether a name is "ending", or ends in a hyphen and "ending". */
static bool
ends_in(struct idem_bytes name, struct idem_bytes ending)
{
	const char *text = name.data, *words = ending.data;
	size_t len = ending.len;

	if (name.len < len)
		return false;
	for (size_t i = 1; i <= len; i++)
		if (normalize(text[name.len - i]) != words[len - i])
			return false;
	return name.len == len || normalize(text[name.len - len - 1]) == '-';
}

/*
 * Each header of each request comes here, so its last letter rules out most endings first.  Once the loop is
 * inlined and unrolled, it compares that letter with constants.
 */
static inline __attribute__((always_inline)) bool
ends_in_any(struct idem_bytes name, const struct idem_bytes *endings, size_t count)
{
	char last;

	if (name.len == 0)
		return false;
	last = normalize(((const char *)name.data)[name.len - 1]);
#pragma GCC unroll 16
	for (size_t i = 0; i < count; i++)
		if (((const char *)endings[i].data)[endings[i].len - 1] == last && ends_in(name, endings[i]))
			return true;
	return false;
}

bool
idem_http_names_tenant(struct idem_bytes name)
{
	/*
	 * These may follow a vendor's name, as in Xero-Tenant-Id.  "Org" and "Organization" may not, because
	 * headers such as X-GeoIP-Org change with the client's network.
	 */
	static const struct idem_bytes endings[] = {WORDS("tenant"),
	                                            WORDS("tenant-id"),
	                                            WORDS("tenantid"),
	                                            WORDS("account"),
	                                            WORDS("account-id"),
	                                            WORDS("company-id"),
	                                            WORDS("merchant-id"),
	                                            WORDS("org-id"),
	                                            WORDS("orgid"),
	                                            WORDS("organization-id"),
	                                            WORDS("organisation-id"),
	                                            WORDS("workspace-id"),
	                                            WORDS("openai-organization")};
	struct idem_bytes rest = name;

	if (idem_ascii_is(idem_bytes_take(&rest, 2), "x-"))
		name = rest;
	if (!ends_in_any(name, endings, sizeof endings / sizeof *endings) && !idem_name_suggests_tenant(name))
		return false;
	/* X-Account usually names the user, and X-Tid a trace, which is new in each retry. */
	return !idem_ascii_is(name, "account") && !idem_ascii_is(name, "tid");
}

static void
add(struct digest *digest, struct idem_bytes name, struct idem_bytes value, bool is_recent)
{
	uint64_t hash = 1;

	if (value.len == 0)
		return;
	for (size_t i = 0; i < name.len; i++) {
		char c = normalize(((const char *)name.data)[i]);

		hash = idem_bytes_mix(hash, (struct idem_bytes){&c, 1});
	}
	hash = idem_hash_scramble(idem_bytes_mix(idem_hash_scramble(hash), value));
	for (size_t i = 0; i < digest->count; i++)
		if (digest->added[i] == hash)
			return;
	if (digest->count < REMEMBERED_MAX)
		digest->added[digest->count++] = hash;
	digest->sum += hash;
	if (!is_recent) {
		digest->early_sum += hash;
		digest->has_early = true;
	}
}

/* Splits the value, because some servers join a header's repeated lines with commas. */
static void
add_field(struct digest *digest, struct idem_field field)
{
	while (field.value.len > 0)
		add(digest, field.name, idem_bytes_trim(idem_bytes_split(&field.value, ',')), false);
}

static void
add_claims(struct digest *digest, struct idem_bytes claims)
{
	while (claims.len > 0) {
		struct idem_jwt_tenant tenant = idem_jwt_take_tenant(&claims);

		add(digest, tenant.pointer, tenant.text, tenant.is_recent);
	}
}

/*
 * Tells whether a header may carry the caller's token.  Cookies are left out, because a response can change
 * them before a browser repeats its request.
 */
static bool
may_hold_token(struct idem_field field)
{
	static const struct idem_bytes endings[] = {WORDS("authorization"), WORDS("token"),
	                                            WORDS("jwt"),           WORDS("assertion"),
	                                            WORDS("oidc-data"),     WORDS("oidc-accesstoken"),
	                                            WORDS("api-key")};

	return ends_in_any(field.name, endings, sizeof endings / sizeof *endings) &&
	       idem_jwt_may_be_within(field.value);
}

/* False: out of memory. */
static bool
add_token(struct digest *digest, struct idem_bytes text)
{
	struct idem_bytes claims, subject;
	char *room = malloc(3 * text.len);
	int rc = room != NULL ? idem_jwt_find_tenants(text, room, &claims, &subject) : IDEM_E_NOMEM;

	if (rc == IDEM_OK)
		add_claims(digest, claims);
	free(room);
	return rc != IDEM_E_NOMEM;
}

static uint32_t
shorten(uint64_t sum)
{
	return IDEM_PIN_NO_TENANT + 2 * (1 + (uint32_t)(sum % (DIGESTS - 1)));
}

bool
idem_http_digest_tenant(const struct idem_http_sender *sender, struct idem_bytes host,
                        struct idem_tenant *tenant)
{
	const struct idem_fields fields = sender->fields;
	struct digest digest = {0};

	add_claims(&digest, sender->claims);
	for (size_t i = 0; i < fields.count; i++) {
		if (idem_http_names_tenant(fields.all[i].name))
			add_field(&digest, fields.all[i]);
		else if (may_hold_token(fields.all[i]) && !add_token(&digest, fields.all[i].value))
			return false;
	}
	tenant->is_named = digest.count > 0;
	add(&digest, idem_bytes_of("host"), host, sender->has_recent_host);
	tenant->digest = digest.count > 0 ? shorten(digest.sum) : IDEM_PIN_NO_TENANT;
	tenant->early_digest = digest.has_early ? shorten(digest.early_sum) : IDEM_PIN_NO_TENANT;
	return true;
}
