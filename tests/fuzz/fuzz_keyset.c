/*
 * Sets of signing keys.  Input: the file.  Whatever comes in, each key is usable or has a reason, every
 * message is one line of ASCII, no key accepts a signature of zeros, and OpenSSL's error queue stays empty.
 */
#include <openssl/err.h>

#include "../../src/tokens/keyset.h"
#include "fuzz.h"

static void
require_one_line(const char *message)
{
	require(message[0] != '\0' && strlen(message) < IDEM_KEYSET_MESSAGE_LEN);
	for (const char *p = message; *p != '\0'; p++)
		require(*p >= ' ' && *p < 0x7f);
}

static void
require_usable(const struct idem_keyset_key *key)
{
	static const uint8_t zeros[256];
	struct idem_bytes message = {"message", 7};

	require(key->material != NULL && key->type != NULL && key->algorithms != 0 && !key->for_encryption);
	for (size_t len = 0; len <= sizeof zeros; len += 64)
		require(idem_algorithm_verify(key->algorithms & -key->algorithms, key->material, message,
		                              (struct idem_bytes){zeros, len}) == IDEM_E_INVALID);
	ERR_clear_error();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = exact_copy(data, size), message[IDEM_KEYSET_MESSAGE_LEN] = "";
	struct idem_keyset *set = NULL;
	int rc = idem_keyset_parse((struct idem_bytes){text, size}, message, &set);
	size_t usable = 0;

	free(text);
	require(ERR_peek_error() == 0);
	if (rc != IDEM_OK) {
		require(rc == IDEM_E_INVALID && set == NULL);
		require_one_line(message);
		return 0;
	}
	for (size_t i = 0; i < set->count; i++) {
		idem_keyset_describe(set, i, message);
		require_one_line(message);
		if (set->keys[i].skipped == NULL) {
			require_usable(&set->keys[i]);
			usable++;
		}
	}
	require(usable > 0 && usable == set->usable);
	idem_keyset_free(set);
	return 0;
}
