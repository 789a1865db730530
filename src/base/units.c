/* Parses sizes and times, in every spelling that nginx has for them. */
#include "units.h"

#include <stdckdint.h>
#include <string.h>

#include <idem/open.h>

bool
idem_size_parse(const char *text, size_t len, size_t *ret_size)
{
	static const char units[] = "kmgtKMGT";
	static const unsigned shifts[] = {10, 20, 30, 40, 10, 20, 30, 40};
	unsigned shift = 0;
	size_t size = 0;
	const char *unit = len > 0 && text[len - 1] != '\0' ? strchr(units, text[len - 1]) : NULL;

	if (unit != NULL) {
		shift = shifts[unit - units];
		len--;
	}
	if (len == 0)
		return false;
	for (size_t i = 0; i < len; i++) {
		size_t digit = (size_t)(unsigned char)text[i] - '0';

		if (digit > 9 || ckd_mul(&size, size, 10) || ckd_add(&size, size, digit))
			return false;
	}
	if (ckd_mul(&size, size, 1ULL << shift))
		return false;
	*ret_size = size;
	return true;
}

#define DAY_MS 86400000ULL
#define TIME_MAX_MS (UINT32_MAX * DAY_MS)

/* The first matching entry wins, so "ms" precedes "m".  A space or the end of the text means seconds. */
static const struct time_unit {
	const char *name;
	uint64_t ms;
} time_units[] = {
	{"ms", 1},      {"y", 365 * DAY_MS}, {"M", 30 * DAY_MS}, {"w", 7 * DAY_MS}, {"d", DAY_MS},
	{"h", 3600000}, {"m", 60000},        {"s", 1000},        {" ", 1000},
};

static const struct time_unit *
find_time_unit(const char *text, size_t len)
{
	static const struct time_unit none = {"", 1000};

	for (size_t i = 0; i < sizeof time_units / sizeof *time_units; i++)
		if (strlen(time_units[i].name) <= len &&
		    memcmp(text, time_units[i].name, strlen(time_units[i].name)) == 0)
			return &time_units[i];
	return len == 0 ? &none : NULL;
}

/*
 * Tells whether "unit" may follow the unit "last".  Units may come in any order, as in the Node package.  As
 * in nginx, a smaller unit may follow without a number ("1hm"), but a space must not separate a number from
 * its unit ("1 h").
 */
static bool
may_follow(const struct time_unit *last, const struct time_unit *unit, bool has_number)
{
	if (last == NULL)
		return true;
	if (last->name[0] == ' ')
		return unit->name[0] == '\0';
	/* After "M" or "y", a unit needs its own number.  Otherwise "500Ms" would be read as 500 months. */
	return has_number || (unit->ms < last->ms && last->ms <= 7 * DAY_MS);
}

bool
idem_time_parse(const char *text, size_t len, uint64_t *ret_ms)
{
	const char *end = text + len;
	const struct time_unit *last = NULL;
	uint64_t total = 0;
	bool has_digits = false;

	while (text < end) {
		const char *digits = text;
		const struct time_unit *unit;
		uint64_t number = 0;

		for (; text < end && *text >= '0' && *text <= '9' && number <= TIME_MAX_MS; text++)
			number = number * 10 + (uint64_t)(*text - '0');
		unit = find_time_unit(text, (size_t)(end - text));
		if (unit == NULL || !may_follow(last, unit, text > digits) ||
		    number > (TIME_MAX_MS - total) / unit->ms)
			return false;
		has_digits |= text > digits;
		total += number * unit->ms;
		last = unit;
		text += strlen(unit->name);
		while (text < end && *text == ' ')
			text++;
	}
	if (has_digits)
		*ret_ms = total;
	return has_digits;
}
