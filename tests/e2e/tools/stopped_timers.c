/*
 * For LD_PRELOAD: stops nginx's monotonic clock, and so all its timers, while the file that
 * IDEM_TIMERS_STOPPED names exists.  The module's own readings of the clock go on.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static char path[4096];

/* A worker has no environment any more. */
__attribute__((constructor)) static void
read_path(void)
{
	const char *value = getenv("IDEM_TIMERS_STOPPED");

	(void)snprintf(path, sizeof path, "%s", value != NULL ? value : "");
}

static bool
is_in_library(const void *address)
{
	Dl_info info;

	return dladdr(address, &info) == 0 || strstr(info.dli_fname, ".so") != NULL;
}

int
clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	static struct timespec last;
	int rc = (int)syscall(SYS_clock_gettime, clock_id, tp);

	if (rc != 0 || (clock_id != CLOCK_MONOTONIC && clock_id != CLOCK_MONOTONIC_COARSE) ||
	    is_in_library(__builtin_return_address(0)))
		return rc;
	if (access(path, F_OK) == 0)
		*tp = last;
	last = *tp;
	return 0;
}
