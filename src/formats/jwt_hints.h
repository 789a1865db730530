/* What a JWT suggests about its lifetime and its tenant, for warnings.  Nothing here verifies a token. */
#ifndef IDEM_JWT_HINTS_H
#define IDEM_JWT_HINTS_H

#include "jose.h"

/* Returns when the first JWT within text expires, in Unix seconds, or IDEM_JWT_NEVER. */
int64_t idem_jwt_expires(struct idem_bytes text);

/* Tells whether a claim or a header has a name such as "org_id" or "Tenant-Id". */
bool idem_name_suggests_tenant(struct idem_bytes name);

/*
 * Writes the JSON Pointer and the text of each claim whose name suggests a tenant, each followed by a NUL.
 * Returns the length, which is at most twice that of the claims' JSON.
 */
size_t idem_jwt_tenants(const struct idem_json *json, char *out);

/*
 * Like idem_jwt_tenants(), for the first JWT within "text".  Writes the tenant claims and then the JWT's
 * subject to "out", which must have room for 3 * text.len bytes.  Points *ret_tenants and *ret_subject at the
 * results.  Returns false if there is no JWT.
 */
bool idem_jwt_find_tenants(struct idem_bytes text, char *out, struct idem_bytes *ret_tenants,
                           struct idem_bytes *ret_subject);

#endif
