/* Reads a response's body while it arrives, and judges the response by what the body says. */
#ifndef IDEM_CONTENT_H
#define IDEM_CONTENT_H

#include <idem/fingerprint.h>
#include <idem/judge.h>

#include "../formats/json.h"

/* What a test requires of a member of the JSON body. */
enum idem_body_wanted {
	IDEM_BODY_VALUE,
	IDEM_BODY_ABSENT,
	IDEM_BODY_TRUTHY, /* as in JavaScript: not null, false, 0 or "" */
	IDEM_BODY_STRING, /* a string that is not empty */
	IDEM_BODY_TEXT,   /* the whole body, without surrounding white space, must equal the value */
};

/* The longest value of IDEM_BODY_TEXT. */
#define IDEM_BODY_TEXT_MAX 64

struct idem_body_test {
	const struct idem_pointer *member;
	enum idem_body_wanted wanted;
	/* with IDEM_BODY_VALUE: if value.data is NULL, any value except JSON null matches */
	struct idem_bytes value;
};

/* A rule gives its outcome to a response that matches the members "status", "alone" and "conditions". */
struct idem_content_rule {
	enum idem_judgement outcome;
	unsigned status; /* as in struct idem_statuses, or 0 for any */
	bool alone;      /* if true, a stream matches only if it has a single event */
	const struct idem_body_test *conditions;
	size_t condition_count;
};

enum idem_coding {
	IDEM_CODING_PLAIN,
	IDEM_CODING_PACKED, /* gzip or deflate */
	IDEM_CODING_OTHER,  /* a body with such a coding is not read */
};

/* Takes the value of Content-Encoding, which may be empty. */
enum idem_coding idem_content_coding(struct idem_bytes name);

struct idem_content;

/*
 * type and coding are the values of Content-Type and Content-Encoding.  max bounds the body, both as it comes
 * and unpacked.  Returns IDEM_OK, IDEM_E_NOMEM, or IDEM_E_INVALID for a coding other than gzip and deflate.
 */
int idem_content_new(struct idem_bytes type, struct idem_bytes coding, size_t max,
                     struct idem_content **ret_content) IDEM_MUST_CHECK;

/* If this fails, the body is ignored, and idem_content_end() returns the error. */
void idem_content_add(struct idem_content *content, struct idem_bytes piece);

/*
 * Call this once, after the last piece of a whole response.  Pass false for is_proven if the response ended
 * only because the connection closed: an event may then be missing.  For gRPC-Web and Connect, updates the
 * evidence from the end frame.
 * Returns IDEM_OK, even if the body is not JSON; IDEM_E_FULL; IDEM_E_NOMEM; IDEM_E_INVALID if unpacking
 * fails.
 */
int idem_content_end(struct idem_content *content, bool is_proven,
                     struct idem_evidence *evidence) IDEM_MUST_CHECK;

/*
 * Returns the body or the last event, if it is a JSON object or array, or NULL.  It is valid until the next
 * piece is added.
 */
const struct idem_json *idem_content_last(const struct idem_content *content);

/*
 * Returns the outcome of the first rule that matches the body or the last event, or IDEM_JUDGED_NONE.
 * A rule without conditions matches any body.  While a stream is still arriving, the result is based on the
 * events so far.
 */
enum idem_judgement idem_content_judge(const struct idem_content *content, unsigned status,
                                       const struct idem_content_rule *rules, size_t count);

/*
 * Like idem_content_judge(), for a whole body that the caller has unpacked.  This needs no zlib.  Returns
 * IDEM_OK, IDEM_E_FULL or IDEM_E_NOMEM.
 */
int idem_content_judge_whole(struct idem_bytes type, struct idem_bytes body, size_t max, unsigned status,
                             const struct idem_content_rule *rules, size_t count,
                             enum idem_judgement *ret_outcome) IDEM_MUST_CHECK;

/* Tells whether any of the rules is for responses of this status. */
bool idem_content_matters(unsigned status, const struct idem_content_rule *rules, size_t count);

/* Tells whether some body could make a response of this status "executed" or "unknown". */
bool idem_content_may_keep(unsigned status, const struct idem_content_rule *rules, size_t count);

/* Accepts NULL. */
void idem_content_free(struct idem_content *content);

#endif
