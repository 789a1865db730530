/*
 * Implements the formats of json_pack() and json_unpack_ex() that Idem uses.  Any other format calls abort().
 */
#include <errno.h>
#include <stdarg.h>

#include "../../src/base/bytes.h"
#include "value.h"

struct format {
	const char *rest;
	va_list args;
};

/* Takes the next character of the format, if it is this one. */
static bool
take(struct format *format, char c)
{
	format->rest += strspn(format->rest, " :,");
	if (*format->rest != c)
		return false;
	format->rest++;
	return true;
}

static void
expect(struct format *format, char c)
{
	if (!take(format, c))
		abort();
}

/* ---- packing ---- */

static json_t *pack_value(struct format *format, bool *ret_is_left_out);

/* Continues after a failure, because the JSON values among the remaining arguments must still be released. */
static json_t *
pack_members(struct format *format, json_t *into, char end)
{
	bool is_whole = into != NULL;

	while (!take(format, end)) {
		const char *name = NULL;
		bool is_left_out;
		json_t *value;

		if (end == '}') {
			expect(format, 's');
			name = va_arg(format->args, const char *);
		}
		value = pack_value(format, &is_left_out);
		if (is_left_out)
			continue;
		if ((end == '}' ? json_object_set_new(into, name, value)
		                : json_array_append_new(into, value)) != 0)
			is_whole = false;
	}
	if (is_whole)
		return into;
	json_decref(into);
	return NULL;
}

static json_t *
pack_number(struct format *format)
{
	char text[32];

	if (take(format, 'b'))
		return json_make(IDEM_JSON_BOOLEAN,
		                 idem_bytes_of(va_arg(format->args, int) ? "true" : "false"));
	if (take(format, 'i'))
		return json_integer(va_arg(format->args, int));
	if (take(format, 'I'))
		return json_integer(va_arg(format->args, json_int_t));
	expect(format, 'f');
	(void)snprintf(text, sizeof text, "%.17g", va_arg(format->args, double));
	return json_make(IDEM_JSON_REAL, idem_bytes_of(text));
}

static json_t *
pack_value(struct format *format, bool *ret_is_left_out)
{
	const void *argument;
	json_t *value;
	bool is_shared;

	*ret_is_left_out = false;
	if (take(format, '{'))
		return pack_members(format, json_object(), '}');
	if (take(format, '['))
		return pack_members(format, json_array(), ']');
	is_shared = take(format, 'O');
	if (is_shared || take(format, 'o')) {
		argument = value = va_arg(format->args, json_t *);
		if (value != NULL)
			value->references += is_shared;
	} else if (take(format, 's')) {
		const char *text = va_arg(format->args, const char *);

		argument = text;
		value = take(format, '+') ? json_sprintf("%s%s", text, va_arg(format->args, const char *))
		                          : json_string(text);
	} else {
		return pack_number(format);
	}
	if (take(format, '?') && argument == NULL)
		return json_make(IDEM_JSON_NULL, idem_bytes_of("null"));
	*ret_is_left_out = take(format, '*') && argument == NULL;
	return value;
}

json_t *
json_pack(const char *text, ...)
{
	struct format format = {.rest = text};
	bool is_left_out;
	json_t *value;

	va_start(format.args, text);
	value = pack_value(&format, &is_left_out);
	va_end(format.args);
	return value;
}

/* ---- unpacking a flat object ---- */

static bool
unpack_integer(const json_t *value, json_int_t *ret_number)
{
	errno = 0;
	if (value->type == IDEM_JSON_INTEGER)
		*ret_number = strtoll(value->text, NULL, 10);
	return value->type == IDEM_JSON_INTEGER && errno == 0;
}

/*
 * Returns false if the value has the wrong type.  If value is NULL, it consumes the format's arguments, but
 * stores nothing.
 */
static bool
unpack_value(struct format *format, json_t *value)
{
	if (take(format, 'o')) {
		json_t **out = va_arg(format->args, json_t **);

		if (value != NULL)
			*out = value;
		return true;
	}
	if (take(format, 'I')) {
		json_int_t *out = va_arg(format->args, json_int_t *);

		return value == NULL || unpack_integer(value, out);
	}
	if (take(format, 'b')) {
		int *out = va_arg(format->args, int *);

		if (value != NULL)
			*out = value->text[0] == 't';
		return value == NULL || value->type == IDEM_JSON_BOOLEAN;
	}
	expect(format, 's');
	const char **out = va_arg(format->args, const char **);
	size_t *out_len = take(format, '%') ? va_arg(format->args, size_t *) : NULL;

	if (value != NULL)
		*out = value->text;
	if (value != NULL && out_len != NULL)
		*out_len = value->len;
	return value == NULL || value->type == IDEM_JSON_STRING;
}

static int
unpack_members(struct format *format, json_t *object, json_error_t *error)
{
	size_t found = 0;

	expect(format, '{');
	while (!take(format, '}')) {
		const char *name;
		json_t *value;

		expect(format, 's');
		name = va_arg(format->args, const char *);
		value = json_object_get(object, name);
		found += value != NULL;
		if ((!take(format, '?') && value == NULL) || !unpack_value(format, value)) {
			(void)snprintf(error->text, sizeof error->text,
			               "\"%s\" is missing or has the wrong type", name);
			return -1;
		}
	}
	if (object->type == IDEM_JSON_OBJECT && object->count == 2 * found)
		return 0;
	(void)snprintf(error->text, sizeof error->text,
	               "The JSON value is not an object, or has unknown "
	               "members");
	return -1;
}

int
json_unpack_ex(json_t *object, json_error_t *error, size_t flags, const char *text, ...)
{
	struct format format = {.rest = text};
	int rc;

	(void)flags;
	*error = (json_error_t){0};
	va_start(format.args, text);
	rc = unpack_members(&format, object, error);
	va_end(format.args);
	return rc;
}
