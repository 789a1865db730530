/* Guesses which member of a JSON body holds an idempotency key. */
#include "key_member.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "json.h"

static bool
is_plain_name(struct idem_bytes name)
{
	const char *text = name.data;

	for (size_t i = 0; i < name.len; i++)
		if (text[i] == '\0' ||
		    strchr("abcdefghijklmnopqrstuvwxyz0123456789_-", idem_ascii_lower(text[i])) == nullptr)
			return false;
	return name.len > 0;
}

/* The first "len" bytes of the pointer lead to the object.  The pointer's size limits the recursion. */
static bool
search(const struct idem_json *json, struct idem_json_value *object, char pointer[IDEM_KEY_MEMBER_SIZE],
       size_t len)
{
	if (object->type != IDEM_JSON_OBJECT)
		return false;
	for (struct idem_json_value *member = object + 1; member < idem_json_after(object);
	     member = idem_json_after(member + 1)) {
		struct idem_bytes name = idem_json_text(json, member);

		if (len + 1 + name.len >= IDEM_KEY_MEMBER_SIZE || !is_plain_name(name))
			continue;
		(void)snprintf(pointer + len, IDEM_KEY_MEMBER_SIZE - len, "/%.*s", (int)name.len,
		               (const char *)name.data);
		if ((member[1].type == IDEM_JSON_STRING && idem_ascii_contains(name, "idempot")) ||
		    search(json, member + 1, pointer, len + 1 + name.len))
			return true;
	}
	return false;
}

bool
idem_find_key_member(struct idem_bytes body, char ret_pointer[IDEM_KEY_MEMBER_SIZE])
{
	char *text = body.len > 0 ? calloc(1, body.len + 1) : nullptr, pointer[IDEM_KEY_MEMBER_SIZE];
	struct idem_json json;
	bool is_found = false;

	if (text != nullptr &&
	    idem_json_read(memcpy(text, body.data, body.len), body.len, &json) == IDEM_OK) {
		is_found = search(&json, json.values, pointer, 0);
		free(json.values);
	}
	free(text);
	if (is_found)
		memcpy(ret_pointer, pointer, strlen(pointer) + 1);
	return is_found;
}
