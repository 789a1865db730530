/* The named values of a JSON text or of a form. */
#include "check/fields.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "formats/json.h"
#include "formats/percent.h"
#include "io/text.h"

#define FIELDS_MAX 2000
#define NAME_BYTES 256

struct walk {
	struct fields *fields;
	struct idem_json json;
	size_t offset; /* of the JSON in the text */
	char name[NAME_BYTES];
};

static void
add_scalar(struct walk *walk, const struct idem_json_value *value, size_t name_start)
{
	struct fields *fields = walk->fields;
	const char *text = fields->text.data;
	struct field *field = &fields->at[fields->count++];
	size_t start = walk->offset + value->at, end = start;

	field->name = pool_copy(walk->name, strlen(walk->name));
	field->value = pool_copy(walk->json.text + value->at, value->len);
	field->is_string = value->type == IDEM_JSON_STRING;
	if (field->is_string) {
		while (text[end] != '"')
			end += text[end] == '\\' ? 2 : 1;
		start--;
		end++;
	} else {
		end += value->len;
		/* include the sign of -0, which the JSON reader drops */
		start -= start > 0 && text[start - 1] == '-';
	}
	field->start = start;
	field->end = end;
	field->name_start = name_start != 0 ? name_start : start;
}

/* Appends "/" and the member's name as RFC 6901 escapes it.  False: there is no room. */
static bool
append_name(struct walk *walk, size_t len, const char *name, size_t name_len)
{
	if (len + 2 * name_len + 2 > NAME_BYTES)
		return false;
	walk->name[len++] = '/';
	for (size_t i = 0; i < name_len; i++) {
		bool escaped = name[i] == '/' || name[i] == '~';

		if (escaped)
			walk->name[len++] = '~';
		walk->name[len++] = !escaped ? name[i] : name[i] == '/' ? '1' : '0';
	}
	walk->name[len] = '\0';
	return true;
}

/* The recursion is bounded, because each level lengthens the name, which must fit in NAME_BYTES. */
static void
add_value(struct walk *walk, struct idem_json_value *value, size_t name_start)
{
	size_t len = strlen(walk->name), index = 0;
	char number[24];

	if (idem_json_is_scalar(value)) {
		add_scalar(walk, value, name_start);
		return;
	}
	for (struct idem_json_value *item = value + 1; item < idem_json_after(value);
	     item = idem_json_after(item)) {
		const struct idem_json_value *name = value->type == IDEM_JSON_OBJECT ? item++ : NULL;
		bool fits = name != NULL
		                    ? append_name(walk, len, walk->json.text + name->at, name->len)
		                    : append_name(walk, len, number,
		                                  (size_t)snprintf(number, sizeof number, "%zu", index++));

		if (fits && walk->fields->count < FIELDS_MAX)
			add_value(walk, item, name != NULL ? walk->offset + name->at - 1 : 0);
		else
			walk->fields->partial = true;
	}
}

struct fields
fields_of_json(struct text text)
{
	/* .at is never NULL, because loops compute at + count */
	struct fields fields = {.text = text, .at = pool_alloc(0)};
	struct walk walk = {.fields = &fields, .offset = byte_order_mark_len(text.data, text.len)};
	size_t len = text.len - walk.offset;
	int rc = idem_json_read(pool_copy(text.data + walk.offset, len), len, &walk.json);

	if (rc == IDEM_E_NOMEM)
		exit_without_memory();
	if (rc != IDEM_OK)
		return fields;
	fields.format = FORMAT_JSON;
	fields.at =
		pool_alloc((walk.json.count < FIELDS_MAX ? walk.json.count : FIELDS_MAX) * sizeof *fields.at);
	add_value(&walk, walk.json.values, 0);
	free(walk.json.values);
	return fields;
}

char *
percent_decoded(const char *text, size_t len)
{
	char *decoded = pool_alloc(len + 1);

	decoded[idem_percent_copy(text, len, IDEM_PERCENT_PLUS_IS_SPACE, decoded)] = '\0';
	return decoded;
}

struct fields
fields_of_form(struct text text)
{
	struct fields fields = {.format = FORMAT_FORM, .text = text};
	size_t most = 1, len;

	for (size_t i = 0; i < text.len && most < FIELDS_MAX; i++)
		most += text.data[i] == '&';
	fields.at = pool_alloc(most * sizeof *fields.at);
	for (size_t at = 0; at < text.len && fields.count < most; at += len + 1) {
		const char *pair = text.data + at;
		size_t name_len = strcspn(pair, "=&");

		len = strcspn(pair, "&");
		if (name_len == len)
			continue;
		fields.at[fields.count++] = (struct field){
			.name = percent_decoded(pair, name_len),
			.value = percent_decoded(pair + name_len + 1, len - name_len - 1),
			.is_string = true,
			.name_start = at,
			.start = at + name_len + 1,
			.end = at + len,
		};
	}
	return fields;
}

const struct field *
fields_find(const struct fields *fields, const char *name)
{
	/* Most parsers take the last of a repeated name. */
	for (size_t i = fields->count; i > 0; i--)
		if (strcmp(fields->at[i - 1].name, name) == 0)
			return &fields->at[i - 1];
	return NULL;
}

const char *
fields_value(const struct fields *fields, const char *name)
{
	const struct field *field = fields_find(fields, name);

	return field != NULL ? field->value : NULL;
}

bool
field_is_truthy(const struct field *field)
{
	char first = field->value[strspn(field->value, "-0.")];

	if (field->is_string)
		return field->value[0] != '\0';
	/*
	 * As in the gateway, a non-string is truthy only if it is true, or a number with a nonzero digit
	 * before any exponent.
	 */
	return first == 't' || (first >= '1' && first <= '9');
}

bool
fields_have(const struct fields *fields, const char *name)
{
	size_t len = strlen(name);

	for (size_t i = 0; i < fields->count; i++)
		if (strncmp(fields->at[i].name, name, len) == 0 &&
		    strchr("/", fields->at[i].name[len]) != NULL)
			return true;
	return false;
}

struct text
fields_replace(const struct fields *fields, const struct field *field, const char *value)
{
	const char *text = fields->text.data;
	bool json = fields->format == FORMAT_JSON;
	size_t before = field->name_start, after = field->end;
	char separator = json ? ',' : '&';

	if (value != NULL)
		return pool_splice(fields->text, field->start, field->end,
		                   text_of(json && field->is_string ? pool_printf("\"%s\"", value) : value));
	after += strspn(text + after, " \t\r\n");
	while (before > 0 && isspace((unsigned char)text[before - 1]))
		before--;
	if (text[after] == separator)
		after++;
	else if (before > 0 && text[before - 1] == separator)
		before--;
	return pool_splice(fields->text, before, after, text_of(""));
}

static bool
is_listed(const char *word, size_t len, const char *words)
{
	for (size_t listed; *words != '\0'; words += listed + (words[listed] == ' ')) {
		listed = strcspn(words, " ");
		if (listed == len && strncasecmp(word, words, len) == 0)
			return true;
	}
	return false;
}

bool
name_has_word(const char *name, const char *words)
{
	for (size_t len; *name != '\0'; name += len > 0 ? len : 1) {
		const unsigned char *at = (const unsigned char *)name;

		for (len = 0; isalpha(at[len]) && !(len > 0 && islower(at[len - 1]) && isupper(at[len]));)
			len++;
		if (len > 0 && is_listed(name, len, words))
			return true;
	}
	return false;
}

const char *
name_leaf(const char *name)
{
	const char *slash = strrchr(name, '/');

	return slash != NULL ? slash + 1 : name;
}
