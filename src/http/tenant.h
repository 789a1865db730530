/* The tenant that a request seems to name.  This header is not installed. */
#ifndef IDEM_HTTP_TENANT_H
#define IDEM_HTTP_TENANT_H

#include "rules.h"

/* Tells whether a header has a name such as X-Tenant-Id or Stripe-Account. */
bool idem_http_names_tenant(struct idem_bytes name);

/*
 * Sets the tenant's two digests, and is_named.  A digest covers such headers, the tenants of the JWTs in
 * headers, sender->claims, and "host".  The last two may be empty.  Returns false if memory
 * is short.
 */
bool idem_http_digest_tenant(const struct idem_http_sender *sender, struct idem_bytes host,
                             struct idem_tenant *tenant) IDEM_MUST_CHECK;

#endif
