/*
 * Multipart bodies.  Input: a byte for the size of the pieces, a Content-Type up to a line feed, then the
 * body. Its digest does not depend on how it arrives, and each field's value lies within it, before a
 * delimiter.
 */
#include "../../src/formats/multipart.h"
#include "fuzz.h"

struct result {
	int status;
	uint8_t digest[IDEM_SHA256_LEN];
};

static void
add_in_pieces(struct idem_multipart *multipart, struct idem_bytes body, size_t step)
{
	for (size_t at = 0; at < body.len; at += step) {
		size_t len = body.len - at < step ? body.len - at : step;
		char *piece = exact_copy((const char *)body.data + at, len);

		idem_multipart_add(multipart, piece, len);
		free(piece);
	}
}

static void
add_by_fields(struct idem_multipart *multipart, struct idem_bytes body)
{
	struct idem_part part;

	for (const char *earliest = body.data; idem_multipart_next_part(multipart, &body, &part);
	     earliest = body.data) {
		const char *begin = part.value.data, *end = earliest + part.whole.len;

		require(part.whole.data == earliest && end <= (const char *)body.data);
		if (part.name == NULL)
			continue;
		require(strlen(part.name) < (size_t)(begin - earliest) && begin + part.value.len == end);
		require(part.value.len == 0 ||
		        (memcmp(begin - 4, "\r\n\r\n", 4) == 0 && memcmp(end, "\r\n--", 4) == 0));
	}
}

/* step 0: field by field. */
static struct result
digest_of(struct idem_bytes type, struct idem_bytes body, size_t step)
{
	struct idem_multipart *multipart = NULL;
	struct result result = {.status = IDEM_E_INVALID};

	require(idem_multipart_new(type, &multipart) == IDEM_OK);
	if (multipart == NULL)
		return result;
	if (step > 0)
		add_in_pieces(multipart, body, step);
	else
		add_by_fields(multipart, body);
	result.status = idem_multipart_end(multipart, result.digest);
	free(multipart);
	return result;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *line_end = size > 0 ? memchr(data + 1, '\n', size - 1) : NULL;
	struct idem_bytes type, body;
	struct result whole, pieces;
	char *copy;

	if (line_end == NULL)
		return 0;
	type.len = (size_t)(line_end - data) - 1;
	type.data = copy = exact_copy(data + 1, type.len);
	body = (struct idem_bytes){line_end + 1, size - type.len - 2};
	whole = digest_of(type, body, 0);
	pieces = digest_of(type, body, data[0] + 1U);
	require(whole.status == IDEM_OK || whole.status == IDEM_E_INVALID);
	require(whole.status == pieces.status &&
	        memcmp(whole.digest, pieces.digest, sizeof whole.digest) == 0);
	free(copy);
	return 0;
}
