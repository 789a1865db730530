/* What engine/problem.c uses of jansson, over JSON.stringify().  One document exists at a time. */
#pragma once
#include <imported.h>
#include <string.h>

#define JSON_COMPACT 0
#define json_string(text) json_stringn(text, strlen(text))

typedef struct json json_t;

json_t *json_sprintf(const char *format, ...);
json_t *IMPORTED(json_stringn)(const char *text, size_t len);
json_t *IMPORTED(json_integer)(unsigned value);
json_t *IMPORTED(json_object)(void);
int IMPORTED(json_object_set_new)(json_t *object, const char *name, json_t *value);
size_t IMPORTED(json_dumpb)(const json_t *document, char *buf, size_t cap, size_t flags);
void IMPORTED(json_decref)(json_t *document);
