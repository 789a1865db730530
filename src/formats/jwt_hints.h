/* What a JWT suggests about its lifetime, its tenant and its holder.  Nothing here verifies a token. */
#ifndef IDEM_JWT_HINTS_H
#define IDEM_JWT_HINTS_H

#include "jose.h"

/* Tells quickly whether text may hold a JWT. */
bool idem_jwt_may_be_within(struct idem_bytes text);

/* Returns when the first JWT within text expires, in Unix seconds, or IDEM_JWT_NEVER. */
int64_t idem_jwt_expires(struct idem_bytes text);

/* Tells whether a claim has a name such as "org_id" or "tenantId".  Stored pins depend on the list. */
bool idem_name_suggests_tenant(struct idem_bytes name);

/*
 * Returns the tenant in a top-level claim, which is given by its name's value.  The tenant can be the claim's
 * text, or a text within its object or array.  Returns {NULL, 0} if the claim suggests no tenant.
 */
struct idem_bytes idem_jwt_read_tenant(const struct idem_json *json, struct idem_json_value *claim);

/*
 * Lists the claims that suggest a tenant, for idem_jwt_take_tenant().  Returns the list's length, which is at
 * most twice that of the claims' JSON.
 */
size_t idem_jwt_tenants(const struct idem_json *json, char *out);

struct idem_jwt_tenant {
	struct idem_bytes pointer, text;
	bool is_recent; /* 0.14 does not know this claim, so its pins leave the claim out */
};

/* Removes the first tenant from a list, which must not be empty. */
struct idem_jwt_tenant idem_jwt_take_tenant(struct idem_bytes *list);

/*
 * Like idem_jwt_tenants(), for the first JWT within "text".  Writes the tenant claims and then the JWT's
 * subject to "out", which must have room for 3 * text.len bytes.  Points *ret_tenants and *ret_subject at the
 * results.  Returns IDEM_E_INVALID if there is no JWT, or IDEM_E_NOMEM.
 */
int idem_jwt_find_tenants(struct idem_bytes text, char *out, struct idem_bytes *ret_tenants,
                          struct idem_bytes *ret_subject);

/* Stored pins depend on the two hashes.  They are equal if a JWT has no claim about its login. */
struct idem_jwt_holder {
	uint64_t login;         /* of all claims, except those that each renewal changes */
	uint64_t user;          /* the same, also without the claims that a new login changes */
	bool has_unknown_claim; /* so a renewal may change the user's hash */
};

/*
 * Hashes the claims of the first JWT within "text", and the text around that JWT.  Returns IDEM_E_INVALID if
 * there is no JWT, or none of its claims names a user, or IDEM_E_NOMEM.
 */
int idem_jwt_hash_holder(struct idem_bytes text, struct idem_jwt_holder *ret_holder) IDEM_MUST_CHECK;

#endif
