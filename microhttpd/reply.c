/* Collects the answer of a handler, which is held until the store has acknowledged it. */
#include "adapter.h"

#include <stdlib.h>
#include <string.h>

#include "../src/base/grow.h"

bool
idem_mhd_field_can_be_sent(struct idem_field field)
{
	return field.value.len > 0 && idem_http_is_valid_field(field) &&
	       memchr(field.value.data, '\t', field.value.len) == NULL &&
	       !IS_NAMED(field.name, "Content-Length") && !IS_NAMED(field.name, "Transfer-Encoding") &&
	       !IS_NAMED(field.name, "Trailer");
}

enum MHD_Result
idem_mhd_header(struct idem_mhd_reply *reply, const char *name, const char *value)
{
	struct idem_field field = {{name, strlen(name)}, {value, strlen(value)}}, *fields;
	char *copy;

	if (reply->status != 0 || !idem_mhd_field_can_be_sent(field))
		return MHD_NO;
	if (IS_NAMED(field.name, "Idempotent-Replayed"))
		return MHD_YES; /* only a replay says that it is one */
	fields = idem_grow(reply->fields, &reply->capacity, reply->count + 1, sizeof *fields);
	if (fields == NULL)
		return MHD_NO;
	reply->fields = fields;
	copy = malloc(field.name.len + field.value.len + 2);
	if (copy == NULL)
		return MHD_NO;
	field.name.data = memcpy(copy, name, field.name.len + 1);
	field.value.data = memcpy(copy + field.name.len + 1, value, field.value.len + 1);
	fields[reply->count++] = field;
	return MHD_YES;
}

enum MHD_Result
idem_mhd_queue(struct idem_mhd_reply *reply, unsigned status, const void *body, size_t len)
{
	char *copy = NULL;

	if (!reply->may_queue || reply->status != 0 || status < 200 || status > 999 ||
	    (len > 0 && (status == 204 || status == 304)))
		return MHD_NO;
	if (len > 0) {
		copy = malloc(len);
		if (copy == NULL)
			return MHD_NO;
		memcpy(copy, body, len);
	}
	reply->body = copy;
	reply->len = len;
	reply->status = status;
	return MHD_YES;
}

uint32_t
idem_mhd_attempt(const struct idem_mhd_reply *reply)
{
	return reply->attempt;
}

const char *
idem_mhd_id(const struct idem_mhd_reply *reply)
{
	return reply->id;
}

int
idem_mhd_claimed(const struct idem_mhd_reply *reply, struct idem_claim *ret_claim)
{
	if (reply->attempt == 0)
		return IDEM_E_INVALID;
	if (reply->claim_status == IDEM_OK) {
		*ret_claim = reply->claim;
		*reply->took_claim = true;
	}
	return reply->claim_status;
}

void
idem_mhd_reply_reset(struct idem_mhd_reply *reply)
{
	for (size_t i = 0; i < reply->count; i++)
		/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		free((void *)(uintptr_t)reply->fields[i].name.data);
	free(reply->fields);
	free(reply->body);
	reply->fields = NULL;
	reply->count = reply->capacity = 0;
	reply->body = NULL;
	reply->len = 0;
	reply->status = 0;
}
