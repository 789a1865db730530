/*
 * Lets a client follow a recorded 307 or 308, although it sends the same key with another request.  Not part
 * of the library's interface.
 *
 * The record's tag says where it redirects to.  A request for that target is guarded under the next id, which
 * follows from the key's.  Any other request with the key is still a mismatch.
 */
#ifndef IDEM_ENGINE_GUARD_REDIRECT_H
#define IDEM_ENGINE_GUARD_REDIRECT_H

#include <idem/guard.h>

/*
 * Gives the guard its request's target, before begin().  It must stay valid until the guard is freed.  twin
 * is NULL, or a fingerprint that counts like a former one; it is copied.
 */
void idem_guard_set_target(struct idem_guard *guard, struct idem_bytes target,
                           const struct idem_fingerprint *twin);

/*
 * Notes the Location of the redirect that the execution has answered.  False: it is the request's own
 * resource, and nothing is noted.
 */
bool idem_guard_note_redirect(struct idem_guard *guard, struct idem_bytes location);

/* If the cell is a recorded redirect, changes its id to the next one, and returns true. */
bool idem_redirect_advance(const struct idem_cell *cell, struct idem_id *id);

#endif
