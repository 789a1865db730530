/* JSON Pointers (RFC 6901). */
#include <stdlib.h>
#include <string.h>

#include "../base/utf8.h"
#include "pointer.h"

/* Its address tells it from a member of that name. */
static const char every_element[] = "~*";

/* Tells whether that token follows the '/' at p. */
static bool
names_every_element(const char *p, size_t len)
{
	return len >= 3 && p[0] == '/' && memcmp(p + 1, every_element, 2) == 0 && (len == 3 || p[3] == '/');
}

static size_t
count_tokens(const char *p, size_t len)
{
	size_t n = 0;

	for (size_t i = 0; i < len; i++)
		n += p[i] == '/';
	return n;
}

/* Section 3: '~' stands before '0' or '1' alone. */
static bool
well_formed(const char *p, size_t len, bool is_pattern)
{
	if (len > 0 && p[0] != '/')
		return false;
	for (size_t i = 0; i < len; i++) {
		if (is_pattern && names_every_element(p + i, len - i))
			i += 2;
		if (p[i] == '\0')
			return false;
		if (p[i] == '~' && (i + 1 == len || (p[i + 1] != '0' && p[i + 1] != '1')))
			return false;
	}
	return true;
}

/* Section 4: "~1" is '/', "~0" is '~'. */
static void
split(struct idem_pointer *pointer, const char *p, size_t len)
{
	char *out = pointer->text;
	size_t i = 0;

	for (size_t n = 0; n < pointer->count; n++) {
		char *begin = out;

		if (names_every_element(p + i, len - i)) {
			pointer->tokens[n] = (struct idem_bytes){every_element, 2};
			i += 3;
			continue;
		}
		for (i++; i < len && p[i] != '/'; i++) {
			if (p[i] == '~')
				*out++ = p[++i] == '1' ? '/' : '~';
			else
				*out++ = p[i];
		}
		pointer->tokens[n] = (struct idem_bytes){begin, (size_t)(out - begin)};
		*out++ = '\0';
	}
}

static int
parse(struct idem_bytes text, bool is_pattern, struct idem_pointer **ret_pointer)
{
	struct idem_pointer *pointer;

	if (!well_formed(text.data, text.len, is_pattern) || !idem_is_utf8(text))
		return IDEM_E_INVALID;
	pointer = calloc(1, sizeof *pointer);
	if (pointer == NULL)
		return IDEM_E_NOMEM;
	pointer->count = count_tokens(text.data, text.len);
	pointer->tokens = calloc(pointer->count + 1, sizeof *pointer->tokens);
	pointer->text = malloc(text.len + 1);
	if (pointer->tokens == NULL || pointer->text == NULL) {
		idem_pointer_free(pointer);
		return IDEM_E_NOMEM;
	}
	split(pointer, text.data, text.len);
	*ret_pointer = pointer;
	return IDEM_OK;
}

int
idem_pointer_parse(struct idem_bytes text, struct idem_pointer **ret_pointer)
{
	return parse(text, false, ret_pointer);
}

int
idem_pointer_parse_pattern(struct idem_bytes text, struct idem_pointer **ret_pointer)
{
	return parse(text, true, ret_pointer);
}

void
idem_pointer_free(struct idem_pointer *pointer)
{
	if (pointer == NULL)
		return;
	free(pointer->tokens);
	free(pointer->text);
	free(pointer);
}

/* Section 4: digits without a leading zero. */
static bool
array_index(const struct idem_bytes *token, size_t *ret_index)
{
	const char *p = token->data;
	size_t index = 0;

	if (token->len == 0 || token->len > 9 || (p[0] == '0' && token->len > 1))
		return false;
	for (size_t i = 0; i < token->len; i++) {
		if (p[i] < '0' || p[i] > '9')
			return false;
		index = 10 * index + (size_t)(p[i] - '0');
	}
	*ret_index = index;
	return true;
}

static void
visit(const struct idem_pointer *pointer, size_t depth, const struct idem_json *json,
      struct idem_json_value *value, idem_pointer_visitor found, void *data)
{
	const struct idem_bytes *token = &pointer->tokens[depth];
	struct idem_json_value *part = value + 1, *end = idem_json_after(value);
	size_t index;

	if (depth == pointer->count) {
		found(value, data);
	} else if (token->data == every_element) {
		for (; value->type == IDEM_JSON_ARRAY && part < end; part = idem_json_after(part))
			visit(pointer, depth + 1, json, part, found, data);
	} else if (value->type == IDEM_JSON_OBJECT) {
		for (; part < end; part = idem_json_after(part + 1))
			if (part->len == token->len &&
			    memcmp(json->text + part->at, token->data, token->len) == 0)
				visit(pointer, depth + 1, json, part + 1, found, data);
	} else if (array_index(token, &index)) {
		for (; part < end && index > 0; index--)
			part = idem_json_after(part);
		if (part < end)
			visit(pointer, depth + 1, json, part, found, data);
	}
}

void
idem_pointer_visit(const struct idem_pointer *pointer, const struct idem_json *json,
                   idem_pointer_visitor found, void *data)
{
	visit(pointer, 0, json, json->values, found, data);
}

static void
remember(struct idem_json_value *value, void *last)
{
	*(struct idem_json_value **)last = value;
}

struct idem_json_value *
idem_pointer_get(const struct idem_pointer *pointer, const struct idem_json *json)
{
	struct idem_json_value *last = NULL;

	idem_pointer_visit(pointer, json, remember, &last);
	return last;
}
