/* Decides which parts of a request its second click must repeat.  submit.h declares these functions. */
#include "credentials.h"
#include "digest.h"
#include "fields.h"
#include "noise.h"
#include "submit.h"

/* Adds a field's digest to *sum, so that the order of the fields does not matter. */
static bool
sum_field(struct idem_field field, struct idem_fingerprint *sum)
{
	struct idem_fingerprint one;
	struct digest digest;

	/* Each click has a boundary of its own. */
	if (IS_NAMED(field.name, "Content-Type") && idem_ascii_contains(field.value, "multipart/"))
		field.value = idem_bytes_split(&field.value, ';');
	begin_digest(&digest);
	add_field(&digest, field);
	if (!end_digest(&digest, &one))
		return false;
	for (size_t i = 0; i < sizeof one.b; i++)
		sum->b[i] = (uint8_t)(sum->b[i] + one.b[i]);
	return true;
}

bool
idem_http_extend_fingerprint(const struct idem_http_submit *submit, struct idem_fingerprint *fingerprint)
{
	struct idem_fingerprint sum = {0};
	struct digest digest;

	for (size_t i = 0; i < submit->fields.count; i++) {
		struct idem_field field = submit->fields.all[i];

		if (idem_is_noise_field(field.name) || (submit->named == IDEM_HTTP_NAMES_VERIFIED &&
		                                        idem_http_is_proof(field.value, submit->proof)))
			continue;
		if (!sum_field(field, &sum))
			return false;
	}
	begin_digest(&digest);
	add_text(&digest, (struct idem_bytes){fingerprint->b, sizeof fingerprint->b});
	add_text(&digest, (struct idem_bytes){sum.b, sizeof sum.b});
	if (!end_digest(&digest, fingerprint))
		return false;
	memcpy(fingerprint->b, IDEM_KEYLESS_MARK, sizeof IDEM_KEYLESS_MARK);
	return true;
}

bool
idem_http_digest_submit_fields(const struct idem_http_submit *submit, struct idem_fingerprint *ret_digest)
{
	struct idem_fingerprint sum = {0};

	if (!idem_http_extend_fingerprint(submit, &sum))
		return false;
	*ret_digest = sum;
	return true;
}
