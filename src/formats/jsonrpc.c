/*
 * Reads JSON-RPC messages, and adapts them for replays.  A copy of the text is parsed, and the offsets found
 * in it are used to extract or replace parts of the original.
 */
#include "jsonrpc.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "../base/grow.h"
#include "../base/sha256.h"
#include "events.h"
#include "gzip.h"
#include "json.h"

struct document {
	const char *original;
	struct idem_json json;
};

static bool
is_text(const struct document *document, const struct idem_json_value *value, struct idem_bytes text)
{
	return value != NULL && value->type == IDEM_JSON_STRING && value->len == text.len &&
	       memcmp(document->json.text + value->at, text.data, text.len) == 0;
}

static bool
is_string(const struct document *document, const struct idem_json_value *value, const char *text)
{
	return is_text(document, value, (struct idem_bytes){text, strlen(text)});
}

/*
 * Returns the value of the last member with that name.  Returns NULL if there is none, or if "object" is NULL
 * or not an object.
 */
static struct idem_json_value *
member(const struct document *document, struct idem_json_value *object, const char *name)
{
	struct idem_json_value *found = NULL;

	if (object == NULL || object->type != IDEM_JSON_OBJECT)
		return NULL;
	for (struct idem_json_value *p = object + 1; p < idem_json_after(object); p = idem_json_after(p + 1))
		if (is_string(document, p, name))
			found = p + 1;
	return found;
}

/*
 * Returns a string or number as the original text spells it, with any quotes.  Otherwise the result is empty.
 */
static struct idem_bytes
spelling(const struct document *document, const struct idem_json_value *value)
{
	const char *begin, *end;

	if (value == NULL || (value->type != IDEM_JSON_STRING && value->type != IDEM_JSON_INTEGER &&
	                      value->type != IDEM_JSON_REAL))
		return (struct idem_bytes){"", 0};
	begin = end = document->original + value->at;
	if (value->type == IDEM_JSON_STRING) {
		while (*end != '"')
			end += *end == '\\' ? 2 : 1;
		return (struct idem_bytes){begin - 1, (size_t)(end - begin) + 2};
	}
	end += value->len;
	begin -= begin[-1] == '-'; /* include the sign of -0, which the JSON parser skips */
	return (struct idem_bytes){begin, (size_t)(end - begin)};
}

/* An id may also be null, which JSON-RPC discourages. */
static struct idem_bytes
id_of(const struct document *document, struct idem_json_value *message)
{
	const struct idem_json_value *id = member(document, message, "id");

	if (id != NULL && id->type == IDEM_JSON_NULL)
		return (struct idem_bytes){document->original + id->at, id->len};
	return spelling(document, id);
}

/* A document is one message, or an array of them. */
static struct idem_json_value *
first_message(const struct document *document)
{
	return document->json.values + (document->json.values->type == IDEM_JSON_ARRAY);
}

static bool
is_message(const struct document *document, const struct idem_json_value *value)
{
	return value < document->json.values + document->json.count;
}

/* Returns a copy that ends in NUL, as idem_json_read() requires. */
static char *
copy_of(struct idem_bytes text)
{
	char *copy = malloc(text.len + 1);

	if (copy == NULL)
		return NULL;
	if (text.len > 0)
		memcpy(copy, text.data, text.len);
	copy[text.len] = '\0';
	return copy;
}

/* ---- MCP's rounds ---- */

/*
 * Reads "requestState" and "inputResponses" from "object", which is either a request's "params" or a
 * response's "result".  Returns IDEM_OK or IDEM_E_NOMEM.
 */
static int
read_round(const struct document *document, struct idem_json_value *object, struct idem_mcp_round *ret_round)
{
	const struct idem_json_value *state = member(document, object, "requestState");
	struct idem_sha256 sha;

	*ret_round = (struct idem_mcp_round){.is_later = member(document, object, "inputResponses") != NULL};
	if (state == NULL || state->type != IDEM_JSON_STRING)
		return IDEM_OK;
	ret_round->is_later = true;
	if (idem_sha256_init(&sha) != IDEM_OK ||
	    idem_sha256_add(&sha, document->json.text + state->at, state->len) != IDEM_OK)
		return IDEM_E_NOMEM;
	return idem_sha256_end(&sha, ret_round->state);
}

static bool
asks_for_round(const struct document *document, struct idem_json_value *result)
{
	return is_string(document, member(document, result, "resultType"), "input_required");
}

/* Treats an empty "inputRequests" as absent, as MCP's official client does. */
enum idem_mcp_answer
idem_jsonrpc_read_answer(const struct idem_json *response)
{
	struct document document = {.json = *response};
	struct idem_json_value *result = member(&document, response->values, "result");
	const struct idem_json_value *state = member(&document, result, "requestState");
	const struct idem_json_value *questions = member(&document, result, "inputRequests");

	if (!asks_for_round(&document, result))
		return IDEM_MCP_FINAL;
	if (questions != NULL && questions->type == IDEM_JSON_OBJECT && questions->len > 0)
		return IDEM_MCP_QUESTION;
	return state != NULL && state->type == IDEM_JSON_STRING ? IDEM_MCP_PAUSE : IDEM_MCP_QUESTION;
}

/* ---- requests ---- */

static bool
calls_any(const struct document *document, const struct idem_bytes *methods, size_t count)
{
	for (struct idem_json_value *p = first_message(document); is_message(document, p);
	     p = idem_json_after(p)) {
		const struct idem_json_value *method = member(document, p, "method");

		for (size_t i = 0; i < count; i++)
			if (is_text(document, method, methods[i]))
				return true;
	}
	return false;
}

int
idem_jsonrpc_read(struct idem_bytes body, const struct idem_bytes *methods, size_t method_count,
                  struct idem_jsonrpc_call *ret_call)
{
	struct document document = {.original = body.data};
	struct idem_json_value *top, *meta;
	char *copy = copy_of(body);
	int rc = copy != NULL ? idem_json_read(copy, body.len, &document.json) : IDEM_E_NOMEM;

	if (rc == IDEM_OK) {
		top = document.json.values;
		meta = member(&document, member(&document, top, "params"), "_meta");
		ret_call->kind = top->type == IDEM_JSON_ARRAY ? IDEM_JSONRPC_BATCH : IDEM_JSONRPC_CALL;
		if (!calls_any(&document, methods, method_count))
			ret_call->kind = IDEM_JSONRPC_OTHER;
		ret_call->revision = IDEM_MCP_UNSTATED;
		ret_call->id = id_of(&document, top);
		ret_call->progress_token = spelling(&document, member(&document, meta, "progressToken"));
		rc = read_round(&document, member(&document, top, "params"), &ret_call->round);
		free(document.json.values);
	}
	free(copy);
	return rc;
}

/* ---- responses ---- */

/* A replay's list of edits is limited to the size of the record's body, or to this size if that is larger. */
#define EDITS_ALLOWED_BYTES ((size_t)1024 * 1024)

enum insertion { INSERT_NOTHING, INSERT_ID, INSERT_TOKEN, INSERT_TYPE, INSERT_LONE_TYPE, INSERTIONS };

struct idem_jsonrpc_replay {
	struct idem_bytes insertions[INSERTIONS];
	enum idem_mcp_revision revision;
	struct idem_mcp_round round;
	bool answers, awaits_call;
	size_t left;

	/*
	 * Each edit is two numbers in LEB128.  The first is the number of bytes to copy.  The second is
	 * (bytes to skip) * INSERTIONS + (enum insertion).  In this encoding, an edit is shorter than the
	 * message that it changes.
	 */
	unsigned char *edits;
	size_t edits_len, edits_read;

	/* What remains of the current edit, in this order. */
	size_t copy, skip;
	struct idem_bytes insert;

	struct idem_unpacker *unpacker;
	const char *plain; /* the unread body, if there is no unpacker */
};

static size_t
smaller(size_t a, size_t b)
{
	return a < b ? a : b;
}

struct editor {
	struct idem_jsonrpc_replay *out;
	const char *done; /* the edits cover the body up to here */
	size_t edits_cap, edits_max, max;
	int status;
};

static void
append_byte(struct editor *editor, unsigned char byte)
{
	struct idem_jsonrpc_replay *out = editor->out;
	unsigned char *edits;

	if (editor->status == IDEM_OK && out->edits_len == editor->edits_max)
		editor->status = IDEM_E_FULL;
	if (editor->status != IDEM_OK)
		return;
	edits = idem_grow(out->edits, &editor->edits_cap, out->edits_len + 1, 1);
	if (edits == NULL) {
		editor->status = IDEM_E_NOMEM;
		return;
	}
	out->edits = edits;
	out->edits[out->edits_len++] = byte;
}

static void
append_number(struct editor *editor, size_t number)
{
	for (; number >= 0x80; number >>= 7)
		append_byte(editor, (unsigned char)(number | 0x80));
	append_byte(editor, (unsigned char)number);
}

static void
add_length(struct editor *editor, size_t len)
{
	if (len > editor->max - editor->out->left)
		editor->status = editor->status == IDEM_OK ? IDEM_E_FULL : editor->status;
	else
		editor->out->left += len;
}

/* Records an edit that replaces old.  Calls must follow the order of the body. */
static void
replace(struct editor *editor, struct idem_bytes old, enum insertion insertion)
{
	size_t copy = (size_t)((const char *)old.data - editor->done);

	append_number(editor, copy);
	append_number(editor, old.len * INSERTIONS + insertion);
	add_length(editor, copy + editor->out->insertions[insertion].len);
	editor->done = (const char *)old.data + old.len;
}

/*
 * Tells whether only MCP revisions with the member "resultType" can express the result.  Earlier revisions
 * have only complete results, and require "structuredContent" to be an object.
 */
static bool
needs_typed_revision(const struct document *document, struct idem_json_value *result)
{
	const struct idem_json_value *type = member(document, result, "resultType");
	const struct idem_json_value *content = member(document, result, "structuredContent");

	return type != NULL &&
	       (!is_string(document, type, "complete") ||
	        (content != NULL && content->type != IDEM_JSON_OBJECT && content->type != IDEM_JSON_NULL));
}

/*
 * Adds "resultType" if the retry's MCP revision needs it, or fails if that revision cannot express the
 * result.  The result may have been recorded for a client with another revision.
 */
static void
edit_result(struct editor *editor, const struct document *document, struct idem_json_value *result)
{
	struct idem_bytes name;
	size_t at;

	if (editor->status != IDEM_OK || result->type != IDEM_JSON_OBJECT)
		return;
	if (editor->out->revision == IDEM_MCP_UNTYPED && needs_typed_revision(document, result))
		editor->status = IDEM_E_VERSION;
	if (editor->out->revision != IDEM_MCP_TYPED || member(document, result, "resultType") != NULL)
		return;
	/*
	 * Search for the result's opening brace in the parsed copy.  In the original, a comment line of an
	 * event stream could contain a brace too.
	 */
	name = spelling(document, result - 1);
	at = (size_t)((const char *)name.data - document->original) + name.len;
	at += strcspn(document->json.text + at, "{") + 1;
	replace(editor, (struct idem_bytes){document->original + at, 0},
	        result->len > 0 ? INSERT_TYPE : INSERT_LONE_TYPE);
}

static void
compare_round(struct editor *editor, const struct document *document, struct idem_json_value *result)
{
	struct idem_mcp_round next;

	if (editor->status != IDEM_OK || !asks_for_round(document, result))
		return;
	editor->status = read_round(document, result, &next);
	editor->out->awaits_call = memcmp(next.state, editor->out->round.state, sizeof next.state) == 0;
}

static void
edit_response(struct editor *editor, const struct document *document, struct idem_json_value *message)
{
	struct idem_json_value *result = member(document, message, "result");
	const struct idem_json_value *id = member(document, message, "id");
	/* An error response keeps a null id, which says that the server could not read the request's id. */
	struct idem_bytes old = result != NULL ? id_of(document, message) : spelling(document, id);

	editor->out->answers |= old.len > 0 || member(document, message, "error") != NULL;
	if (old.len == 0)
		return;
	compare_round(editor, document, result);
	if (result != NULL && result < id)
		edit_result(editor, document, result);
	replace(editor, old, INSERT_ID);
	if (result != NULL && result > id)
		edit_result(editor, document, result);
}

/*
 * Records the edits that adapt one message to the retry.  Returns false if the replay should omit the
 * message.
 */
static bool
edit_message(struct editor *editor, const struct document *document, struct idem_json_value *message)
{
	const struct idem_json_value *method = member(document, message, "method");
	struct idem_bytes token;

	if (method == NULL) {
		edit_response(editor, document, message);
	} else if (spelling(document, member(document, message, "id")).len > 0) {
		return false;
	} else if (is_string(document, method, "notifications/progress")) {
		if (editor->out->insertions[INSERT_TOKEN].len == 0)
			return false;
		token = spelling(document,
		                 member(document, member(document, message, "params"), "progressToken"));
		if (token.len > 0)
			replace(editor, token, INSERT_TOKEN);
	}
	return true;
}

/*
 * text is a copy of original, with the same offsets.  In the copy of an event, everything but the data is
 * blanked out.  Returns false if the replay should omit all of the document's messages.
 */
static bool
edit_document(struct editor *editor, struct idem_bytes original, char *text)
{
	struct document document = {.original = original.data};
	int rc = idem_json_read(text, original.len, &document.json);
	bool keep;

	if (rc != IDEM_OK) {
		editor->status = rc == IDEM_E_NOMEM ? rc : editor->status;
		return true;
	}
	keep = !is_message(&document, first_message(&document));
	for (struct idem_json_value *p = first_message(&document); is_message(&document, p);
	     p = idem_json_after(p))
		keep |= edit_message(editor, &document, p);
	free(document.json.values);
	return keep;
}

/* ---- event streams: the HTML Standard, section 9.2.6 ---- */

/*
 * Overwrites the event at p with spaces, except for the values of its "data" lines.  Returns the end of the
 * event.
 */
static char *
isolate_data(char *p, char *end)
{
	struct idem_bytes rest = {p, (size_t)(end - p)}, line, data;

	while (idem_events_next_line(&rest, &line)) {
		memset(p, ' ', idem_events_read_field(line, "data", &data) ? line.len - data.len : line.len);
		p = end - rest.len;
		if (line.len == 0)
			break;
	}
	return p;
}

static void
edit_stream(struct editor *editor, struct idem_bytes body, char *copy)
{
	char *end = copy + body.len, *p = end - idem_events_begin(body).len;

	while (p < end && editor->status == IDEM_OK) {
		char *next = isolate_data(p, end), behind = *next;
		struct idem_bytes event = {(const char *)body.data + (p - copy), (size_t)(next - p)};

		*next = '\0';
		if (!edit_document(editor, event, p))
			replace(editor, event, INSERT_NOTHING);
		*next = behind;
		p = next;
	}
}

/* ---- replays ---- */

/* body is the record's body, after unpacking. */
static int
find_edits(struct idem_jsonrpc_replay *replay, const struct idem_jsonrpc_record *record,
           struct idem_bytes body, size_t max)
{
	struct editor editor = {
		.out = replay,
		.done = body.data,
		.edits_max = record->body.len > EDITS_ALLOWED_BYTES ? record->body.len : EDITS_ALLOWED_BYTES,
		.max = body.len + max,
	};
	char *copy = copy_of(body);

	if (copy == NULL)
		return IDEM_E_NOMEM;
	if (record->is_stream)
		edit_stream(&editor, body, copy);
	else
		(void)edit_document(&editor, body, copy);
	free(copy);
	add_length(&editor, body.len - (size_t)(editor.done - (const char *)body.data));
	return editor.status;
}

static int
find_packed_edits(struct idem_jsonrpc_replay *replay, const struct idem_jsonrpc_record *record, size_t max)
{
	char *text;
	size_t len;
	int rc = idem_gunzip(record->body, max, &text, &len);

	if (rc != IDEM_OK)
		return rc;
	rc = find_edits(replay, record, (struct idem_bytes){text, len}, max);
	free(text);
	return rc == IDEM_OK ? idem_unpacker_new(record->body, &replay->unpacker) : rc;
}

int
idem_jsonrpc_replay_new(const struct idem_jsonrpc_call *call, const struct idem_jsonrpc_record *record,
                        size_t max, struct idem_jsonrpc_replay **ret_replay)
{
	static const char type[] = "\"resultType\":\"complete\",";
	struct idem_jsonrpc_replay *replay = calloc(1, sizeof *replay);
	int rc;

	if (replay == NULL)
		return IDEM_E_NOMEM;
	replay->insertions[INSERT_ID] = call->id;
	replay->insertions[INSERT_TOKEN] = call->progress_token;
	replay->insertions[INSERT_TYPE] = (struct idem_bytes){type, strlen(type)};
	replay->insertions[INSERT_LONE_TYPE] = (struct idem_bytes){type, strlen(type) - strlen(",")};
	replay->revision = call->revision;
	replay->round = call->round;
	replay->plain = record->body.data;
	rc = record->is_packed ? find_packed_edits(replay, record, max)
	                       : find_edits(replay, record, record->body, max);
	if (rc != IDEM_OK) {
		idem_jsonrpc_replay_free(replay);
		return rc;
	}
	*ret_replay = replay;
	return IDEM_OK;
}

bool
idem_jsonrpc_replay_answers(const struct idem_jsonrpc_replay *replay)
{
	return replay->answers;
}

bool
idem_jsonrpc_replay_awaits_call(const struct idem_jsonrpc_replay *replay)
{
	return replay->awaits_call;
}

size_t
idem_jsonrpc_replay_left(const struct idem_jsonrpc_replay *replay)
{
	return replay->left;
}

static size_t
next_number(struct idem_jsonrpc_replay *replay)
{
	size_t number = 0;

	for (unsigned shift = 0;; shift += 7) {
		unsigned char byte = replay->edits[replay->edits_read++];

		number |= (size_t)(byte & 0x7f) << shift;
		if (byte < 0x80)
			return number;
	}
}

static void
next_edit(struct idem_jsonrpc_replay *replay)
{
	size_t number;

	if (replay->edits_read == replay->edits_len) {
		replay->copy = SIZE_MAX;
		return;
	}
	replay->copy = next_number(replay);
	number = next_number(replay);
	replay->skip = number / INSERTIONS;
	replay->insert = replay->insertions[number % INSERTIONS];
}

/* The next size bytes of the record's body. */
static int
read_body(struct idem_jsonrpc_replay *replay, void *buffer, size_t size)
{
	size_t len;
	int rc;

	if (replay->unpacker == NULL) {
		memcpy(buffer, replay->plain, size);
		replay->plain += size;
		return IDEM_OK;
	}
	rc = idem_unpacker_read(replay->unpacker, buffer, size, &len);
	return rc == IDEM_OK && len < size ? IDEM_E_INVALID : rc;
}

int
idem_jsonrpc_replay_read(struct idem_jsonrpc_replay *replay, void *buffer, size_t size)
{
	char *p = buffer, skipped[4096];
	int rc = IDEM_OK;

	if (size > replay->left)
		return IDEM_E_INVALID;
	replay->left -= size;
	while (size > 0 && rc == IDEM_OK) {
		size_t len = 0;

		if (replay->copy > 0) {
			len = smaller(replay->copy, size);
			rc = read_body(replay, p, len);
			replay->copy -= len;
		} else if (replay->skip > 0) {
			size_t skip = smaller(replay->skip, sizeof skipped);

			rc = read_body(replay, skipped, skip);
			replay->skip -= skip;
		} else if (replay->insert.len > 0) {
			len = smaller(replay->insert.len, size);
			memcpy(p, replay->insert.data, len);
			replay->insert.data = (const char *)replay->insert.data + len;
			replay->insert.len -= len;
		} else {
			next_edit(replay);
		}
		p += len;
		size -= len;
	}
	return rc;
}

void
idem_jsonrpc_replay_free(struct idem_jsonrpc_replay *replay)
{
	if (replay == NULL)
		return;
	idem_unpacker_free(replay->unpacker);
	free(replay->edits);
	free(replay);
}
