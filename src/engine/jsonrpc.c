/* JSON-RPC messages.  A copy is parsed, and its offsets say which bytes of the original to take or replace.
 */
#include "jsonrpc.h"

#include <stdlib.h>
#include <string.h>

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

/* The last one of that name.  NULL: there is none, or object is NULL or no object. */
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

/* A member that is a string or a number, within the original; else empty. */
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
	begin -= begin[-1] == '-'; /* the reader takes -0 for 0 */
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

/* With a NUL behind it, as the reader needs. */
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
		ret_call->id = id_of(&document, top);
		ret_call->progress_token = spelling(&document, member(&document, meta, "progressToken"));
		free(document.json.values);
	}
	free(copy);
	return rc;
}

/* ---- responses ---- */

struct editor {
	const struct idem_jsonrpc_call *call;
	const char *done; /* the body has been copied or skipped up to here */
	struct idem_jsonrpc_replay out;
	size_t cap, max;
	int status;
};

static void
append(struct editor *editor, const void *data, size_t len)
{
	struct idem_jsonrpc_replay *out = &editor->out;

	if (editor->status == IDEM_OK && len > editor->max - out->len)
		editor->status = IDEM_E_FULL;
	if (editor->status != IDEM_OK || len == 0)
		return;
	if (len > editor->cap - out->len) {
		char *text = realloc(out->text, 2 * out->len + len);

		if (text == NULL) {
			editor->status = IDEM_E_NOMEM;
			return;
		}
		out->text = text;
		editor->cap = 2 * out->len + len;
	}
	memcpy(out->text + out->len, data, len);
	out->len += len;
}

/* In the order of the body. */
static void
replace(struct editor *editor, struct idem_bytes old, struct idem_bytes new)
{
	append(editor, editor->done, (size_t)((const char *)old.data - editor->done));
	append(editor, new.data, new.len);
	editor->done = (const char *)old.data + old.len;
}

/* False: the retry should not see the message. */
static bool
edit_message(struct editor *editor, const struct document *document, struct idem_json_value *message)
{
	const struct idem_json_value *method = member(document, message, "method");
	struct idem_bytes old = spelling(document, member(document, message, "id")), new = editor->call->id;

	if (method == NULL) {
		/* In an error, null says that the server could not read the id. */
		if (member(document, message, "result") != NULL)
			old = id_of(document, message);
		editor->out.answers |= old.len > 0 || member(document, message, "error") != NULL;
	} else if (old.len > 0) {
		return false;
	} else if (is_string(document, method, "notifications/progress")) {
		old = spelling(document,
		               member(document, member(document, message, "params"), "progressToken"));
		new = editor->call->progress_token;
	}
	if (old.len > 0 && new.len > 0)
		replace(editor, old, new);
	return new.len > 0;
}

/* text is original, or its data alone at the same offsets.  False: the retry should see none of its messages.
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

/* The length of the line at p; *ret_next is behind its line break. */
static size_t
line_len(char *p, const char *end, char **ret_next)
{
	char *next = p;
	size_t len;

	while (next < end && *next != '\r' && *next != '\n')
		next++;
	len = (size_t)(next - p);
	if (next < end)
		next += next[0] == '\r' && next + 1 < end && next[1] == '\n' ? 2 : 1;
	*ret_next = next;
	return len;
}

static bool
starts_with(const char *p, size_t len, const char *prefix)
{
	return len >= strlen(prefix) && memcmp(p, prefix, strlen(prefix)) == 0;
}

/* Turns all of the event at p but its data into white space.  Returns its end. */
static char *
isolate_data(char *p, const char *end)
{
	char *next;
	size_t len;

	do {
		len = line_len(p, end, &next);
		memset(p, ' ', starts_with(p, len, "data:") ? strlen("data:") : len);
		p = next;
	} while (len > 0 && p < end);
	return p;
}

static void
edit_stream(struct editor *editor, struct idem_bytes body, char *copy)
{
	char *end = copy + body.len, *p = copy + (starts_with(copy, body.len, "\xef\xbb\xbf") ? 3 : 0);

	while (p < end && editor->status == IDEM_OK) {
		char *next = isolate_data(p, end), behind = *next;
		struct idem_bytes event = {(const char *)body.data + (p - copy), (size_t)(next - p)};

		*next = '\0';
		if (!edit_document(editor, event, p))
			replace(editor, event, (struct idem_bytes){"", 0});
		*next = behind;
		p = next;
	}
}

int
idem_jsonrpc_replay(const struct idem_jsonrpc_call *call, struct idem_bytes body, bool is_stream, size_t max,
                    struct idem_jsonrpc_replay *ret_replay)
{
	struct editor editor = {.call = call, .done = body.data, .max = max};
	char *copy = copy_of(body);

	if (copy == NULL)
		return IDEM_E_NOMEM;
	if (is_stream)
		edit_stream(&editor, body, copy);
	else
		(void)edit_document(&editor, body, copy);
	free(copy);
	append(&editor, editor.done, body.len - (size_t)(editor.done - (const char *)body.data));
	if (editor.status != IDEM_OK) {
		free(editor.out.text);
		return editor.status;
	}
	*ret_replay = editor.out;
	return IDEM_OK;
}
