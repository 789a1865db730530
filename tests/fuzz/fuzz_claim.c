/* Claims.  Input: the text.  A claim has one spelling. */
#include "fuzz.h"

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char again[IDEM_CLAIM_TEXT_LEN + 1];
	struct idem_claim claim;
	int rc = idem_claim_decode((struct idem_bytes){data, size}, &claim);

	require(rc == IDEM_OK || rc == IDEM_E_INVALID || rc == IDEM_E_VERSION);
	if (rc == IDEM_OK) {
		idem_claim_encode(&claim, again);
		require(size == IDEM_CLAIM_TEXT_LEN && memcmp(again, data, size) == 0);
	}
	return 0;
}
