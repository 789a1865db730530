/* Times, dates and ids as operators write and read them. */
#define _GNU_SOURCE /* strptime() */
#include "values.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "../base/clock.h"
#include "../base/units.h"

bool
idem_read_time(const char *text, uint64_t *ret_ms)
{
	/* nginx reads "d7" as seven seconds.  With that typo, "idem purge" would forget nearly all keys. */
	return text[0] >= '0' && text[0] <= '9' && idem_time_parse(text, strlen(text), ret_ms);
}

static bool
read_date(const char *text, uint64_t *ret_unix_ms)
{
	struct tm given = {0}, normal;
	const char *rest = strptime(text, "%Y-%m-%d", &given);
	time_t seconds;

	if (rest == NULL || (*rest != 'T' && *rest != ' '))
		return false;
	rest = strptime(rest + 1, "%H:%M", &given);
	if (rest != NULL && *rest == ':')
		rest = strptime(rest + 1, "%S", &given);
	if (rest != NULL && *rest == '.')
		rest += 1 + strspn(rest + 1, "0123456789");
	if (rest != NULL)
		rest = strcmp(rest, "Z") == 0 ? "" : strptime(rest, "%z", &given);
	normal = given;
	seconds = timegm(&normal) - given.tm_gmtoff;
	if (rest == NULL || *rest != '\0' || seconds < 0 || normal.tm_mday != given.tm_mday)
		return false;
	*ret_unix_ms = (uint64_t)seconds * 1000;
	return true;
}

/* A bare number is refused, because it could be meant as a Unix time. */
bool
idem_read_moment(const char *text, uint64_t *ret_unix_ms)
{
	uint64_t now_ms = idem_unix_ms(), ago_ms;

	if (text[strspn(text, "0123456789 ")] == '\0' || !idem_read_time(text, &ago_ms))
		return read_date(text, ret_unix_ms);
	*ret_unix_ms = now_ms > ago_ms ? now_ms - ago_ms : 0;
	return true;
}

bool
idem_read_hex(const char *text, uint8_t *bytes, size_t max, size_t *ret_len)
{
	static const char digits[] = "0123456789abcdef";
	size_t len = strlen(text);

	if (len % 2 != 0 || len / 2 > max)
		return false;
	for (size_t i = 0; i < len; i++) {
		const char *digit = strchr(digits, text[i]);

		if (digit == NULL)
			return false;
		bytes[i / 2] = (uint8_t)(bytes[i / 2] << 4 | (digit - digits));
	}
	*ret_len = len / 2;
	return true;
}

uint64_t
idem_unix_ms(void)
{
	return idem_clock_ms(CLOCK_REALTIME);
}

void
idem_date_text(uint64_t unix_ms, char text[IDEM_DATE_SIZE])
{
	time_t then = (time_t)(unix_ms / 1000);
	struct tm parts;

	if (unix_ms == 0)
		text[0] = '\0';
	else if (gmtime_r(&then, &parts) == NULL ||
	         strftime(text, IDEM_DATE_SIZE, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
		(void)snprintf(text, IDEM_DATE_SIZE, "?");
}
