/* Reads the fields of a form. */
#include "form.h"

#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../base/grow.h"
#include "../base/sha256.h"
#include "multipart.h"
#include "percent.h"
#include "pointer.h"

/* A form field.  The bytes that it points to are valid only during the visitor's call. */
struct field {
	struct idem_bytes name; /* name.data is NULL for a file */
	struct idem_bytes value;
	struct idem_bytes whole; /* the value, or in a multipart form the whole part with its header */
};

typedef void (*visitor)(const struct field *field, void *data);

static struct idem_bytes
decode(struct idem_bytes text, char *out)
{
	return (struct idem_bytes){out,
	                           idem_percent_copy(text.data, text.len, IDEM_PERCENT_PLUS_IS_SPACE, out)};
}

/* IDEM_OK, IDEM_E_INVALID if not all of the form was read, or IDEM_E_NOMEM. */
static int
visit_urlencoded(const struct idem_form *form, visitor visit, void *data)
{
	char *decoded = malloc(form->body.len + 1);

	if (decoded == NULL)
		return IDEM_E_NOMEM;
	for (struct idem_bytes rest = form->body; rest.len > 0;) {
		size_t left = rest.len;
		struct idem_bytes pair = idem_bytes_split(&rest, '&');
		struct field field;

		if (pair.len == 0 || (pair.len == left && form->cut))
			continue;
		field.name = decode(idem_bytes_split(&pair, '='), decoded);
		field.value = field.whole = decode(pair, decoded + field.name.len);
		visit(&field, data);
	}
	free(decoded);
	return form->cut ? IDEM_E_INVALID : IDEM_OK;
}

/* Has the same return values as visit_urlencoded(). */
static int
visit_multipart(const struct idem_form *form, visitor visit, void *data)
{
	struct idem_multipart *multipart = NULL;
	struct idem_bytes rest = form->body;
	uint8_t digest[IDEM_SHA256_LEN];
	struct idem_part part;
	int rc = idem_multipart_new(form->type, &multipart);

	if (multipart == NULL)
		return rc == IDEM_OK ? IDEM_E_INVALID : rc;
	while (idem_multipart_next_part(multipart, &rest, &part))
		visit(&(struct field){idem_bytes_of(part.name), part.value, part.whole}, data);
	rc = idem_multipart_end(multipart, digest);
	free(multipart);
	return rc;
}

static bool
is_urlencoded(struct idem_bytes type)
{
	return idem_ascii_is_type(type, "application/x-www-form-urlencoded");
}

bool
idem_is_form(struct idem_bytes type)
{
	return is_urlencoded(type) || idem_ascii_is_type(type, "multipart/form-data");
}

static int
visit_fields(const struct idem_form *form, visitor visit, void *data)
{
	return is_urlencoded(form->type) ? visit_urlencoded(form, visit, data)
	                                 : visit_multipart(form, visit, data);
}

/* ---- one field ---- */

struct search {
	struct idem_bytes name;
	enum idem_form_result result;
	char *value;
	size_t len;
};

static void
consider(const struct field *field, void *data)
{
	struct search *search = data;

	if (field->name.data == NULL || !idem_bytes_equal(field->name, search->name))
		return;
	if (search->result == IDEM_FORM_FOUND &&
	    !idem_bytes_equal(field->value, (struct idem_bytes){search->value, search->len}))
		search->result = IDEM_FORM_AMBIGUOUS;
	if (search->result != IDEM_FORM_ABSENT)
		return;
	search->value = malloc(field->value.len + 1);
	search->len = field->value.len;
	search->result = search->value != NULL ? IDEM_FORM_FOUND : IDEM_FORM_NOMEM;
	if (search->value != NULL)
		memcpy(search->value, field->value.data, field->value.len);
}

enum idem_form_result
idem_form_field(const struct idem_form *form, struct idem_bytes name, char **ret_value, size_t *ret_len)
{
	struct search search = {.name = name, .result = IDEM_FORM_ABSENT};
	int rc;

	if (!idem_is_form(form->type))
		return IDEM_FORM_OTHER_TYPE;
	rc = visit_fields(form, consider, &search);
	if (rc == IDEM_E_NOMEM)
		search.result = IDEM_FORM_NOMEM;
	if (search.result != IDEM_FORM_FOUND) {
		free(search.value);
		return search.result == IDEM_FORM_ABSENT && rc != IDEM_OK ? IDEM_FORM_UNREAD : search.result;
	}
	*ret_value = search.value;
	*ret_len = search.len;
	return IDEM_FORM_FOUND;
}

/* ---- the fields that count: stored ids depend on their digest ---- */

/*
 * text holds the field's name, followed by field.whole.  The first member_len bytes of the name are the
 * top-level member, such as "a" in "a[b]".
 */
struct entry {
	const char *text;
	uint32_t member_len, name_len, whole_len;
};

struct selection {
	const struct idem_body_rules *rules;
	char *end; /* the next free byte in the buffer for the entries' texts */
	struct entry *entries;
	size_t count, capacity;
	bool has_named, is_no_form, lacks_memory;
};

/* The characters that begin a nested name: "a[b]" in Rails and PHP, and "a.b" in Spring and ASP.NET. */
#define NESTING "[."

/* These characters in a field's name show that the body is really XML or JSON, labelled as a form. */
#define NOT_IN_NAMES "<{\"\n"

/* Returns the length of the text before the first of the characters. */
static size_t
measure_until(struct idem_bytes text, const char *characters)
{
	const char *at = text.data;
	size_t len = 0;

	while (len < text.len && (at[len] == '\0' || strchr(characters, at[len]) == NULL))
		len++;
	return len;
}

static bool
is_named(struct idem_bytes name, struct idem_pointer *const *pointers, size_t count, const char *nesting)
{
	for (size_t i = 0; i < count && name.data != NULL; i++) {
		struct idem_bytes rest = name, token = pointers[i]->tokens[0];

		if (pointers[i]->count == 1 && idem_bytes_equal(idem_bytes_take(&rest, token.len), token) &&
		    measure_until(rest, nesting) == 0)
			return true;
	}
	return false;
}

static void
keep(struct selection *selection, struct idem_bytes text)
{
	if (text.len > 0)
		memcpy(selection->end, text.data, text.len);
	selection->end += text.len;
}

static void
select_field(const struct field *field, void *data)
{
	struct selection *selection = data;
	const struct idem_body_rules *rules = selection->rules;
	/* A rule that ignores "a" does not cover "a.b", which may be a separate field. */
	bool is_ignored = is_named(field->name, rules->ignore, rules->ignore_count, "[");
	bool is_chosen = is_named(field->name, rules->only, rules->only_count, NESTING);
	struct entry *entries;

	selection->is_no_form |= measure_until(field->name, NOT_IN_NAMES) < field->name.len;
	selection->has_named |= is_ignored || is_chosen;
	if (is_ignored || (rules->only_count > 0 && !is_chosen && field->name.data != NULL))
		return;
	entries = idem_grow(selection->entries, &selection->capacity, selection->count + 1, sizeof *entries);
	if (entries == NULL) {
		selection->lacks_memory = true;
		return;
	}
	selection->entries = entries;
	entries[selection->count++] =
		(struct entry){selection->end, (uint32_t)measure_until(field->name, NESTING),
	                       (uint32_t)field->name.len, (uint32_t)field->whole.len};
	keep(selection, field->name);
	keep(selection, field->whole);
	/*
	 * Skip a byte, so that even an empty field has its own address.  compare_entries() uses the addresses
	 * to keep the fields' order.
	 */
	selection->end++;
}

/*
 * Sorts by top-level member.  The fields of one member keep their order, because frameworks build arrays in
 * that order.
 */
static int
compare_entries(const void *left, const void *right)
{
	const struct entry *a = left, *b = right;
	int order = memcmp(a->text, b->text, a->member_len < b->member_len ? a->member_len : b->member_len);

	if (order != 0)
		return order;
	if (a->member_len != b->member_len)
		return a->member_len < b->member_len ? -1 : 1;
	return (a->text > b->text) - (a->text < b->text);
}

static int
hash_entries(struct entry *entries, size_t count, char kind, uint8_t digest[IDEM_SHA256_LEN])
{
	struct idem_sha256 sha;
	int rc = idem_sha256_init(&sha);

	if (count > 1)
		qsort(entries, count, sizeof *entries, compare_entries);
	for (size_t i = 0; i < count && rc == IDEM_OK; i++) {
		uint8_t head[9] = {(uint8_t)kind};

		for (size_t j = 0; j < 4; j++) {
			head[1 + j] = (uint8_t)(entries[i].name_len >> 8 * j);
			head[5 + j] = (uint8_t)(entries[i].whole_len >> 8 * j);
		}
		rc = idem_sha256_add(&sha, head, sizeof head);
		if (rc == IDEM_OK)
			rc = idem_sha256_add(&sha, entries[i].text,
			                     entries[i].name_len + entries[i].whole_len);
	}
	return rc == IDEM_OK ? idem_sha256_end(&sha, digest) : rc;
}

int
idem_form_hash(const struct idem_form *form, const struct idem_body_rules *rules,
               uint8_t digest[IDEM_SHA256_LEN])
{
	struct selection selection = {.rules = rules};
	char *texts;
	int rc;

	for (size_t i = 0; i < rules->only_count; i++)
		if (rules->only[i]->count != 1)
			return IDEM_E_INVALID;
	if (form->body.len > INT32_MAX)
		return IDEM_E_INVALID;
	/*
	 * Twice the body's size is enough for the texts, because only a multipart field's name is copied
	 * twice.  Each entry takes one extra byte, but its separator is not copied.  The + 1 is for the last
	 * entry, which may have no separator.
	 */
	texts = selection.end = malloc(2 * form->body.len + 1);
	if (texts == NULL)
		return IDEM_E_NOMEM;
	rc = visit_fields(form, select_field, &selection);
	if (rc == IDEM_OK && selection.lacks_memory)
		rc = IDEM_E_NOMEM;
	if (rc == IDEM_OK && (!selection.has_named || selection.is_no_form))
		rc = IDEM_E_INVALID;
	if (rc == IDEM_OK)
		rc = hash_entries(selection.entries, selection.count, is_urlencoded(form->type) ? 'u' : 'm',
		                  digest);
	free(selection.entries);
	free(texts);
	return rc;
}
