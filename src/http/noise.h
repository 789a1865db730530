/*
 * The header fields and cookies that may differ between a request without a key and its duplicate.
 *
 * A name that is missing here only lets a duplicate run, but a wrong name drops requests.  All lists are in
 * lower case, and end with NULL.
 */
#ifndef IDEM_HTTP_NOISE_H
#define IDEM_HTTP_NOISE_H

#include <idem/types.h>

/* Whole names, because X-Merge-Request-Id and X-Forwarded-User only look like noise. */
extern const char *const idem_noise_fields[];

/*
 * The cookies of analytics, consent and balancers.  A "*" at the start or the end stands for any text. Stored
 * ids depend on this list, because a guest's scope leaves these cookies out.
 */
extern const char *const idem_noise_cookies[];

bool idem_is_noise_field(struct idem_bytes name);
bool idem_is_noise_cookie(struct idem_bytes name);

#endif
