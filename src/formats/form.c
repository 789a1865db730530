/* Reads the fields of a form. */
#include "form.h"

#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "multipart.h"
#include "percent.h"

/* Its texts last only while it is visited. */
struct field {
	struct idem_bytes name; /* a file has no data here */
	struct idem_bytes value;
	struct idem_bytes whole; /* the value, or all of a part */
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

/* Returns the same. */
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
