/*
 * Keeps what the host has reported about its process, and implements the system calls that return that
 * information.
 */
#include "process.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "../src/base/bytes.h"
#include "../src/stores/path.h"

/*
 * The monotonic clock starts far from 0, because the stores treat a time of 0 as "never", and subtract
 * durations from the clock.
 */
#define FIRST_MS 1e12
/* The upper limit of the monotonic clock and the Unix clock.  In microseconds, it still fits into 63 bits. */
#define LAST_MS 1e15

struct process process = {
	.machine = "", .directory = "", .default_host = "", .driver_options = "", .why_no_option = ""};

static double monotonic_ms = FIRST_MS, unix_ms;
static double origin_ms = NAN; /* the host's monotonic clock at the first call of step() */

/* Returns a copy with a NUL after it. */
static char *
keep(struct idem_bytes bytes)
{
	char *copy = calloc(1, bytes.len + 1);

	if (copy == NULL)
		abort();
	if (bytes.len > 0)
		memcpy(copy, bytes.data, bytes.len);
	return copy;
}

char *
process_read_text(struct idem_bytes *in)
{
	return keep(idem_wire_read_bytes(in));
}

void
process_read(struct idem_bytes *in)
{
	in->data = keep(*in); /* process.variables will point into this copy */
	process.machine = process_read_text(in);
	process.id = idem_wire_read_number(in);
	process.user = idem_wire_read_number(in);
	process.directory = process_read_text(in);
	if (idem_wire_read_fields(in, &process.variables) == NULL)
		abort();
	process.default_host = process_read_text(in);
	process.driver_options = process_read_text(in);
	process.why_no_option = process_read_text(in);
}

/* ---- clocks ---- */

void
process_set_clocks(const struct input_head *head)
{
	if (isnan(origin_ms))
		origin_ms = head->monotonic_ms;
	monotonic_ms = fmin(fmax(monotonic_ms, FIRST_MS + (head->monotonic_ms - origin_ms)), LAST_MS);
	unix_ms = fmin(fmax(0, head->unix_ms), LAST_MS);
}

double
now_ms(void)
{
	return monotonic_ms;
}

int
clock_gettime(clockid_t clock, struct timespec *ret_now)
{
	int64_t us = (int64_t)((clock == CLOCK_REALTIME ? unix_ms : monotonic_ms) * 1000);

	*ret_now = (struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
	return 0;
}

time_t
time(time_t *ret_now)
{
	time_t now = (time_t)(unix_ms / 1000);

	if (ret_now != NULL)
		*ret_now = now;
	return now;
}

/* ---- identity ---- */

int
gethostname(char *name, size_t cap)
{
	(void)snprintf(name, cap, "%s", process.machine);
	return 0;
}

int
getpid(void)
{
	return (int)process.id;
}

unsigned
geteuid(void)
{
	return process.user;
}

/* Returns a copy of the value that is never freed, so call this only while a store opens. */
char *
getenv(const char *name)
{
	for (size_t i = 0; i < process.variables.count; i++)
		if (idem_bytes_is(process.variables.all[i].name, name))
			return keep(process.variables.all[i].value);
	return NULL;
}

/* ---- paths ---- */

static bool
is_absolute(const char *path)
{
	bool is_windows = process.directory[0] != '/';

	return path[0] == '/' || (is_windows && (path[0] == '\\' || (path[0] != '\0' && path[1] == ':')));
}

const char *
idem_path_absolute(const char *path, char buf[PATH_MAX])
{
	const char *separator = strcmp(process.directory, "/") == 0 ? "" : "/";

	if (process.directory[0] == '\0' || is_absolute(path))
		return path;
	return snprintf(buf, PATH_MAX, "%s%s%s", process.directory, separator, path) < PATH_MAX ? buf : path;
}
