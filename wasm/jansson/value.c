/*
 * Creates and reads JSON values.  As in jansson, each function tolerates NULL, and a value of the wrong type.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* vasprintf() */
#endif
#include "value.h"

#include <stdarg.h>

#include "../../src/base/bytes.h"
#include "../../src/base/grow.h"
#include "../../src/base/utf8.h"

static bool
has_type(const json_t *value, enum idem_json_type type)
{
	return value != NULL && value->type == type;
}

json_t *
json_make(enum idem_json_type type, struct idem_bytes text)
{
	json_t *value = calloc(1, sizeof *value + text.len + 1);

	if (value == NULL)
		return NULL;
	value->type = type;
	value->references = 1;
	value->len = text.len;
	if (text.len > 0)
		memcpy(value->text, text.data, text.len);
	return value;
}

static void
drop_members(json_t *value)
{
	while (value->count > 0)
		json_decref(value->members[--value->count]);
}

void
json_decref(json_t *value)
{
	if (value == NULL || --value->references > 0)
		return;
	drop_members(value);
	free(value->members);
	free(value);
}

static bool
make_room(json_t *value, size_t more)
{
	json_t **members = idem_grow(value->members, &value->capacity, value->count + more, sizeof(json_t *));

	if (members != NULL)
		value->members = members;
	return members != NULL;
}

/* ---- strings and numbers ---- */

json_t *
json_stringn(const char *text, size_t len)
{
	const struct idem_bytes bytes = {text, len};

	return text != NULL && idem_is_utf8(bytes) ? json_make(IDEM_JSON_STRING, bytes) : NULL;
}

json_t *
json_string(const char *text)
{
	return text != NULL ? json_stringn(text, strlen(text)) : NULL;
}

json_t *
json_sprintf(const char *format, ...)
{
	va_list args;
	json_t *value;
	char *text;
	int len;

	va_start(args, format);
	len = vasprintf(&text, format, args);
	va_end(args);
	if (len < 0)
		return NULL;
	value = json_stringn(text, (size_t)len);
	free(text);
	return value;
}

const char *
json_string_value(const json_t *string)
{
	return has_type(string, IDEM_JSON_STRING) ? string->text : NULL;
}

size_t
json_string_length(const json_t *string)
{
	return has_type(string, IDEM_JSON_STRING) ? string->len : 0;
}

json_t *
json_integer(json_int_t value)
{
	char text[24];

	(void)snprintf(text, sizeof text, "%lld", value);
	return json_make(IDEM_JSON_INTEGER, idem_bytes_of(text));
}

/* ---- objects ---- */

json_t *
json_object(void)
{
	return json_make(IDEM_JSON_OBJECT, (struct idem_bytes){0});
}

json_t **
json_find_member(const json_t *object, struct idem_bytes name)
{
	for (size_t i = 0; has_type(object, IDEM_JSON_OBJECT) && i < object->count; i += 2)
		if (idem_bytes_equal((struct idem_bytes){object->members[i]->text, object->members[i]->len},
		                     name))
			return &object->members[i + 1];
	return NULL;
}

json_t *
json_object_get(const json_t *object, const char *name)
{
	json_t **member = json_find_member(object, idem_bytes_of(name));

	return member != NULL ? *member : NULL;
}

int
json_add_member(json_t *object, json_t *name, json_t *value)
{
	if (!has_type(object, IDEM_JSON_OBJECT) || name == NULL || value == NULL || !make_room(object, 2)) {
		json_decref(name);
		json_decref(value);
		return -1;
	}
	object->members[object->count++] = name;
	object->members[object->count++] = value;
	return 0;
}

int
json_object_set_new(json_t *object, const char *name, json_t *value)
{
	json_t **member = json_find_member(object, idem_bytes_of(name));

	if (member == NULL || value == NULL)
		return json_add_member(object, json_string(name), value);
	json_decref(*member);
	*member = value;
	return 0;
}

/* ---- arrays ---- */

json_t *
json_array(void)
{
	return json_make(IDEM_JSON_ARRAY, (struct idem_bytes){0});
}

int
json_is_array(const json_t *value)
{
	return has_type(value, IDEM_JSON_ARRAY);
}

size_t
json_array_size(const json_t *array)
{
	return json_is_array(array) ? array->count : 0;
}

json_t *
json_array_get(const json_t *array, size_t index)
{
	return index < json_array_size(array) ? array->members[index] : NULL;
}

int
json_array_append_new(json_t *array, json_t *value)
{
	if (!json_is_array(array) || value == NULL || !make_room(array, 1)) {
		json_decref(value);
		return -1;
	}
	array->members[array->count++] = value;
	return 0;
}

int
json_array_append(json_t *array, json_t *value)
{
	if (value != NULL)
		value->references++;
	return json_array_append_new(array, value);
}

int
json_array_clear(json_t *array)
{
	if (!json_is_array(array))
		return -1;
	drop_members(array);
	return 0;
}
