/*
 * Encrypted records.  Input: a payload, whose last two bytes also say which bit of its envelope to change. It
 * comes back whole, and no change or other cell yields a different one.  Nobody without the key makes one.
 */
#include "fuzz.h"
#include "stores/encryption/cipher.h"

static const struct idem_id id = {{1}}, other_id = {{2}};

/* Whether it decrypts, which must then give the original. */
static bool
opens(struct idem_cipher *cipher, const struct idem_id *as, struct idem_bytes envelope,
      struct idem_bytes original)
{
	const struct idem_cell cell = {.state = IDEM_STORED, .payload = envelope};
	void *plain = NULL;
	size_t len;
	int rc = idem_cipher_decrypt(cipher, as, &cell, &plain, &len);

	require(rc == IDEM_OK || rc == IDEM_E_INVALID || rc == IDEM_E_ENCRYPTED || rc == IDEM_E_CORRUPT);
	require((rc == IDEM_E_INVALID) == (idem_payload_key_name(envelope) == NULL));
	require(rc != IDEM_OK || (len == original.len && memcmp(plain, original.data, len) == 0));
	free(plain);
	return rc == IDEM_OK;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct idem_keyring keyring = {.keys = {{.secret = {7}, .name = "0123456789abcdef"}},
	                                            .count = 1};
	const struct idem_cell cell = {.state = IDEM_STORED, .payload = {data, size}};
	struct idem_cipher *cipher;
	void *envelope;
	size_t len, bit;

	if (size < 2)
		return 0;
	require(idem_cipher_new(&keyring, &cipher) == IDEM_OK);
	require(!opens(cipher, &id, cell.payload, cell.payload));
	require(idem_cipher_encrypt(cipher, &id, &cell, &envelope, &len) == IDEM_OK);
	require(opens(cipher, &id, (struct idem_bytes){envelope, len}, cell.payload));
	require(!opens(cipher, &other_id, (struct idem_bytes){envelope, len}, cell.payload));
	require(!opens(cipher, &id, (struct idem_bytes){envelope, len - 1}, cell.payload));
	bit = (size_t)(data[size - 2] << 8 | data[size - 1]) % (8 * len);
	((uint8_t *)envelope)[bit / 8] ^= (uint8_t)(1 << bit % 8);
	(void)opens(cipher, &id, (struct idem_bytes){envelope, len}, cell.payload);
	free(envelope);
	idem_cipher_free(cipher);
	return 0;
}
