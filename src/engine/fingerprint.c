/* The fingerprint of a request: its name and its body, under a version. */
#include "../base/sha256.h"
#include "body.h"

#define VERSION 2

/* Of so many dashes: none for a request without a body, or one for each absent member. */
static int
digest_of_dashes(size_t count, uint8_t digest[IDEM_SHA256_LEN])
{
	struct idem_sha256 sha;
	int rc = idem_sha256_init(&sha);

	for (size_t i = 0; i < count && rc == IDEM_OK; i++)
		rc = idem_sha256_add(&sha, "-", 1);
	return rc == IDEM_OK ? idem_sha256_end(&sha, digest) : rc;
}

/* What has a length of its own comes first, so that no two requests meet, and most are one block of SHA-256.
 */
static int
hash(struct idem_bytes request, enum idem_body_form form, const uint8_t *digest, struct idem_fingerprint *ret)
{
	const char head[] = {VERSION, (char)form};
	struct idem_sha256 sha;
	int rc = idem_sha256_init(&sha);

	if (rc == IDEM_OK)
		rc = idem_sha256_add(&sha, head, sizeof head);
	if (rc == IDEM_OK && form != IDEM_BODY_FORM_OFF)
		rc = idem_sha256_add(&sha, digest, IDEM_SHA256_LEN);
	if (rc == IDEM_OK)
		rc = idem_sha256_add(&sha, request.data, request.len);
	return rc == IDEM_OK ? idem_sha256_end(&sha, ret->b) : rc;
}

int
idem_fingerprint_make_whole(struct idem_bytes request, const struct idem_body *body,
                            struct idem_fingerprint *ret_fingerprint)
{
	return hash(request, idem_body_form(body), idem_body_digest(body), ret_fingerprint);
}

int
idem_fingerprint_make(struct idem_bytes request, const struct idem_body *body,
                      struct idem_fingerprint *ret_fingerprint)
{
	uint8_t nothing[IDEM_SHA256_LEN];
	int rc;

	if (body != NULL && idem_body_fields_digest(body) != NULL)
		return hash(request, IDEM_BODY_FORM_FIELDS, idem_body_fields_digest(body), ret_fingerprint);
	if (body != NULL)
		return idem_fingerprint_make_whole(request, body, ret_fingerprint);
	rc = digest_of_dashes(0, nothing);
	return rc == IDEM_OK ? hash(request, IDEM_BODY_FORM_RAW, nothing, ret_fingerprint) : rc;
}

int
idem_fingerprint_former(struct idem_bytes request, const struct idem_body *body,
                        struct idem_former_fingerprints *ret_former)
{
	struct idem_former_fingerprints former = {0};
	uint8_t absent[IDEM_SHA256_LEN];
	int rc = IDEM_OK;

	if (idem_body_fields_digest(body) != NULL) {
		rc = idem_fingerprint_make_whole(request, body, &former.each[former.count++]);
	} else if (idem_body_absent_members(body) > 0) {
		rc = digest_of_dashes(idem_body_absent_members(body), absent);
		if (rc == IDEM_OK)
			rc = hash(request, IDEM_BODY_FORM_JSON, absent, &former.each[former.count++]);
	}
	if (rc == IDEM_OK && idem_body_form(body) != idem_body_plain_form(body))
		rc = hash(request, idem_body_plain_form(body), idem_body_sha256(body),
		          &former.each[former.count++]);
	if (rc == IDEM_OK)
		*ret_former = former;
	return rc;
}

int
idem_fingerprint_add_former(struct idem_bytes request, enum idem_body_form form, const uint8_t *sha256,
                            struct idem_former_fingerprints *former)
{
	if (former->count == sizeof former->each / sizeof former->each[0])
		return IDEM_OK;
	return hash(request, form, sha256, &former->each[former->count++]);
}
