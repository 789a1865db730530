/* Reads the status of a gRPC-Web or Connect call from its response's body. */
#include "rpc.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "../formats/gzip.h"
#include "../formats/json.h"
#include "../formats/percent.h"

#define COMPRESSED 0x01
#define END_MAX_BYTES 65536 /* of a compressed end frame, when unpacked */
#define OUTCOME_NAME "idempotency-outcome"

static const char *const names[] = {
	"ok",        "canceled",       "unknown",           "invalid_argument",   "deadline_exceeded",
	"not_found", "already_exists", "permission_denied", "resource_exhausted", "failed_precondition",
	"aborted",   "out_of_range",   "unimplemented",     "internal",           "unavailable",
	"data_loss", "unauthenticated"};

enum idem_rpc
idem_rpc_of_type(struct idem_bytes type)
{
	const char *codec;

	if (!idem_ascii_is(idem_bytes_take(&type, strlen("application/")), "application/"))
		return IDEM_RPC_NONE;
	codec = memchr(type.data, '+', type.len);
	if (codec != NULL)
		type.len = (size_t)(codec - (const char *)type.data);
	if (idem_ascii_is_type(type, "grpc"))
		return IDEM_RPC_GRPC;
	if (idem_ascii_is_type(type, "grpc-web"))
		return IDEM_RPC_WEB;
	if (idem_ascii_is_type(type, "grpc-web-text"))
		return IDEM_RPC_WEB_TEXT;
	return idem_ascii_is(type, "connect") ? IDEM_RPC_CONNECT_STREAM : IDEM_RPC_NONE;
}

unsigned
idem_rpc_status_of(enum idem_problem_code code)
{
	if (code == IDEM_PROBLEM_IN_PROGRESS || idem_problem_status(code) == 503)
		return 14; /* UNAVAILABLE, which retry policies repeat */
	if (code == IDEM_PROBLEM_OUTCOME_UNKNOWN || code == IDEM_PROBLEM_KEY_EXPIRED ||
	    code == IDEM_PROBLEM_CALLER_CHANGED)
		return 9; /* FAILED_PRECONDITION */
	if (code == IDEM_PROBLEM_RESPONSE_NOT_KEPT)
		return 6; /* ALREADY_EXISTS */
	if (code == IDEM_PROBLEM_SCOPE_MISSING || code == IDEM_PROBLEM_TOKEN_INVALID)
		return 16; /* UNAUTHENTICATED */
	return 3;          /* INVALID_ARGUMENT */
}

const char *
idem_rpc_status_name(unsigned status)
{
	return names[status];
}

/* phrase is in lower case.  grpc-message is percent-encoded, and some libraries encode its spaces too. */
static bool
starts_with_phrase(const char *text, const char *end, const char *phrase)
{
	for (; *phrase != '\0'; phrase++)
		if (text == end || idem_ascii_lower(idem_percent_next(&text, end, 0)) != *phrase)
			return false;
	return true;
}

/*
 * Tells whether the text of a RESOURCE_EXHAUSTED error suggests that the work may have run.  The phrases come
 * from gRPC's libraries for C, Go, Java, .NET, Node and Rust, and from Connect's.  An oversized request also
 * matches, because its error has the same phrases as that of an oversized reply.  The word "received" does
 * not distinguish them, because a proxy receives replies too.
 */
static bool
may_follow_work(struct idem_bytes text)
{
	static const char *const phrases[] = {"larger than",       "too large",         "maximum size",
	                                      "message size",      "metadata size",     "decompressing",
	                                      "maxbytes",          "more than 4gb",     "bandwidth exhausted",
	                                      "enhance your calm", "enhance_your_calm", "rst_stream",
	                                      "too many pings"};
	const char *data = text.data;

	for (size_t at = 0; at < text.len; at++)
		for (size_t i = 0; i < sizeof phrases / sizeof phrases[0]; i++)
			if (starts_with_phrase(data + at, data + text.len, phrases[i]))
				return true;
	return false;
}

void
idem_rpc_note_text(struct idem_bytes text, struct idem_evidence *evidence)
{
	if (evidence->grpc_status == 8 && may_follow_work(text))
		idem_rpc_note_message(evidence);
}

/*
 * Decodes in place.  Padding may also occur in the middle, wherever the server flushed its output.  Returns
 * the new length, or 0 if the text is not base64.
 */
static size_t
decode_base64(char *text, size_t len)
{
	size_t decoded = 0;

	for (size_t i = 0; i < len; i += 4) {
		unsigned char bytes[3];
		size_t count;

		if (len - i < 4 || EVP_DecodeBlock(bytes, (unsigned char *)text + i, 4) != 3)
			return 0;
		count = 3U - (text[i + 2] == '=') - (text[i + 3] == '=');
		memcpy(text + decoded, bytes, count);
		decoded += count;
	}
	return decoded;
}

/* Returns the first frame that has the flag, if it is also the body's last frame.  Otherwise returns NULL. */
static char *
find_end(char *frame, size_t left, unsigned flag)
{
	while (left >= IDEM_RPC_FRAME_HEAD) {
		const unsigned char *p = (unsigned char *)frame;
		size_t len = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];

		left -= IDEM_RPC_FRAME_HEAD;
		if ((p[0] & flag) != 0 || len > left)
			return len == left ? frame : NULL;
		frame += IDEM_RPC_FRAME_HEAD + len;
		left -= len;
	}
	return NULL;
}

static void
note_trailers(const char *line, struct idem_evidence *evidence)
{
	struct idem_bytes message = {0};

	for (; *line != '\0'; line += strspn(line, "\r\n")) {
		struct idem_bytes name = {line, strcspn(line, ":\r\n")};
		const char *text = line + name.len + strspn(line + name.len, ": \t");
		struct idem_bytes value = {text, strcspn(text, " \t\r\n")};

		if (idem_ascii_is(name, OUTCOME_NAME)) {
			evidence->said = idem_judgement_join(evidence->said, idem_judgement_parse(value));
		} else if (idem_ascii_is(name, "grpc-status")) {
			evidence->grpc =
				value.len > 0 && value.len < 10 && strspn(text, "0123456789") == value.len;
			evidence->grpc_status = (unsigned)strtoul(text, NULL, 10);
		} else if (idem_ascii_is(name, "grpc-message")) {
			message = (struct idem_bytes){text, strcspn(text, "\r\n")};
		}
		line += strcspn(line, "\r\n");
	}
	idem_rpc_note_text(message, evidence);
}

/*
 * Finds a member by name and type.  Ignores letter case, because the names in Connect's "metadata" are header
 * names.  "object" may be NULL.
 */
static struct idem_json_value *
member(const struct idem_json *json, struct idem_json_value *object, const char *name,
       enum idem_json_type type)
{
	if (object == NULL || object->type != IDEM_JSON_OBJECT)
		return NULL;
	for (struct idem_json_value *p = object + 1; p < idem_json_after(object); p = idem_json_after(p + 1))
		if (idem_ascii_is(idem_json_text(json, p), name) && p[1].type == type)
			return p + 1;
	return NULL;
}

/* object may be NULL. */
static struct idem_bytes
text_of(const struct idem_json *json, struct idem_json_value *object, const char *name)
{
	const struct idem_json_value *value = member(json, object, name, IDEM_JSON_STRING);

	return value != NULL ? idem_json_text(json, value) : (struct idem_bytes){0};
}

void
idem_rpc_note_unary_error(const struct idem_json *error, struct idem_evidence *evidence)
{
	if (idem_ascii_is(text_of(error, error->values, "code"), names[8]) &&
	    may_follow_work(text_of(error, error->values, "message"))) {
		evidence->grpc = true;
		evidence->grpc_status = 2; /* gRPC's UNKNOWN, which is judged like any server error */
	}
}

static int
note_connect_end(char *text, size_t len, struct idem_evidence *evidence)
{
	struct idem_json json;
	struct idem_json_value *error, *code, *words;
	int rc = idem_json_read(text, len, &json);

	if (rc != IDEM_OK)
		return rc == IDEM_E_NOMEM ? rc : IDEM_OK;
	error = member(&json, json.values, "error", IDEM_JSON_OBJECT);
	code = member(&json, error, "code", IDEM_JSON_STRING);
	evidence->grpc = true;
	evidence->grpc_status = error != NULL ? 2 : 0; /* UNKNOWN or OK */
	for (unsigned i = 1; code != NULL && i < sizeof names / sizeof names[0]; i++)
		if (idem_ascii_is(idem_json_text(&json, code), names[i]))
			evidence->grpc_status = i;
	idem_rpc_note_text(text_of(&json, error, "message"), evidence);
	words = member(&json, member(&json, json.values, "metadata", IDEM_JSON_OBJECT), OUTCOME_NAME,
	               IDEM_JSON_ARRAY);
	for (size_t i = 1; words != NULL && i <= words->len && words[i].type == IDEM_JSON_STRING; i++)
		evidence->said = idem_judgement_join(evidence->said,
		                                     idem_judgement_parse(idem_json_text(&json, &words[i])));
	free(json.values);
	return IDEM_OK;
}

int
idem_rpc_note_end(enum idem_rpc rpc, char *body, size_t len, struct idem_evidence *evidence)
{
	char *frame, *text, *unpacked = NULL;
	int rc = IDEM_OK;

	if (rpc == IDEM_RPC_WEB_TEXT)
		len = decode_base64(body, len);
	frame = find_end(body, len, rpc == IDEM_RPC_CONNECT_STREAM ? IDEM_RPC_CONNECT_END : IDEM_RPC_WEB_END);
	if (frame == NULL)
		return IDEM_OK;
	body[len] = '\0';
	text = frame + IDEM_RPC_FRAME_HEAD;
	len -= (size_t)(text - body);
	if ((*frame & COMPRESSED) != 0) {
		rc = idem_gunzip((struct idem_bytes){text, len}, END_MAX_BYTES, &unpacked, &len);
		if (rc != IDEM_OK)
			return rc;
		text = unpacked;
	}
	if (rpc == IDEM_RPC_CONNECT_STREAM)
		rc = note_connect_end(text, len, evidence);
	else
		note_trailers(text, evidence);
	if (frame != body)
		idem_rpc_note_message(evidence);
	free(unpacked);
	return rc;
}
