/* A request, and the variants of it that the checks send.  Variants are copies of the struct. */
#ifndef IDEM_CLI_CHECK_REQUEST_H
#define IDEM_CLI_CHECK_REQUEST_H

#include "check/fields.h"

#define HEADERS_MAX 64

struct headers {
	size_t count;
	struct header {
		const char *name;
		const char *value; /* NULL: do not send libcurl's header of this name */
	} at[HEADERS_MAX + 2];     /* with room for the key and Content-Type */
};

struct request {
	const char *method;
	const char *url; /* without user, password and query */
	struct text query, body;
	struct headers headers;
};

/* Where a request has its key. */
struct place {
	enum place_kind { PLACE_HEADER, PLACE_JSON, PLACE_FORM, PLACE_QUERY } kind;
	const char *name; /* NULL: nowhere */
};

/* NULL: there is none of that name. */
const struct header *headers_find(const struct headers *headers, const char *name);
/* Replaces all headers of that name; NULL removes them. */
void headers_set(struct headers *headers, const char *name, const char *value);

/* The body as JSON, or else as a form if its Content-Type says so. */
struct fields request_fields(const struct request *request);
/* What the request has in that place, or NULL. */
const char *request_get(const struct request *request, struct place place);
/*
 * Sets the value at that place, without escaping it; NULL removes it.  A missing header is added, but any
 * other place must already exist.
 */
void request_set(struct request *request, struct place place, const char *value);

/* Returns a description for messages, such as "the header Idempotency-Key" or "/id in the body". */
const char *place_text(struct place place);
/* Reads NAME, body=POINTER, form=NAME or query=NAME, and nginx's $http_NAME.  False: it is none of them. */
bool place_read(const char *text, struct place *ret_place);

/* Whether a header, an argument or a member has the name of a credential. */
bool is_credential_name(const char *name);
/* Whether a header has a signature, which may cover the key and the body. */
bool request_is_signed(const struct request *request);
bool request_is_json_rpc(const struct request *request);

#endif
