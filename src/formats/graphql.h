/* Tells GraphQL's reads from its writes. */
#ifndef IDEM_GRAPHQL_H
#define IDEM_GRAPHQL_H

#include <idem/types.h>

/*
 * Tells whether a JSON body is a GraphQL request, or a batch of them, without any mutation.  In doubt, and
 * without memory, it returns false.  It changes the body, which has a NUL after its len bytes.
 */
bool idem_graphql_only_reads(char *body, size_t len);

#endif
