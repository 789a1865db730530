/*
 * The expressions of contracts, with the values that nginx gives them.  They may have the variables $host,
 * $request_method, $request_uri, $uri, $http_NAME, $arg_NAME and $cookie_NAME.
 */
#ifndef IDEM_HOST_EXPRESSION_H
#define IDEM_HOST_EXPRESSION_H

#include "driver.h"
#include "wire.h"

bool idem_expression_is_valid(struct idem_bytes expression);

/*
 * Tells whether the expression consists only of $http_ and $arg_ variables.  Its value is then empty for a
 * request that has none of them.  A cart may also be named by $cookie_ variables and $uri.
 */
bool idem_expression_can_be_key(struct idem_bytes expression, bool is_cart);

/* It starts zeroed, and its owner frees text.bytes. */
struct idem_expansion {
	struct idem_writer text;
	bool has_header;    /* a header of the expression was sent, even if empty */
	bool has_two_lines; /* a header was sent more than once */
};

/* Adds a valid expression's value.  A lack of memory shows in text.failed. */
void idem_expression_expand(struct idem_bytes expression, const struct idem_head *head,
                            struct idem_expansion *expansion);

/* Adds a header's value.  In its name, '_' stands for '-' too. */
void idem_expression_add_header(struct idem_bytes name, const struct idem_head *head,
                                struct idem_expansion *expansion);

static inline struct idem_bytes
idem_expansion_text(const struct idem_expansion *expansion)
{
	return (struct idem_bytes){expansion->text.bytes, expansion->text.len};
}

#endif
