/* Distinguishes GraphQL queries from mutations. */
#ifndef IDEM_GRAPHQL_H
#define IDEM_GRAPHQL_H

#include <idem/types.h>

/*
 * Tells whether a JSON body is a GraphQL request, or a batch of them, without any mutation.  Returns false if
 * it cannot be sure, or if memory runs out.  Modifies the body, which must have a NUL after its len bytes.
 */
bool idem_graphql_only_reads(char *body, size_t len);

#endif
