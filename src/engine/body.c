/* The body of a request: hashed as it arrives, and kept only if it must be read as JSON or as a form. */
#include <stdlib.h>
#include <string.h>

#include "../base/grow.h"
#include "../base/sha256.h"
#include "../formats/canonical.h"
#include "../formats/multipart.h"
#include "../formats/pointer.h"
#include "body.h"

struct idem_body {
	const struct idem_body_rules *rules;
	struct idem_sha256 sha;
	uint8_t raw[IDEM_SHA256_LEN];
	uint8_t canonical[IDEM_SHA256_LEN];
	enum idem_body_form form;

	/* The bytes, while they may still be JSON. */
	char *text;
	size_t len, cap;
	bool too_long;
	struct idem_json json; /* without values if they are not */
	bool selects_nothing;

	struct idem_multipart *multipart; /* NULL: it has another type */

	char *form_type; /* NULL: it is no form whose fields are read */
	size_t form_type_len;
	bool has_fields;
	uint8_t fields[IDEM_SHA256_LEN];
};

static bool
wants_text(const struct idem_body_rules *rules)
{
	return rules->mode == IDEM_BODY_JSON || rules->keep_json;
}

int
idem_body_new(const struct idem_body_rules *rules, struct idem_body **ret_body)
{
	struct idem_body *body;
	int rc;

	if (rules->ignore_count > 0 && rules->only_count > 0)
		return IDEM_E_INVALID;
	/* Not calloc(), which in glibc passes by what the thread has just freed. */
	body = malloc(sizeof *body);
	if (body == NULL)
		return IDEM_E_NOMEM;
	*body = (struct idem_body){.rules = rules};
	rc = idem_sha256_init(&body->sha);
	if (rc != IDEM_OK) {
		idem_body_free(body);
		return rc;
	}
	*ret_body = body;
	return IDEM_OK;
}

void
idem_body_free(struct idem_body *body)
{
	if (body == NULL)
		return;
	free(body->multipart);
	free(body->form_type);
	free(body->json.values);
	free(body->text);
	free(body);
}

static void
drop_text(struct idem_body *body)
{
	free(body->text);
	free(body->json.values);
	body->text = NULL;
	body->json.values = NULL;
	body->len = 0;
	body->cap = 0;
}

static int
keep_text(struct idem_body *body, const void *data, size_t len)
{
	char *text;

	if (body->too_long)
		return IDEM_OK;
	if (len > body->rules->json_max - body->len) {
		body->too_long = true;
		drop_text(body);
		return IDEM_OK;
	}
	text = idem_grow(body->text, &body->cap, body->len + len + 1, 1);
	if (text == NULL)
		return IDEM_E_NOMEM;
	body->text = text;
	memcpy(body->text + body->len, data, len);
	body->len += len;
	body->text[body->len] = '\0';
	return IDEM_OK;
}

int
idem_body_set_type(struct idem_body *body, struct idem_bytes content_type)
{
	if (body->rules->mode == IDEM_BODY_OFF || body->multipart != NULL)
		return IDEM_OK;
	return idem_multipart_new(content_type, &body->multipart);
}

int
idem_body_set_type_with_fields(struct idem_body *body, struct idem_bytes content_type)
{
	const struct idem_body_rules *rules = body->rules;

	if (rules->mode == IDEM_BODY_JSON && rules->ignore_count + rules->only_count > 0 &&
	    idem_is_form(content_type)) {
		body->form_type = malloc(content_type.len);
		if (body->form_type == NULL)
			return IDEM_E_NOMEM;
		memcpy(body->form_type, content_type.data, content_type.len);
		body->form_type_len = content_type.len;
	}
	return idem_body_set_type(body, content_type);
}

int
idem_body_add(struct idem_body *body, const void *data, size_t len)
{
	int rc;

	if (len == 0)
		return IDEM_OK;
	if (body->multipart != NULL)
		idem_multipart_add(body->multipart, data, len);
	rc = idem_sha256_add(&body->sha, data, len);
	if (rc == IDEM_OK && wants_text(body->rules))
		rc = keep_text(body, data, len);
	return rc;
}

enum idem_body_form
idem_body_plain_form(const struct idem_body *body)
{
	if (body->rules->mode == IDEM_BODY_JSON)
		return IDEM_BODY_FORM_NOT_JSON;
	return body->rules->mode == IDEM_BODY_OFF ? IDEM_BODY_FORM_OFF : IDEM_BODY_FORM_RAW;
}

/* It comes first, because reading JSON changes the text. */
static int
hash_fields(struct idem_body *body)
{
	const struct idem_form form = {.type = {body->form_type, body->form_type_len},
	                               .body = {body->text, body->len}};
	int rc = idem_form_hash(&form, body->rules, body->fields);

	body->has_fields = rc == IDEM_OK;
	return rc == IDEM_E_INVALID ? IDEM_OK : rc;
}

/* IDEM_E_INVALID: it has no canonical form. */
static int
canonicalize(struct idem_body *body)
{
	int rc = body->len > 0 ? idem_json_read(body->text, body->len, &body->json) : IDEM_E_INVALID;

	if (rc == IDEM_E_NOMEM)
		return rc;
	if (rc == IDEM_OK && body->rules->mode == IDEM_BODY_JSON) {
		body->form = IDEM_BODY_FORM_JSON;
		body->has_fields = false; /* curl -d calls JSON a form */
		body->selects_nothing = idem_canonical_selects_nothing(&body->json, body->rules);
		return idem_canonical_hash(&body->json, body->rules, body->canonical);
	}
	body->form = IDEM_BODY_FORM_MULTIPART;
	return body->multipart != NULL ? idem_multipart_end(body->multipart, body->canonical)
	                               : IDEM_E_INVALID;
}

int
idem_body_finish(struct idem_body *body)
{
	int rc = idem_sha256_end(&body->sha, body->raw);

	if (rc == IDEM_OK && body->form_type != NULL && body->len > 0)
		rc = hash_fields(body);
	if (rc == IDEM_OK)
		rc = canonicalize(body);
	if (!body->rules->keep_json)
		drop_text(body);
	if (rc != IDEM_E_INVALID)
		return rc;
	body->form = idem_body_plain_form(body);
	return IDEM_OK;
}

int
idem_body_ignore_fields(struct idem_body *body, const struct idem_form *form,
                        struct idem_pointer *const *fields, size_t count)
{
	const struct idem_body_rules *given = body->rules;
	const size_t given_count = body->form_type != nullptr ? given->ignore_count : 0;
	struct idem_body_rules rules = {.ignore_count = given_count + count};
	struct idem_pointer **all;
	int rc;

	if (given->mode == IDEM_BODY_OFF || body->form == IDEM_BODY_FORM_JSON ||
	    (body->has_fields && given->only_count > 0))
		return IDEM_OK;
	rules.ignore = all = calloc(rules.ignore_count, sizeof *all);
	if (all == nullptr)
		return IDEM_E_NOMEM;
	for (size_t i = 0; i < rules.ignore_count; i++)
		all[i] = i < count ? fields[i] : given->ignore[i - count];
	rc = idem_form_hash(form, &rules, body->fields);
	free(all);
	body->has_fields |= rc == IDEM_OK;
	return rc == IDEM_E_INVALID ? IDEM_OK : rc;
}

struct idem_body_summary
idem_body_summarize(const struct idem_body *body)
{
	struct idem_body_summary summary = {.is_multipart = body->form == IDEM_BODY_FORM_MULTIPART};

	memcpy(summary.raw, body->raw, sizeof summary.raw);
	memcpy(summary.canonical, body->canonical, sizeof summary.canonical);
	return summary;
}

void
idem_body_restore(struct idem_body *body, const struct idem_body_summary *summary)
{
	memcpy(body->raw, summary->raw, sizeof body->raw);
	memcpy(body->canonical, summary->canonical, sizeof body->canonical);
	body->form = summary->is_multipart && body->multipart != NULL ? IDEM_BODY_FORM_MULTIPART
	                                                              : idem_body_plain_form(body);
}

const uint8_t *
idem_body_sha256(const struct idem_body *body)
{
	return body->raw;
}

enum idem_body_form
idem_body_form(const struct idem_body *body)
{
	return body->form;
}

const uint8_t *
idem_body_digest(const struct idem_body *body)
{
	return body->form != idem_body_plain_form(body) ? body->canonical : body->raw;
}

const uint8_t *
idem_body_fields_digest(const struct idem_body *body)
{
	return body->has_fields ? body->fields : NULL;
}

size_t
idem_body_absent_members(const struct idem_body *body)
{
	return body->selects_nothing ? body->rules->only_count : 0;
}

enum idem_member
idem_body_member(struct idem_body *body, const struct idem_pointer *pointer, struct idem_bytes *ret_text)
{
	const struct idem_json_value *value;

	if (body->json.values == NULL)
		return IDEM_MEMBER_NOT_JSON;
	value = idem_pointer_get(pointer, &body->json);
	if (value == NULL || value->type == IDEM_JSON_NULL)
		return IDEM_MEMBER_ABSENT;
	if (value->type != IDEM_JSON_STRING && value->type != IDEM_JSON_INTEGER)
		return IDEM_MEMBER_NOT_TEXT;
	*ret_text = idem_json_text(&body->json, value);
	return IDEM_MEMBER_FOUND;
}
