/* Structs are compared and stored whole, so the compiler must zero what an initializer does not name. */
#include "test.h"

struct padded {
	char small;
	uint64_t large;
	union {
		char shorter;
		uint64_t longer[4];
	};
};

static __attribute__((noinline)) void
fill(struct padded *padded, char small)
{
	*padded = (struct padded){.small = small, .large = 0, .shorter = 0};
}

TEST(an_initializer_zeroes_padding_and_the_rest_of_a_union)
{
	static const unsigned char expected[sizeof(struct padded)] = {1};
	struct padded padded;

	memset(&padded, 0xff, sizeof padded);
	fill(&padded, 1);
	assert_memory_equal(&padded, expected, sizeof padded);
}
