/* JSON Pointers (RFC 6901), parsed, and what they lead to. */
#ifndef IDEM_POINTER_H
#define IDEM_POINTER_H

#include <idem/fingerprint.h>

#include "json.h"

struct idem_pointer {
	size_t count;
	struct idem_bytes *tokens; /* unescaped; each also ends in NUL */
	char *text;
};

/*
 * Works as idem_pointer_parse(), but also takes the token "~*", which names every element of an array.  No
 * valid pointer has that token, so none changes its meaning.
 */
int idem_pointer_parse_pattern(struct idem_bytes text, struct idem_pointer **ret_pointer) IDEM_MUST_CHECK;

/* Shows each value that the pointer names: there are several where a member stands twice. */
typedef void (*idem_pointer_visitor)(struct idem_json_value *value, void *data);
void idem_pointer_visit(const struct idem_pointer *pointer, const struct idem_json *json,
                        idem_pointer_visitor found, void *data);

/* The last of them, or NULL. */
struct idem_json_value *idem_pointer_get(const struct idem_pointer *pointer, const struct idem_json *json);

#endif
