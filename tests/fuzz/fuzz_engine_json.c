/*
 * The jansson that WebAssembly has.  Input: JSON.  What loads can be written, loads again as the same, and
 * unpacks without harm.
 */
/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "../../wasm/jansson/value.c"

#include "../../wasm/jansson/pack.c"
#include "../../wasm/jansson/text.c"
/* NOLINTEND(bugprone-suspicious-include) */

#include "fuzz.h"

static void
unpack(json_t *document)
{
	const char *body = NULL;
	size_t body_len = 0;
	json_t *headers = NULL, *copy;
	json_int_t status;
	json_error_t error;
	int nocase = 0;

	if (json_unpack_ex(document, &error, JSON_STRICT, "{s:I, s?o, s?s%, s?b}", "status", &status,
	                   "headers", &headers, "body", &body, &body_len, "nocase", &nocase) != 0) {
		require(error.text[0] != '\0');
		return;
	}
	require_readable(body, body_len);
	copy = json_pack("{s:I, s:O*, s:s?, s:b}", "status", status, "headers", headers, "body", body,
	                 "nocase", nocase);
	require(copy != NULL && json_object_get(copy, "headers") == headers);
	json_decref(copy);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	json_error_t error;
	json_t *first = json_loadb((const char *)data, size, JSON_ALLOW_NUL, &error), *second;
	char *text, *again;

	if (first == NULL)
		return 0;
	unpack(first);
	text = json_dumps(first, JSON_COMPACT);
	require(text != NULL);
	second = json_loadb(text, strlen(text), JSON_ALLOW_NUL, &error);
	again = json_dumps(second, JSON_COMPACT);
	require(again != NULL && strcmp(text, again) == 0);
	json_decref(first);
	json_decref(second);
	free(text);
	free(again);
	return 0;
}
