/* Compares a request's target with the Location of a redirect (RFC 3986, section 5.2). */
#ifndef IDEM_FORMATS_TARGET_H
#define IDEM_FORMATS_TARGET_H

#include <idem/types.h>

/*
 * Returns a hash of the resource that the reference leads to from base, a request's target.  It ignores the
 * scheme, the host, the fragment, empty segments and percent-encoding.  An empty reference leads to base
 * itself. Stored cells depend on this hash, which is not cryptographic.
 */
uint64_t idem_target_hash(struct idem_bytes base, struct idem_bytes reference);

/*
 * Like idem_target_hash(), but hashes only the last segment, its final slash and the query.  These stay the
 * same if a proxy strips a prefix from the path.
 */
uint64_t idem_target_hash_end(struct idem_bytes reference);

/* Returns the host of a reference, without its port.  It is empty if the reference names none. */
struct idem_bytes idem_target_find_host(struct idem_bytes reference);

/* Returns the path of a reference, without the slashes at its start and its end. */
struct idem_bytes idem_target_find_path(struct idem_bytes reference);

#endif
