/* What idem doctor finds: a line each. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "doctor/doctor.h"

static void
print(const struct findings *findings, const char *grade, const char *cure, const char *format,
      va_list arguments)
{
	(void)printf("%-8s ", grade);
	if (findings->name != NULL)
		(void)printf("%s: ", findings->name);
	if (findings->part != NULL)
		(void)printf("%s: ", findings->part);
	(void)vprintf(format, arguments);
	(void)printf("%s%s\n", cure != NULL ? " — " : "", cure != NULL ? cure : "");
	(void)fflush(stdout); /* what is looked at next may be damaged, and end us */
}

void
found_ok(struct findings *findings, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	print(findings, "ok", NULL, format, arguments);
	va_end(arguments);
}

void
found_warning(struct findings *findings, const char *cure, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	print(findings, "warning", cure, format, arguments);
	va_end(arguments);
}

void
found_problem(struct findings *findings, const char *cure, const char *format, ...)
{
	va_list arguments;

	findings->problems++;
	va_start(arguments, format);
	print(findings, "problem", cure, format, arguments);
	va_end(arguments);
}

void
size_text(uint64_t bytes, char text[SIZE_TEXT_LEN])
{
	static const char *const units[] = {"kB", "MB", "GB", "TB"};
	double value = (double)bytes / 1024;
	size_t unit = 0;

	while (value >= 1024 && unit + 1 < sizeof units / sizeof *units) {
		value /= 1024;
		unit++;
	}
	(void)snprintf(text, SIZE_TEXT_LEN, "%.1f %s", value, units[unit]);
}

void
found_clock(struct findings *findings, int64_t server_ms)
{
	struct timespec now = {0};
	int64_t ahead_ms;

	(void)clock_gettime(CLOCK_REALTIME, &now); /* cannot fail for this clock */
	ahead_ms = server_ms - ((int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000);
	if (llabs(ahead_ms) < 2000)
		found_ok(findings, "the server's clock matches this machine's within %" PRId64 " ms",
		         (int64_t)llabs(ahead_ms));
	else
		found_warning(findings, "this is harmless, but makes logs hard to compare: check NTP",
		              "the server's clock is %" PRId64 " s %s of this machine's",
		              (int64_t)llabs(ahead_ms) / 1000, ahead_ms > 0 ? "ahead" : "behind");
}
