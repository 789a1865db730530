/* The JSON values of this replacement for jansson, which the WebAssembly build uses. */
#ifndef IDEM_WASM_JANSSON_VALUE_H
#define IDEM_WASM_JANSSON_VALUE_H

#include "../include/jansson.h"

#include "../../src/formats/json.h"

struct json {
	enum idem_json_type type;
	size_t references;

	/* The elements of an array.  For an object, its names and values alternate here. */
	json_t **members;
	size_t count, capacity;

	/* For a string, its bytes.  For any other scalar, its JSON text.  A NUL follows. */
	size_t len;
	char text[];
};

/* NULL: out of memory. */
json_t *json_make(enum idem_json_type type, struct idem_bytes text);

/* Takes over the references to name and value, even if it fails.  Returns 0, or -1. */
int json_add_member(json_t *object, json_t *name, json_t *value);

/* NULL: there is none. */
json_t **json_find_member(const json_t *object, struct idem_bytes name);

#endif
