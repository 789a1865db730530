/* There is one monotonic clock, and process.c reads the clocks. */
#define clock_gettime read_host_clock
#include_next <time.h>

#define CLOCK_MONOTONIC_COARSE CLOCK_MONOTONIC
