/* The named values of a JSON text or of a form, and edits that leave all other bytes alone. */
#ifndef IDEM_CLI_CHECK_FIELDS_H
#define IDEM_CLI_CHECK_FIELDS_H

#include <stdbool.h>

#include "io/pool.h"

struct field {
	const char *name;              /* a JSON Pointer, or the name in the form */
	const char *value;             /* unescaped */
	bool is_string;                /* false: a number, true, false or null; a form has strings only */
	size_t name_start, start, end; /* in the text; start and end include a string's quotes */
};

struct fields {
	enum { FORMAT_OTHER, FORMAT_JSON, FORMAT_FORM } format;
	struct text text;
	struct field *at;
	size_t count;
	bool partial; /* some fields were left out, because there were too many or a name was too long */
};

/* Returns the scalars of a JSON text.  The result's format is FORMAT_OTHER if the text is not JSON. */
struct fields fields_of_json(struct text text);
/* The fields of a query or of an application/x-www-form-urlencoded body. */
struct fields fields_of_form(struct text text);

/* NULL: there is none of that name. */
const struct field *fields_find(const struct fields *fields, const char *name);
/* Returns the value of the field with that name, or NULL if there is no such field. */
const char *fields_value(const struct fields *fields, const char *name);
/* Whether the name is that of a field, or of an object or array with fields in it. */
bool fields_have(const struct fields *fields, const char *name);

/* False for null, false, 0 and "". */
bool field_is_truthy(const struct field *field);

/*
 * Returns the text with the field's value replaced, or with the field removed if value is NULL.  The new
 * value is not escaped.
 */
struct text fields_replace(const struct fields *fields, const struct field *field, const char *value);

/*
 * Whether the name contains one of the space-separated words as a whole word.  For example, "/orderId/0"
 * contains "id".
 */
bool name_has_word(const char *name, const char *words);
/* The part of a JSON Pointer after its last "/". */
const char *name_leaf(const char *name);

/* Decodes %XX and "+". */
char *percent_decoded(const char *text, size_t len);

#endif
