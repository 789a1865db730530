/* Checks a response that an operator gives, and makes its record. */
#include "draft.h"

#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/utf8.h"
#include "../engine/value.h"
#include "../http/fields.h"

static bool
is_token(const char *text, size_t len)
{
	static const char others[] = "!#$%&'*+-.^_`|~";

	for (size_t i = 0; i < len; i++) {
		char c = text[i];

		if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
		      (c != '\0' && strchr(others, c) != NULL)))
			return false;
	}
	return len > 0;
}

static struct idem_bytes
trimmed(const char *text, size_t len)
{
	while (len > 0 && (*text == ' ' || *text == '\t')) {
		text++;
		len--;
	}
	while (len > 0 && (text[len - 1] == ' ' || text[len - 1] == '\t'))
		len--;
	return (struct idem_bytes){text, len};
}

static uint64_t
read_length(struct idem_bytes value)
{
	const char *digits = value.data;
	uint64_t length = 0;

	for (size_t i = 0; i < value.len && digits[i] >= '0' && digits[i] <= '9'; i++)
		if (length < UINT64_MAX / 16) /* avoid an overflow; no real body is this long */
			length = 10 * length + (uint64_t)(digits[i] - '0');
	return length;
}

const char *
idem_draft_add(struct idem_draft *draft, struct idem_field field)
{
	if (!is_token(field.name.data, field.name.len))
		return "invalid header; its name must be a word such as \"Content-Type\"";
	field.value = trimmed(field.value.data, field.value.len);
	if (memchr(field.value.data, '\0', field.value.len) != NULL ||
	    memchr(field.value.data, '\r', field.value.len) != NULL)
		return "a header contains a NUL or a CR";
	if (memchr(field.value.data, '\n', field.value.len) != NULL)
		return "a header contains a line feed";
	if (idem_ascii_is(field.name, "content-length")) {
		draft->has_length = true;
		draft->length = read_length(field.value);
	}
	if (idem_ascii_is(field.name, "idempotency-outcome")) {
		draft->evidence.said =
			idem_judgement_join(draft->evidence.said, idem_judgement_parse(field.value));
		return NULL;
	}
	if (idem_response_field_left_out(field.name))
		return NULL;
	if (draft->response.field_count == IDEM_DRAFT_FIELDS_MAX)
		return "too many headers";
	draft->fields[draft->response.field_count++] = field;
	return NULL;
}

bool
idem_draft_is_truncated(const struct idem_draft *draft)
{
	return draft->response.body.len < draft->length;
}

static bool
is_plain_text(struct idem_bytes body)
{
	const uint8_t *bytes = body.data;

	for (size_t i = 0; i < body.len; i++)
		if (bytes[i] < '\t' || (bytes[i] > '\r' && bytes[i] < ' '))
			return false;
	return idem_is_utf8(body);
}

/*
 * Only gzip is recognized by its first bytes.  A body of one byte passes, because Brotli can write an empty
 * body as a printable character.
 */
static bool
lacks_coding(struct idem_bytes body, struct idem_bytes coding)
{
	if (idem_ascii_is(coding, "gzip") || idem_ascii_is(coding, "x-gzip"))
		return body.len > 0 && (body.len < 2 || memcmp(body.data, "\x1f\x8b", 2) != 0);
	return (idem_ascii_is(coding, "br") || idem_ascii_is(coding, "deflate") ||
	        idem_ascii_is(coding, "zstd")) &&
	       body.len > 1 && is_plain_text(body);
}

const char *
idem_draft_check_body(const struct idem_draft *draft)
{
	const struct idem_fields fields = {draft->fields, draft->response.field_count};
	struct idem_bytes coding = find_field(fields, "Content-Encoding"),
			  type = find_field(fields, "Content-Type");
	bool has_other_charset = idem_ascii_contains(type, "charset") && !idem_ascii_contains(type, "utf-8");

	if (lacks_coding(draft->response.body, coding))
		return "the body is not compressed as Content-Encoding says: remove that header, and any "
		       "Content-Length";
	if ((coding.len == 0 || idem_ascii_is(coding, "identity")) && idem_is_json_type(type) &&
	    !has_other_charset && !idem_is_utf8(draft->response.body))
		return "the JSON body is not valid UTF-8: save it as UTF-8";
	return nullptr;
}

bool
idem_draft_is_final(const struct idem_draft *draft)
{
	struct idem_evidence evidence = draft->evidence;
	enum idem_judgement judgement;

	evidence.sent = evidence.answered = evidence.whole = true;
	evidence.status = draft->response.status;
	judgement = idem_judge(&idem_judge_rules_default, &evidence);
	return judgement == IDEM_JUDGED_EXECUTED || judgement == IDEM_JUDGED_REFUSED;
}

int
idem_draft_encode(const struct idem_draft *draft, struct idem_bytes label, void **ret_record, size_t *ret_len)
{
	struct idem_response response = draft->response;
	size_t head_len;
	char *record;

	response.fields = draft->fields;
	response.label = label;
	response.body_kept = true;
	head_len = idem_response_head_len(&response);
	if (head_len == 0)
		return IDEM_E_INVALID;
	record = malloc(head_len + response.body.len);
	if (record == NULL)
		return IDEM_E_NOMEM;
	idem_response_encode_head(&response, record);
	if (response.body.len > 0)
		memcpy(record + head_len, response.body.data, response.body.len);
	*ret_record = record;
	*ret_len = head_len + response.body.len;
	return IDEM_OK;
}
