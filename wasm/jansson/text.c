/* Turns text into values, with the library's own reader, and values into text. */
#include "../../src/base/bytes.h"
#include "../../src/host/wire.h"
#include "value.h"

/* Limits for parsed JSON.  The admin API needs only objects of up to six members, with lists of pairs. */
#define DEPTH_MAX 16
#define MEMBERS_MAX 64

/* ---- reading ---- */

static json_t *load_value(const struct idem_json *json, struct idem_json_value *value, size_t flags,
                          unsigned depth);

static json_t *
load_string(struct idem_bytes text, size_t flags)
{
	if (!(flags & JSON_ALLOW_NUL) && memchr(text.data, '\0', text.len) != NULL)
		return NULL;
	return json_stringn(text.data, text.len);
}

static bool
load_members(json_t *into, const struct idem_json *json, struct idem_json_value *value, size_t flags,
             unsigned depth)
{
	for (struct idem_json_value *each = value + 1; each < idem_json_after(value);
	     each = idem_json_after(each)) {
		struct idem_bytes name;

		if (value->type == IDEM_JSON_ARRAY) {
			if (json_array_append_new(into, load_value(json, each, flags, depth)) != 0)
				return false;
			continue;
		}
		name = idem_json_text(json, each++);
		if (into->count == 2 * MEMBERS_MAX || json_find_member(into, name) != NULL ||
		    json_add_member(into, load_string(name, 0), load_value(json, each, flags, depth)) != 0)
			return false;
	}
	return true;
}

static json_t *
load_value(const struct idem_json *json, struct idem_json_value *value, size_t flags, unsigned depth)
{
	json_t *loaded;

	if (value->type == IDEM_JSON_STRING)
		return load_string(idem_json_text(json, value), flags);
	if (idem_json_is_scalar(value))
		return json_make(value->type, idem_json_text(json, value));
	loaded = depth < DEPTH_MAX ? json_make(value->type, (struct idem_bytes){0}) : NULL;
	if (loaded != NULL && load_members(loaded, json, value, flags, depth + 1))
		return loaded;
	json_decref(loaded);
	return NULL;
}

/* Unlike jansson, this does not report the position of an error. */
json_t *
json_loadb(const char *text, size_t len, size_t flags, json_error_t *error)
{
	char *copy = calloc(1, len + 1);
	struct idem_json json;
	json_t *loaded = NULL;

	*error = (json_error_t){0};
	if (copy != NULL && idem_json_read(memcpy(copy, text, len), len, &json) == IDEM_OK) {
		if (!idem_json_is_scalar(json.values))
			loaded = load_value(&json, json.values, flags, 0);
		free(json.values);
	}
	free(copy);
	return loaded;
}

/* ---- writing ---- */

static void
dump_string(struct idem_writer *out, const json_t *string)
{
	static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
	size_t written = 0;

	idem_wire_write_raw(out, "\"", 1);
	for (size_t i = 0; i < string->len; i++) {
		unsigned char c = (unsigned char)string->text[i];
		const char *found;
		char escape[8];

		if (c >= ' ' && c != '"' && c != '\\')
			continue;
		found = memchr(special, c, sizeof special - 1);
		if (found != NULL)
			(void)snprintf(escape, sizeof escape, "\\%c", letters[found - special]);
		else
			(void)snprintf(escape, sizeof escape, "\\u%04X", c);
		idem_wire_write_raw(out, string->text + written, i - written);
		idem_wire_write_raw(out, escape, strlen(escape));
		written = i + 1;
	}
	idem_wire_write_raw(out, string->text + written, string->len - written);
	idem_wire_write_raw(out, "\"", 1);
}

static void
dump_value(struct idem_writer *out, const json_t *value)
{
	bool is_object = value->type == IDEM_JSON_OBJECT;

	if (value->type == IDEM_JSON_STRING) {
		dump_string(out, value);
	} else if (is_object || value->type == IDEM_JSON_ARRAY) {
		idem_wire_write_raw(out, is_object ? "{" : "[", 1);
		for (size_t i = 0; i < value->count; i++) {
			if (i > 0)
				idem_wire_write_raw(out, is_object && i % 2 == 1 ? ":" : ",", 1);
			dump_value(out, value->members[i]);
		}
		idem_wire_write_raw(out, is_object ? "}" : "]", 1);
	} else {
		idem_wire_write_raw(out, value->text, value->len);
	}
}

char *
json_dumps(const json_t *document, size_t flags)
{
	struct idem_writer out = {0};

	(void)flags;
	if (document == NULL)
		return NULL;
	dump_value(&out, document);
	idem_wire_write_raw(&out, "", 1);
	if (!out.failed)
		return (char *)out.bytes;
	free(out.bytes);
	return NULL;
}

size_t
json_dumpb(const json_t *document, char *buf, size_t cap, size_t flags)
{
	char *text = json_dumps(document, flags);
	size_t len = text != NULL ? strlen(text) : 0;

	if (len > 0 && len <= cap)
		memcpy(buf, text, len); /* NOLINT(bugprone-not-null-terminated-result): as in jansson */
	free(text);
	return len;
}
