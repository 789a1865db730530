/*
 * Finds a request's key, in headers, a query, a form or a JSON body.  A host only evaluates its expressions
 * and supplies the body.  Stored ids depend on the result.
 *
 * A key has alternatives, each of one or more parts.  The first alternative that has any of its parts in the
 * request decides.
 */
#ifndef IDEM_HTTP_KEY_SEARCH_H
#define IDEM_HTTP_KEY_SEARCH_H

#include "../formats/form.h"
#include "rules.h"

enum idem_key_source {
	IDEM_KEY_IN_EXPRESSION, /* parsed like a header's value */
	IDEM_KEY_IN_TEXT,       /* computed by the program */
	IDEM_KEY_IN_MEMBER,
	IDEM_KEY_IN_FORM,
};

/* What a host knows about one part of the key.  It starts zeroed. */
struct idem_key_reading {
	enum idem_key_source source;
	size_t count; /* in the first part of an alternative: how many parts that alternative has */
	/* the value of an expression or a text, or the name of a form's field */
	struct idem_bytes text;
	void *memory; /* from malloc(3), or NULL; the search frees it */
	const struct idem_pointer *member;

	/* The host sets these for an expression. */
	bool is_one_header;    /* the expression is a header's value, and nothing else */
	bool has_only_headers; /* it has no other variables, so its constant text alone is no key */
	bool may_hide_header;  /* it has no comma, and some variable that is no header */

	/* idem_key_note_line() sets these. */
	bool has_header, has_two_lines, is_joined;
};

/* Notes a line of a header that the expression reads.  "earlier" counts that header's earlier lines. */
void idem_key_note_line(struct idem_key_reading *reading, size_t earlier, struct idem_bytes value);

/* The host zeroes this, and sets the members down to "buf". */
struct idem_key_search {
	const struct idem_http_rules *rules;
	size_t part_count; /* of all alternatives */
	/*
	 * Describes the part with this index.  For a part in the body, it also sets the next group of
	 * members. Returns false on failure.
	 */
	bool (*read)(struct idem_key_search *search, size_t index, struct idem_key_reading *reading);
	char *buf; /* has IDEM_HTTP_DETAIL_MAX bytes */

	struct idem_body *body;    /* finished, and unpacked if possible */
	bool has_body;             /* it is not empty */
	struct idem_form form;     /* for a member, only "cut" is needed */
	struct idem_fields fields; /* needed for a form, if the route stops double submits */
	const char *packed;        /* says why the body cannot be unpacked, or is NULL */

	/* The results. */
	const char *detail; /* why the request has no key, if its client may believe that it has sent one */
	/* The key has the form "K,K", as when a proxy joins a header's lines.  It must not be executed. */
	bool is_joined;
	/* a found key of one part, as the client has sent it; valid as long as the body and "memory" are */
	struct idem_bytes sent;
	bool is_field; /* "sent" was parsed like a header's value */
	/* the hidden key of a form that stays on its page: see idem_http_keeps_form() */
	struct idem_bytes ignored;
	void *memory, *ignored_memory; /* hold "sent" and "ignored", or are NULL; the host frees them */

	bool searched_json, parsed_body; /* for the search itself */
};

enum idem_key_finding {
	IDEM_KEY_FOUND,
	IDEM_KEY_ABSENT,
	/* it counts as missing, because it lacks a part, or is an event's id that cannot be used */
	IDEM_KEY_UNUSABLE,
	IDEM_KEY_INVALID,
	IDEM_KEY_FAILED, /* search->read() has failed, or memory is short */
};

enum idem_key_finding idem_http_find_key(struct idem_key_search *search,
                                         struct idem_key *ret_key) IDEM_MUST_CHECK;

/* The "detail" text of key-invalid for a joined key, and that of key-missing for a word such as "undefined".
 */
extern const char idem_http_key_joined[], idem_http_key_unset[];

#endif
