/* Judges a response by its body, which it unpacks for content_plain.c while it arrives. */
#include "content.h"

#include <stdlib.h>

#include "../formats/gzip.h"
#include "content_plain.h"
#include "rpc.h"

struct idem_content {
	struct idem_plain_content body;
	size_t received;
	enum idem_rpc rpc;
	struct idem_unpacker *unpacker; /* or NULL */
};

int
idem_content_new(struct idem_bytes type, struct idem_bytes coding, size_t max,
                 struct idem_content **ret_content)
{
	enum idem_coding kind = idem_content_coding(coding);
	struct idem_content *content;

	if (kind == IDEM_CODING_OTHER)
		return IDEM_E_INVALID;
	content = calloc(1, sizeof *content);
	if (content == NULL || (kind == IDEM_CODING_PACKED &&
	                        idem_unpacker_new((struct idem_bytes){0}, &content->unpacker) != IDEM_OK)) {
		free(content);
		return IDEM_E_NOMEM;
	}
	content->body = idem_plain_content_begin(type, max);
	content->rpc = idem_rpc_of_type(type);
	*ret_content = content;
	return IDEM_OK;
}

void
idem_content_free(struct idem_content *content)
{
	if (content == NULL)
		return;
	idem_unpacker_free(content->unpacker);
	idem_plain_content_clear(&content->body);
	free(content);
}

static int
add_unpacked(void *data, struct idem_bytes piece)
{
	struct idem_plain_content *body = data;

	idem_plain_content_add(body, piece);
	return body->status;
}

void
idem_content_add(struct idem_content *content, struct idem_bytes piece)
{
	struct idem_plain_content *body = &content->body;

	if (piece.len > body->max - content->received)
		body->status = IDEM_E_FULL;
	if (body->status != IDEM_OK || piece.len == 0)
		return;
	content->received += piece.len;
	if (content->unpacker != NULL)
		body->status = idem_unpacker_add(content->unpacker, piece, add_unpacked, body);
	else
		idem_plain_content_add(body, piece);
}

int
idem_content_end(struct idem_content *content, bool is_proven, struct idem_evidence *evidence)
{
	struct idem_plain_content *body = &content->body;

	if (body->status == IDEM_OK && content->unpacker != NULL && content->received > 0 &&
	    !idem_unpacker_has_ended(content->unpacker))
		body->status = IDEM_E_INVALID;
	if (body->status == IDEM_OK && idem_rpc_has_end_frame(content->rpc))
		return idem_rpc_note_end(content->rpc, body->text, body->len, evidence);
	idem_plain_content_end(body, is_proven);
	return body->status;
}

const struct idem_json *
idem_content_last(const struct idem_content *content)
{
	return idem_plain_content_last(&content->body);
}

enum idem_judgement
idem_content_judge(const struct idem_content *content, unsigned status, const struct idem_content_rule *rules,
                   size_t count)
{
	return idem_plain_content_judge(&content->body, status, rules, count);
}
