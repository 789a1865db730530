/* Compares the names of header fields. */
#ifndef IDEM_HTTP_FIELDS_H
#define IDEM_HTTP_FIELDS_H

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "rules.h"

/* Ignores letter case. */
static inline bool
is_same_name(struct idem_bytes a, struct idem_bytes b)
{
	const char *p = a.data, *q = b.data;

	if (a.len != b.len)
		return false;
	for (size_t i = 0; i < a.len; i++)
		if (idem_ascii_lower(p[i]) != idem_ascii_lower(q[i]))
			return false;
	return true;
}

#define IS_NAMED(name, literal) is_same_name(name, (struct idem_bytes){literal, sizeof(literal) - 1})

/* Tells whether a name contains one of the words, in any letter case.  Their list ends with NULL. */
static inline bool
contains_any(struct idem_bytes name, const char *const *words)
{
	while (*words != NULL && !idem_ascii_contains(name, *words))
		words++;
	return *words != NULL;
}

/* Returns the value of the first field with this name.  Its data is NULL if there is none. */
static inline struct idem_bytes
find_field(struct idem_fields fields, const char *name)
{
	for (size_t i = 0; i < fields.count; i++)
		if (is_same_name(fields.all[i].name, idem_bytes_of(name)))
			return fields.all[i].value;
	return (struct idem_bytes){0};
}

/* Tells whether the configuration names the field as hidden. */
static inline bool
is_listed_as_hidden(const struct idem_http_rules *rules, struct idem_bytes name)
{
	for (size_t i = 0; i < rules->hidden_count; i++)
		if (is_same_name(name, rules->hidden[i]))
			return true;
	return (rules->hides_cookies || rules->settings->stops_double_submits) &&
	       IS_NAMED(name, "Set-Cookie");
}

#endif
