/* A claim as a text, and texts that are none. */
#include <stdlib.h>

#include "../support/test.h"
#include <idem/claim.h>

#define RUBBISH 200000

static struct idem_claim
claim_make(uint8_t first)
{
	struct idem_claim claim = {.attempt = 0x01020304, .ttl_ms = UINT64_C(0x1112131415161718)};

	for (size_t i = 0; i < IDEM_ID_LEN; i++)
		claim.id.b[i] = (uint8_t)(first + i);
	for (size_t i = 0; i < IDEM_TAG_OWNER_LEN; i++)
		claim.owner[i] = (uint8_t)(0xf0 + i);
	return claim;
}

TEST(a_claim_is_spelled_as_services_expect_it)
{
	struct idem_claim claim = claim_make(0);
	char text[IDEM_CLAIM_TEXT_LEN + 1];

	idem_claim_encode(&claim, text);
	assert_string_equal(text, "01000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	                          "f0f1f2f3f4f5f6f7f8f9fafb"
	                          "010203041112131415161718");
}

TEST(a_claim_that_was_written_is_read)
{
	for (unsigned first = 0; first < 256; first++) {
		struct idem_claim claim = claim_make((uint8_t)first), read = {0};
		char text[IDEM_CLAIM_TEXT_LEN + 1];

		idem_claim_encode(&claim, text);
		assert_ok(idem_claim_decode(bytes_of(text), &read));
		assert_memory_equal(&read.id, &claim.id, sizeof read.id);
		assert_memory_equal(read.owner, claim.owner, sizeof read.owner);
		assert_int_equal(read.attempt, claim.attempt);
		assert_true(read.ttl_ms == claim.ttl_ms);
	}
}

TEST(what_is_cut_or_longer_is_no_claim)
{
	struct idem_claim claim = claim_make(0), read;
	char text[IDEM_CLAIM_TEXT_LEN + 2];

	idem_claim_encode(&claim, text);
	text[IDEM_CLAIM_TEXT_LEN] = '0';
	for (size_t len = 0; len <= IDEM_CLAIM_TEXT_LEN + 1; len++)
		assert_int_equal(idem_claim_decode((struct idem_bytes){text, len}, &read),
		                 len == IDEM_CLAIM_TEXT_LEN ? IDEM_OK : IDEM_E_INVALID);
}

TEST(every_place_takes_sixteen_digits_and_no_other_byte)
{
	struct idem_claim claim = claim_make(0), read;
	char text[IDEM_CLAIM_TEXT_LEN + 1];

	for (size_t place = 2; place < IDEM_CLAIM_TEXT_LEN; place++) {
		unsigned taken = 0;

		for (int byte = 0; byte < 256; byte++) {
			idem_claim_encode(&claim, text);
			text[place] = (char)byte;
			taken += idem_claim_decode((struct idem_bytes){text, IDEM_CLAIM_TEXT_LEN}, &read) ==
			         IDEM_OK;
		}
		assert_int_equal(taken, 16);
	}
}

TEST(a_later_version_is_told_from_rubbish)
{
	struct idem_claim claim = claim_make(0), read;
	char text[IDEM_CLAIM_TEXT_LEN + 1];

	idem_claim_encode(&claim, text);
	text[1] = '2';
	assert_int_equal(idem_claim_decode(bytes_of(text), &read), IDEM_E_VERSION);
	assert_int_equal(idem_claim_decode(bytes_of("02ff"), &read), IDEM_E_VERSION);
	text[1] = '0';
	assert_int_equal(idem_claim_decode(bytes_of(text), &read), IDEM_E_INVALID);
}

/* Whatever is read is written as it was; nothing beyond the end is read (the sanitizers see to that). */
TEST(rubbish_is_refused_or_read_as_it_stands)
{
	static const char bytes[] = "0123456789abcdefABCDEF -_=\0\xff";
	unsigned seed = 1, decoded = 0;

	for (unsigned i = 0; i < RUBBISH; i++) {
		size_t len = (size_t)rand_r(&seed) % (IDEM_CLAIM_TEXT_LEN + 4);
		char *text = malloc(len + 1), again[IDEM_CLAIM_TEXT_LEN + 1];
		/* Half of them have nothing but digits. */
		size_t from = rand_r(&seed) % 2 == 0 ? 16 : sizeof bytes;
		struct idem_claim read;

		assert_non_null(text);
		if (rand_r(&seed) % 2 == 0)
			len = IDEM_CLAIM_TEXT_LEN < len ? IDEM_CLAIM_TEXT_LEN : len;
		for (size_t at = 0; at < len; at++)
			text[at] = bytes[(size_t)rand_r(&seed) % from];
		if (len >= 2)
			memcpy(text, "01", 2);
		if (idem_claim_decode((struct idem_bytes){text, len}, &read) == IDEM_OK) {
			decoded++;
			idem_claim_encode(&read, again);
			assert_int_equal(len, IDEM_CLAIM_TEXT_LEN);
			assert_memory_equal(again, text, len);
		}
		free(text);
	}
	assert_true(decoded > 0);
}
