/*
 * Judges a response by its body.  For an event stream, it keeps only the last complete event and the one that
 * is arriving.
 */
#include "content.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/grow.h"
#include "../formats/events.h"
#include "../formats/gzip.h"
#include "rpc.h"

struct idem_content {
	int status;
	size_t max, received, unpacked;
	bool is_stream;
	enum idem_rpc rpc;
	struct idem_unpacker *unpacker; /* or NULL */

	char *text; /* the body, or the next event's data and its unfinished line; it ends in NUL */
	size_t len, cap;
	size_t line; /* the offset of the unfinished line in text */
	bool after_cr;

	/* the parsed body or last complete event; last.values is NULL if the text is not JSON */
	struct idem_json last;
	size_t documents;

	char plain[IDEM_BODY_TEXT_MAX]; /* a short body, copied because reading JSON changes the text */
	size_t plain_len;
};

int
idem_content_new(struct idem_bytes type, struct idem_bytes coding, size_t max,
                 struct idem_content **ret_content)
{
	bool is_packed = idem_ascii_is(coding, "gzip") || idem_ascii_is(coding, "x-gzip") ||
	                 idem_ascii_is(coding, "deflate");
	struct idem_content *content;

	if (!is_packed && coding.len > 0 && !idem_ascii_is(coding, "identity"))
		return IDEM_E_INVALID;
	content = calloc(1, sizeof *content);
	if (content == NULL ||
	    (is_packed && idem_unpacker_new((struct idem_bytes){0}, &content->unpacker) != IDEM_OK)) {
		free(content);
		return IDEM_E_NOMEM;
	}
	content->max = max < INT_MAX / 2 ? max : INT_MAX / 2;
	content->is_stream = idem_ascii_is_type(type, "text/event-stream");
	content->rpc = idem_rpc_of_type(type);
	*ret_content = content;
	return IDEM_OK;
}

static void
forget_last(struct idem_content *content)
{
	free(content->last.text);
	free(content->last.values);
	content->last = (struct idem_json){0};
}

void
idem_content_free(struct idem_content *content)
{
	if (content == NULL)
		return;
	idem_unpacker_free(content->unpacker);
	forget_last(content);
	free(content->text);
	free(content);
}

static void
append(struct idem_content *content, const char *data, size_t len)
{
	char *text = idem_grow(content->text, &content->cap, content->len + len + 1, 1);

	if (text == NULL) {
		content->status = IDEM_E_NOMEM;
		return;
	}
	content->text = text;
	memcpy(content->text + content->len, data, len);
	content->len += len;
	content->text[content->len] = '\0';
}

/*
 * Parses content->text into content->last.  Skips "[DONE]", with which AI models end their streams even after
 * an error.
 */
static void
end_document(struct idem_content *content)
{
	size_t len = content->len, blank;

	if (content->text == NULL || len == 0)
		return;
	blank = strspn(content->text, " \n");
	content->len = content->line = 0;
	if (blank == len || strcmp(content->text + blank, "[DONE]\n") == 0)
		return;
	forget_last(content);
	if (idem_json_read(content->text, len, &content->last) == IDEM_E_NOMEM)
		content->status = IDEM_E_NOMEM;
	content->last.text = content->text;
	content->text = NULL;
	content->cap = 0;
	content->documents++;
}

/* Ends a line of an event stream.  Keeps only the value of a "data" field. */
static void
end_line(struct idem_content *content)
{
	char *line;
	size_t len = content->len - content->line;
	struct idem_bytes data;

	if (content->text == NULL || len == 0) {
		end_document(content);
		return;
	}
	line = content->text + content->line;
	if (idem_events_read_field(idem_events_begin((struct idem_bytes){line, len}), "data", &data)) {
		memset(line, ' ', len - data.len);
		append(content, "\n", 1);
		content->line = content->len;
	} else {
		content->len = content->line;
		*line = '\0';
	}
}

/* A piece may end within a line, or between the two bytes of its line break. */
static void
add_lines(struct idem_content *content, const char *p, size_t len)
{
	struct idem_bytes rest = {p, len}, line;

	if (content->after_cr)
		(void)idem_events_skip(&rest, "\n");
	content->after_cr = p[len - 1] == '\r';
	while (content->status == IDEM_OK && idem_events_next_line(&rest, &line)) {
		if (line.len > 0)
			append(content, line.data, line.len);
		if (content->status == IDEM_OK && (const char *)line.data + line.len < p + len)
			end_line(content);
	}
}

static int
add_unpacked(void *data, struct idem_bytes piece)
{
	struct idem_content *content = data;

	content->unpacked += piece.len;
	if (content->unpacked > content->max)
		return IDEM_E_FULL;
	if (piece.len == 0)
		return IDEM_OK;
	if (content->is_stream)
		add_lines(content, piece.data, piece.len);
	else
		append(content, piece.data, piece.len);
	return content->status;
}

void
idem_content_add(struct idem_content *content, struct idem_bytes piece)
{
	if (piece.len > content->max - content->received)
		content->status = IDEM_E_FULL;
	if (content->status != IDEM_OK || piece.len == 0)
		return;
	content->received += piece.len;
	if (content->unpacker != NULL)
		content->status = idem_unpacker_add(content->unpacker, piece, add_unpacked, content);
	else
		content->status = add_unpacked(content, piece);
}

static void
keep_plain(struct idem_content *content)
{
	static const char space[] = " \t\r\n";
	size_t start = strspn(content->text, space), end = content->len;

	while (end > start && memchr(space, content->text[end - 1], sizeof space - 1) != NULL)
		end--;
	content->plain_len = end - start <= sizeof content->plain ? end - start : 0;
	memcpy(content->plain, content->text + start, content->plain_len);
}

int
idem_content_end(struct idem_content *content, bool is_proven, struct idem_evidence *evidence)
{
	if (content->status == IDEM_OK && content->unpacker != NULL && content->received > 0 &&
	    !idem_unpacker_has_ended(content->unpacker))
		content->status = IDEM_E_INVALID;
	if (content->status != IDEM_OK)
		return content->status;
	if (idem_rpc_has_end_frame(content->rpc))
		return idem_rpc_note_end(content->rpc, content->text, content->len, evidence);
	if (content->is_stream)
		end_line(content);
	else if (is_proven && content->text != NULL)
		keep_plain(content);
	end_document(content);
	if (content->is_stream && !is_proven)
		forget_last(content);
	return content->status;
}

const struct idem_json *
idem_content_last(const struct idem_content *content)
{
	/* Ignore a scalar, because it may be truncated.  Only objects and arrays have a closing bracket. */
	if (content->status != IDEM_OK || content->last.values == NULL ||
	    idem_json_is_scalar(content->last.values))
		return NULL;
	return &content->last;
}

enum idem_judgement
idem_content_judge(const struct idem_content *content, unsigned status, const struct idem_content_rule *rules,
                   size_t count)
{
	const struct idem_bytes plain = {content->plain, content->plain_len};

	return idem_content_judge_json(idem_content_last(content), plain, content->documents == 1, status,
	                               rules, count);
}
