/* What goes wrong, as sentences, and not too many of them: see report.h. */
#include "report.h"

#include <stdarg.h>
#include <stdio.h>

#define REPORT_EVERY_MS 60000

int
idem_say(char *why, size_t cap, int status, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(why, cap, format, arguments);
	va_end(arguments);
	return status;
}

static void
tell(const struct reporter *reporter, const char *format, va_list arguments)
{
	char sentence[WHY_MAX];

	(void)vsnprintf(sentence, sizeof sentence, format, arguments);
	reporter->report(reporter->report_data, sentence);
}

void
idem_report(struct reporter *reporter, unsigned trouble, const char *format, ...)
{
	uint64_t now_ms = reporter->loop->ops->now_ms(reporter->loop);
	bool reported = reporter->troubles[trouble].reported;
	va_list arguments;

	if (reporter->report == NULL ||
	    (reported && now_ms - reporter->troubles[trouble].reported_ms < REPORT_EVERY_MS))
		return;
	reporter->troubles[trouble].reported = reporter->troubles[trouble].told = true;
	reporter->troubles[trouble].reported_ms = now_ms;
	va_start(arguments, format);
	tell(reporter, format, arguments);
	va_end(arguments);
}

void
idem_recovered(struct reporter *reporter, unsigned trouble, const char *format, ...)
{
	bool told = reporter->troubles[trouble].told;
	va_list arguments;

	reporter->troubles[trouble].told = false;
	if (reporter->report == NULL || !told)
		return;
	va_start(arguments, format);
	tell(reporter, format, arguments);
	va_end(arguments);
}
