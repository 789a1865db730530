/* Reads a response's body that has no content coding.  Unlike content.c, this needs no zlib. */
#ifndef IDEM_CONTENT_PLAIN_H
#define IDEM_CONTENT_PLAIN_H

#include "content.h"

struct idem_plain_content {
	int status;
	size_t max, size;
	bool is_stream;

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

/*
 * These work like their namesakes in content.h.  After a failure, content->status has the error, and the body
 * is ignored.
 */
struct idem_plain_content idem_plain_content_begin(struct idem_bytes type, size_t max);
void idem_plain_content_add(struct idem_plain_content *content, struct idem_bytes piece);
void idem_plain_content_end(struct idem_plain_content *content, bool is_proven);
const struct idem_json *idem_plain_content_last(const struct idem_plain_content *content);
enum idem_judgement idem_plain_content_judge(const struct idem_plain_content *content, unsigned status,
                                             const struct idem_content_rule *rules, size_t count);
void idem_plain_content_clear(struct idem_plain_content *content);

/*
 * Applies the rules to a body that has been read.  Pass NULL as "json" if the body is not JSON.  Pass the
 * body as "text" for IDEM_BODY_TEXT tests, or an empty text if the body is incomplete.
 */
enum idem_judgement idem_content_judge_json(const struct idem_json *json, struct idem_bytes text,
                                            bool is_alone, unsigned status,
                                            const struct idem_content_rule *rules, size_t count);

#endif
