/*
 * The expressions of contracts, with the values that nginx gives them.  They may have the variables $host,
 * $request_method, $request_uri, $uri, $http_NAME, $arg_NAME and $cookie_NAME.
 */
#ifndef IDEM_HOST_EXPRESSION_H
#define IDEM_HOST_EXPRESSION_H

#include "../http/key_search.h"
#include "driver.h"
#include "wire.h"

bool idem_expression_is_valid(struct idem_bytes expression);

/*
 * Tells whether the expression consists only of $http_ and $arg_ variables.  Its value is then empty for a
 * request that has none of them.  A cart may also be named by $cookie_ variables and $uri.
 */
bool idem_expression_can_be_key(struct idem_bytes expression, bool is_cart);

/* Adds a valid expression's value to *text.  A lack of memory shows in text->failed. */
void idem_expression_expand(struct idem_bytes expression, const struct idem_head *head,
                            struct idem_writer *text);

/* Describes a valid expression as a part of a key.  Returns false if memory is short. */
bool idem_expression_read_key(struct idem_bytes expression, const struct idem_head *head,
                              struct idem_key_reading *reading);

/*
 * Returns the first value of the header that $http_NAME reads, and notes its lines in *reading unless that is
 * NULL.
 */
struct idem_bytes idem_expression_find_header(struct idem_bytes name, struct idem_fields fields,
                                              struct idem_key_reading *reading);

#endif
