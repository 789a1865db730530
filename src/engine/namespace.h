/* idempotency_namespace, as the module and the command apply it.  Stored ids depend on this format. */
#ifndef IDEM_NAMESPACE_H
#define IDEM_NAMESPACE_H

#include <string.h>

#include <idem/fingerprint.h>
#include <idem/key.h>

/*
 * Puts a digest of the namespace and of the body (finished, or NULL) into the key.  An empty namespace
 * without a body changes nothing.  The scope's half of an id stays, so all keys of a caller are still found
 * together. IDEM_OK or IDEM_E_NOMEM.
 */
static inline int
idem_key_add_namespace(struct idem_key *key, struct idem_bytes space, const struct idem_body *body)
{
	static const char mark[] = "\nnamespace\n"; /* no client's key has a line feed */
	uint8_t both[IDEM_FINGERPRINT_LEN + IDEM_KEY_MAX];
	struct idem_fingerprint digest;
	int rc;

	if (space.len == 0 && body == NULL)
		return IDEM_OK;
	rc = idem_fingerprint_make(space, body, &digest);
	if (rc != IDEM_OK)
		return rc;
	memcpy(both, digest.b, sizeof digest.b);
	memcpy(both + sizeof digest.b, key->text, key->len);
	rc = idem_fingerprint_make((struct idem_bytes){both, sizeof digest.b + key->len}, NULL, &digest);
	if (rc != IDEM_OK)
		return rc;
	memcpy(key->text, mark, sizeof mark - 1);
	memcpy(key->text + sizeof mark - 1, digest.b, sizeof digest.b);
	key->len = sizeof mark - 1 + sizeof digest.b;
	return IDEM_OK;
}

#endif
