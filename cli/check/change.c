/*
 * Derives a second body from the first.  The API may execute the second body, so no value is changed that
 * could name an account, a person or an object.  Values that an API may rightly ignore, such as a timestamp,
 * also stay unchanged.
 */
#include "check/change.h"

#include <stdlib.h>
#include <string.h>

#include "check/mask.h"

static bool
is_small_number(const char *value)
{
	size_t whole = strspn(value, "0123456789");

	return whole > 0 && whole < 10 &&
	       (value[whole] == '\0' ||
	        (value[whole] == '.' && value[whole + 1 + strspn(value + whole + 1, "0123456789")] == '\0'));
}

/* Rates how suitable the field is for the change.  Higher is better, and 0 means that it must not change. */
static int
rank(const struct field *field)
{
	const char *leaf = name_leaf(field->name);

	if (is_credential_name(field->name) || name_has_word(field->name, "meta") ||
	    name_has_word(
		    leaf,
		    "id number no code phone email url at time timestamp date nonce trace retry attempt"))
		return 0;
	if (is_small_number(field->value))
		return name_has_word(field->name, "amount")                                      ? 3
		       : name_has_word(leaf, "quantity qty price total sum count cents value n") ? 2
		                                                                                 : 0;
	return field->is_string && strcmp(field->name, "/params/name") != 0 &&
	       name_has_word(leaf,
	                     "description note notes memo comment message text title subject content label "
	                     "reason name item");
}

const char *
change_body(struct request *request, struct place key_place)
{
	struct fields fields = request_fields(request);
	const struct field *best = NULL;
	int best_rank = 0;
	size_t start;
	char *rest;
	long number;

	for (const struct field *field = fields.at; field < fields.at + fields.count; field++)
		if (rank(field) > best_rank && strcmp(field->name, key_place.name) != 0) {
			best = field;
			best_rank = rank(field);
		}
	if (best == NULL)
		return NULL;
	if (is_small_number(best->value)) {
		number = strtol(best->value, &rest, 10);
		request->body = fields_replace(&fields, best, pool_printf("%ld%s", number + 1, rest));
		return pool_printf("%s raised by 1", masked(best->name));
	}
	start = best->end - (fields.format == FORMAT_JSON);
	request->body = pool_splice(request->body, start, start, text_of("x"));
	return pool_printf("an \"x\" appended to %s", masked(best->name));
}
