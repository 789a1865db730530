/* The rows of settings.def, and how their values are spelt. */
#include "settings.h"

#include <inttypes.h>
#include <stdio.h>

#include <idem/open.h>

#include "../base/units.h"
#include "fields.h"
#include "redirect.h"

static bool
is_header_name(struct idem_bytes name)
{
	return idem_http_is_valid_field((struct idem_field){.name = name});
}

static bool
are_header_names(struct idem_bytes list)
{
	for (size_t count = 0; list.len > 0; count++)
		if (count == IDEM_HIDDEN_MAX || !is_header_name(idem_bytes_split(&list, ' ')))
			return false;
	return true;
}

/*
 * Rejects HEAD, OPTIONS, TRACE and CONNECT.  Safe methods need no key, and a HEAD or a tunnel has no body to
 * keep.
 */
static bool
is_method(struct idem_bytes name)
{
	const char *text = name.data;

	for (size_t i = 0; i < name.len; i++)
		if (text[i] != '-' && (text[i] < 'A' || text[i] > 'Z'))
			return false;
	return name.len > 0 && !idem_bytes_is(name, "HEAD") && !idem_bytes_is(name, "OPTIONS") &&
	       !idem_bytes_is(name, "TRACE") && !idem_bytes_is(name, "CONNECT");
}

static bool
are_methods(struct idem_bytes list)
{
	for (;;) {
		struct idem_bytes word = idem_bytes_split(&list, ' ');

		if (list.len == 0)
			return is_method(word);
		if (!is_method(word) && !idem_bytes_is(word, "optional"))
			return false;
	}
}

/*
 * Rejects "<", ">" and "#" among others, because the URL is written between "<" and ">" in a Link field, and
 * Idem appends a fragment to it.
 */
static bool
is_docs_url(struct idem_bytes url)
{
	const char *text = url.data;
	struct idem_bytes rest = url, scheme = idem_bytes_split(&rest, ':');

	for (size_t i = 0; i < url.len; i++)
		if (text[i] <= ' ' || text[i] > '~' || strchr("\"#<>", text[i]) != NULL)
			return false;
	return (idem_bytes_is(scheme, "http") || idem_bytes_is(scheme, "https")) &&
	       idem_bytes_is(idem_bytes_take(&rest, 2), "//") && rest.len > 0 &&
	       url.len <= IDEM_PROBLEM_URL_MAX;
}

/*
 * Accepts any text.  host/terms.c and host/ignored.c check these settings later, because they depend on each
 * other.
 */
static bool
is_checked_later(struct idem_bytes text)
{
	return text.data != NULL;
}

#define WORDS(...) .words = ((const char *const[]){__VA_ARGS__, NULL})
#define FLAG .type = IDEM_SETTING_FLAG, WORDS("off", "on")
#define CHOICE(...) .type = IDEM_SETTING_CHOICE, WORDS(__VA_ARGS__)
#define TIME(least, most) .type = IDEM_SETTING_TIME, .min = (least), .max = (most)
#define SIZE(least, most) .type = IDEM_SETTING_SIZE, .min = (least), .max = (most)
#define NUMBER(least, most) .type = IDEM_SETTING_NUMBER, .min = (least), .max = (most)
#define TEXT(check, what) .type = IDEM_SETTING_TEXT, .accepts = (check), .expected = (what)
#define LIST(check, what) .type = IDEM_SETTING_LIST, .accepts = (check), .expected = (what)
#define ROW(word, member, of, value, ...)                                                                    \
	{.name = #word,                                                                                      \
	 .offset = offsetof(struct idem_settings, member),                                                   \
	 .hosts = (of),                                                                                      \
	 .usual = (value),                                                                                   \
	 .text = __VA_ARGS__},

const struct idem_setting idem_setting_rows[] = {
#define SETTING(name, member, type, ...) ROW(name, member, __VA_ARGS__, type, .has_directive = true)
#define OPTION(name, member, type, ...) ROW(name, member, __VA_ARGS__, type)
#include "settings.def"
	{0},
};

const struct idem_setting *
idem_setting_find(unsigned hosts, struct idem_bytes name)
{
	for (const struct idem_setting *row = idem_setting_rows; row->name != NULL; row++)
		if ((row->hosts & hosts) != 0 && idem_bytes_is(name, row->name))
			return row;
	return NULL;
}

/* ---- members ---- */

static bool
is_text(const struct idem_setting *row)
{
	return row->accepts != NULL;
}

static void *
find_member(const struct idem_setting *row, struct idem_settings *settings)
{
	return (char *)settings + row->offset;
}

static const void *
find_value(const struct idem_setting *row, const struct idem_settings *settings)
{
	return (const char *)settings + row->offset;
}

void
idem_settings_init(struct idem_settings *settings, enum idem_host host)
{
	memset(settings, 0, sizeof *settings); /* also the padding, which the module compares */
	settings->host = host;
	for (const struct idem_setting *row = idem_setting_rows; row->name != NULL; row++)
		if (!is_text(row))
			*(uint64_t *)find_member(row, settings) = IDEM_UNSET;
}

bool
idem_setting_is_given(const struct idem_setting *row, const struct idem_settings *settings)
{
	if (is_text(row))
		return ((const struct idem_bytes *)find_value(row, settings))->data != NULL;
	return *(const uint64_t *)find_value(row, settings) != IDEM_UNSET;
}

void
idem_settings_inherit(struct idem_settings *settings, const struct idem_settings *outer)
{
	for (const struct idem_setting *row = idem_setting_rows; row->name != NULL; row++)
		if (!idem_setting_is_given(row, settings))
			memcpy(find_member(row, settings), find_value(row, outer),
			       is_text(row) ? sizeof(struct idem_bytes) : sizeof(uint64_t));
}

/* ---- values ---- */

/* A bare number means seconds to nginx, but milliseconds to most programs. */
static bool
needs_time_unit(enum idem_host host)
{
	return (host & IDEM_HOSTS_GATEWAY) == 0;
}

static bool
parse_amount(const struct idem_setting *row, enum idem_host host, struct idem_bytes text,
             uint64_t *ret_amount)
{
	int last = text.len > 0 ? idem_ascii_lower(((const char *)text.data)[text.len - 1]) : '\0';
	bool has_unit = last >= 'a';
	size_t size;

	if (row->type == IDEM_SETTING_TIME)
		return (has_unit || !needs_time_unit(host) || idem_bytes_is(text, "0")) &&
		       idem_time_parse(text.data, text.len, ret_amount);
	if ((row->type == IDEM_SETTING_NUMBER && has_unit) ||
	    !idem_size_parse(text.data, text.len - (last == 'b'), &size))
		return false;
	*ret_amount = size;
	return true;
}

static bool
read_amount(const struct idem_setting *row, enum idem_host host, struct idem_bytes text, uint64_t *ret_amount)
{
	uint64_t amount, min, max;

	if (!parse_amount(row, host, text, &amount) ||
	    !parse_amount(row, host, idem_bytes_of(row->min), &min) ||
	    !parse_amount(row, host, idem_bytes_of(row->max), &max) || amount < min || amount > max)
		return false;
	*ret_amount = amount;
	return true;
}

/* As in nginx, the case of a flag does not matter. */
static bool
read_word(const struct idem_setting *row, struct idem_bytes text, uint64_t *ret_index)
{
	for (size_t i = 0; row->words[i] != NULL; i++) {
		if (idem_bytes_is(text, row->words[i]) ||
		    (row->type == IDEM_SETTING_FLAG && idem_ascii_is(text, row->words[i]))) {
			*ret_index = i;
			return true;
		}
	}
	return false;
}

bool
idem_setting_read(const struct idem_setting *row, struct idem_bytes text, struct idem_settings *settings)
{
	void *member = find_member(row, settings);

	if (row->words != NULL)
		return read_word(row, text, member);
	if (!is_text(row))
		return read_amount(row, settings->host, text, member);
	if (!row->accepts(text))
		return false;
	*(struct idem_bytes *)member = text;
	return true;
}

void
idem_setting_explain(const struct idem_setting *row, enum idem_host host, char *why, size_t size)
{
	const char *quote = (host & IDEM_HOSTS_GATEWAY) != 0 ? "" : "\"";
	size_t len = 0;

	if (row->expected != NULL) {
		(void)snprintf(why, size, "must be %s", row->expected);
		return;
	}
	switch (row->type) {
	case IDEM_SETTING_FLAG:
		(void)snprintf(why, size, "must be \"on\" or \"off\"");
		break;
	case IDEM_SETTING_CHOICE:
		for (size_t i = 0; row->words[i] != NULL && len < size; i++)
			len += (size_t)snprintf(why + len, size - len, "%s \"%s\"",
			                        i == 0 ? "must be" : " or", row->words[i]);
		break;
	case IDEM_SETTING_TIME:
		(void)snprintf(why, size, "must be a time%s from %s%s%s to %s%s%s",
		               needs_time_unit(host) ? " with its unit," : "", quote, row->min, quote, quote,
		               row->max, quote);
		break;
	case IDEM_SETTING_SIZE:
		(void)snprintf(why, size, "must be a size from %s%s%s to %s%s%s", quote, row->min, quote,
		               quote, row->max, quote);
		break;
	default:
		(void)snprintf(why, size, "must be between %s and %s", row->min, row->max);
	}
}

struct idem_bytes
idem_setting_show(const struct idem_setting *row, const struct idem_settings *settings, char buf[24])
{
	const void *value = find_value(row, settings);

	if (is_text(row))
		return *(const struct idem_bytes *)value;
	if (row->words != NULL)
		return idem_bytes_of(row->words[*(const uint64_t *)value]);
	(void)snprintf(buf, 24, "%" PRIu64, *(const uint64_t *)value);
	return idem_bytes_of(buf);
}
