/* What Idem uses of jansson.  jansson/ implements it, since Debian has no build for WebAssembly. */
#pragma once
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/*
 * The flags that are defined as 0 have no effect, because their behaviour is always on: output is compact,
 * unpacking is strict, and a repeated name is an error.
 */
enum { JSON_COMPACT = 0, JSON_STRICT = 0, JSON_REJECT_DUPLICATES = 0, JSON_ALLOW_NUL = 1 };
enum { json_error_unknown, json_error_end_of_input_expected };

#define json_error_code(error) json_error_unknown

typedef struct json json_t;
typedef long long json_int_t;
typedef struct {
	int line, column;
	char text[160];
} json_error_t;

json_t *json_sprintf(const char *format, ...);
json_t *json_string(const char *text);
json_t *json_stringn(const char *text, size_t len);
const char *json_string_value(const json_t *string);
size_t json_string_length(const json_t *string);
json_t *json_integer(json_int_t value);

json_t *json_object(void);
json_t *json_object_get(const json_t *object, const char *name);
int json_object_set_new(json_t *object, const char *name, json_t *value);

json_t *json_array(void);
int json_is_array(const json_t *value);
size_t json_array_size(const json_t *array);
json_t *json_array_get(const json_t *array, size_t index);
int json_array_append(json_t *array, json_t *value);
int json_array_append_new(json_t *array, json_t *value);
int json_array_clear(json_t *array);

json_t *json_pack(const char *format, ...);
int json_unpack_ex(json_t *object, json_error_t *error, size_t flags, const char *format, ...);
json_t *json_loadb(const char *text, size_t len, size_t flags, json_error_t *error);
size_t json_dumpb(const json_t *document, char *buf, size_t cap, size_t flags);
char *json_dumps(const json_t *document, size_t flags);
void json_decref(json_t *value);
