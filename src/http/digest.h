/* Hashes the parts of a form's request.  Stored ids depend on these digests.  This header is not installed.
 */
#ifndef IDEM_HTTP_DIGEST_H
#define IDEM_HTTP_DIGEST_H

#include "../base/ascii.h"
#include "../base/sha256.h"
#include "jar.h"

struct digest {
	struct idem_sha256 sha;
	bool has_failed;
};

static inline void
begin_digest(struct digest *digest)
{
	digest->has_failed = idem_sha256_init(&digest->sha) != IDEM_OK;
}

static inline void
add_text(struct digest *digest, struct idem_bytes text)
{
	const uint8_t len[] = {(uint8_t)(text.len >> 24), (uint8_t)(text.len >> 16), (uint8_t)(text.len >> 8),
	                       (uint8_t)text.len};

	digest->has_failed = digest->has_failed ||
	                     idem_sha256_add(&digest->sha, len, sizeof len) != IDEM_OK ||
	                     (text.len > 0 && idem_sha256_add(&digest->sha, text.data, text.len) != IDEM_OK);
}

static inline void
add_cookies(struct digest *digest, const struct idem_jar *jar, enum idem_cookie_rank least)
{
	for (size_t i = 0; i < jar->count; i++) {
		if (idem_cookie_rank(jar->cookies[i]) < least)
			continue;
		add_text(digest, jar->cookies[i].name);
		add_text(digest, jar->cookies[i].value);
	}
}

/* The name is hashed in lower case, because hosts differ in how they capitalize field names. */
static inline void
add_field(struct digest *digest, struct idem_field field)
{
	char name[64];
	size_t len = 0;

	for (; len < field.name.len && len < sizeof name; len++)
		name[len] = idem_ascii_lower(((const char *)field.name.data)[len]);
	add_text(digest, (struct idem_bytes){name, len});
	add_text(digest, field.value);
}

static inline bool
end_digest(struct digest *digest, struct idem_fingerprint *ret_sum)
{
	return !digest->has_failed && idem_sha256_end(&digest->sha, ret_sum->b) == IDEM_OK;
}

#endif
