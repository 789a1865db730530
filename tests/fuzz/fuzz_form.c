/*
 * Forms.  Input: a byte that chooses the type, one for where the body is cut, then the body.  A cut never
 * changes the value of the field "k", and any bytes can be that value.  If "k" is ignored, another
 * such field never changes the digest, and any other field does.
 */
#include "../../src/formats/form.h"
#include "fuzz.h"

static const struct idem_bytes name = {"k", 1};
static const char *const types[] = {"application/x-www-form-urlencoded", "multipart/form-data; boundary=b"};

static enum idem_form_result
search(const char *type, const void *body, size_t len, bool cut, char **ret_value, size_t *ret_len)
{
	char *copy = exact_copy(body, len);
	const struct idem_form form = {{type, strlen(type)}, {copy, len}, cut};
	enum idem_form_result result = idem_form_field(&form, name, ret_value, ret_len);

	require(result != IDEM_FORM_NOMEM && (result == IDEM_FORM_FOUND) == (*ret_value != NULL));
	free(copy);
	return result;
}

static void
require_round_trip(const uint8_t *bytes, size_t len)
{
	char *body = malloc(3 * len + 3), *value = NULL;
	size_t value_len;

	require(body != NULL);
	memcpy(body, "k=", 3);
	for (size_t i = 0; i < len; i++)
		require(snprintf(body + 2 + 3 * i, 4, i % 2 != 0 ? "%%%02x" : "%%%02X", bytes[i]) == 3);
	require(search(types[0], body, 3 * len + 2, false, &value, &value_len) == IDEM_FORM_FOUND);
	require(value_len == len && memcmp(value, bytes, len) == 0);
	free(value);
	free(body);
}

static int
hash(const char *type, const char *before, const uint8_t *body, size_t len, bool is_only,
     uint8_t digest[IDEM_SHA256_LEN])
{
	char *text = malloc(strlen(before) + len + 1);
	struct idem_pointer *member = NULL;
	const struct idem_body_rules rules = {
		.ignore = &member, .ignore_count = !is_only, .only = &member, .only_count = is_only};
	const struct idem_form form = {.type = {type, strlen(type)}, .body = {text, strlen(before) + len}};
	int rc;

	require(text != NULL && idem_pointer_parse((struct idem_bytes){"/k", 2}, &member) == IDEM_OK);
	memcpy(stpcpy(text, before), body, len);
	rc = idem_form_hash(&form, &rules, digest);
	require(rc == IDEM_OK || rc == IDEM_E_INVALID);
	idem_pointer_free(member);
	free(text);
	return rc;
}

static void
require_digests(size_t type, const uint8_t *body, size_t len)
{
	static const char *const named[] = {"k=1&",
	                                    "--b\r\nContent-Disposition: form-data; name=k\r\n\r\n1\r\n"};
	static const char *const other[] = {"kk=1&",
	                                    "--b\r\nContent-Disposition: form-data; name=kk\r\n\r\n1\r\n"};
	uint8_t digest[IDEM_SHA256_LEN], changed[IDEM_SHA256_LEN];

	for (int is_only = 0; is_only <= 1; is_only++) {
		/* A preamble would become part of the field that is put before it. */
		if (hash(types[type], "", body, len, is_only, digest) != IDEM_OK ||
		    (type == 1 && memcmp(body, "--b", 3) != 0))
			continue;
		require(hash(types[type], (is_only ? other : named)[type], body, len, is_only, changed) ==
		        IDEM_OK);
		require(memcmp(digest, changed, sizeof digest) == 0);
		require(hash(types[type], (is_only ? named : other)[type], body, len, is_only, changed) ==
		        IDEM_OK);
		require(memcmp(digest, changed, sizeof digest) != 0);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *value = NULL, *early = NULL;
	enum idem_form_result whole;
	size_t len, early_len;

	if (size < 2)
		return 0;
	whole = search(types[data[0] & 1], data + 2, size - 2, false, &value, &len);
	if (search(types[data[0] & 1], data + 2, data[1] % (size - 1), true, &early, &early_len) ==
	    IDEM_FORM_FOUND)
		require(whole == IDEM_FORM_AMBIGUOUS ||
		        (whole == IDEM_FORM_FOUND && len == early_len && memcmp(value, early, len) == 0));
	free(value);
	free(early);
	require_round_trip(data + 2, size - 2);
	require_digests(data[0] & 1, data + 2, size - 2);
	return 0;
}
