/*
 * Reads a plain body as JSON.  For an event stream, it keeps only the last complete event and the one that is
 * arriving.
 */
#include "content_plain.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "../base/ascii.h"
#include "../base/grow.h"
#include "../formats/events.h"

enum idem_coding
idem_content_coding(struct idem_bytes name)
{
	if (name.len == 0 || idem_ascii_is(name, "identity"))
		return IDEM_CODING_PLAIN;
	if (idem_ascii_is(name, "gzip") || idem_ascii_is(name, "x-gzip") || idem_ascii_is(name, "deflate"))
		return IDEM_CODING_PACKED;
	return IDEM_CODING_OTHER;
}

struct idem_plain_content
idem_plain_content_begin(struct idem_bytes type, size_t max)
{
	return (struct idem_plain_content){.max = max < INT_MAX / 2 ? max : INT_MAX / 2,
	                                   .is_stream = idem_ascii_is_type(type, "text/event-stream")};
}

static void
forget_last(struct idem_plain_content *content)
{
	free(content->last.text);
	free(content->last.values);
	content->last = (struct idem_json){0};
}

void
idem_plain_content_clear(struct idem_plain_content *content)
{
	forget_last(content);
	free(content->text);
}

static void
append(struct idem_plain_content *content, const char *data, size_t len)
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
end_document(struct idem_plain_content *content)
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
end_line(struct idem_plain_content *content)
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
add_lines(struct idem_plain_content *content, const char *p, size_t len)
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

void
idem_plain_content_add(struct idem_plain_content *content, struct idem_bytes piece)
{
	content->size += piece.len;
	if (content->size > content->max)
		content->status = IDEM_E_FULL;
	if (content->status != IDEM_OK || piece.len == 0)
		return;
	if (content->is_stream)
		add_lines(content, piece.data, piece.len);
	else
		append(content, piece.data, piece.len);
}

static void
keep_plain(struct idem_plain_content *content)
{
	static const char space[] = " \t\r\n";
	size_t start = strspn(content->text, space), end = content->len;

	while (end > start && memchr(space, content->text[end - 1], sizeof space - 1) != NULL)
		end--;
	content->plain_len = end - start <= sizeof content->plain ? end - start : 0;
	memcpy(content->plain, content->text + start, content->plain_len);
}

void
idem_plain_content_end(struct idem_plain_content *content, bool is_proven)
{
	if (content->status != IDEM_OK)
		return;
	if (content->is_stream)
		end_line(content);
	else if (is_proven && content->text != NULL)
		keep_plain(content);
	end_document(content);
	if (content->is_stream && !is_proven)
		forget_last(content);
}

const struct idem_json *
idem_plain_content_last(const struct idem_plain_content *content)
{
	/* Ignore a scalar, because it may be truncated.  Only objects and arrays have a closing bracket. */
	if (content->status != IDEM_OK || content->last.values == NULL ||
	    idem_json_is_scalar(content->last.values))
		return NULL;
	return &content->last;
}

enum idem_judgement
idem_plain_content_judge(const struct idem_plain_content *content, unsigned status,
                         const struct idem_content_rule *rules, size_t count)
{
	const struct idem_bytes plain = {content->plain, content->plain_len};

	return idem_content_judge_json(idem_plain_content_last(content), plain, content->documents == 1,
	                               status, rules, count);
}

int
idem_content_judge_whole(struct idem_bytes type, struct idem_bytes body, size_t max, unsigned status,
                         const struct idem_content_rule *rules, size_t count,
                         enum idem_judgement *ret_outcome)
{
	struct idem_plain_content content = idem_plain_content_begin(type, max);

	idem_plain_content_add(&content, body);
	idem_plain_content_end(&content, true);
	if (content.status == IDEM_OK)
		*ret_outcome = idem_plain_content_judge(&content, status, rules, count);
	idem_plain_content_clear(&content);
	return content.status;
}
