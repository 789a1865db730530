/* The values of the engine's jansson. */
#ifndef IDEM_WASM_JANSSON_VALUE_H
#define IDEM_WASM_JANSSON_VALUE_H

#include "../include/jansson.h"

#include "../../src/formats/json.h"

struct json {
	enum idem_json_type type;
	size_t references;

	/* Of an array.  In an object, names and values take turns. */
	json_t **members;
	size_t count, capacity;

	/* Of any other value: a string's bytes, or the value as JSON has it.  A NUL follows. */
	size_t len;
	char text[];
};

/* NULL: out of memory. */
json_t *json_make(enum idem_json_type type, struct idem_bytes text);

/* Takes the references of a name and its value, also after a failure.  Returns 0, or -1. */
int json_add_member(json_t *object, json_t *name, json_t *value);

/* NULL: there is none. */
json_t **json_find_member(const json_t *object, struct idem_bytes name);

#endif
