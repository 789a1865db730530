/* There is one monotonic clock. */
#include_next <time.h>

#define CLOCK_MONOTONIC_COARSE CLOCK_MONOTONIC
