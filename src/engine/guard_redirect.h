/*
 * Lets a client follow a recorded redirect, even though it then sends the same key with a different request.
 * Not part of the library's interface.
 *
 * The record's tag holds a hash of the redirect's target.  A request for that target is guarded under a new
 * id, which is derived from the key's id.  Any other request with the key is still a mismatch.
 */
#ifndef IDEM_ENGINE_GUARD_REDIRECT_H
#define IDEM_ENGINE_GUARD_REDIRECT_H

#include <idem/guard.h>

/*
 * Notes the Location of the redirect with which the backend has answered.  Returns false, and notes no
 * redirect, if the Location is the request's own resource.
 */
bool idem_guard_note_redirect(struct idem_guard *guard, struct idem_bytes location);

/*
 * Like idem_guard_note_redirect(), for a redirect that is recorded even if it leads to the request's own
 * resource.  A client can follow such a redirect with the same key if the Location adds or removes the final
 * slash.  If is_permanent is true, the client can also follow one that changes only the scheme or the host.
 */
void idem_guard_note_move(struct idem_guard *guard, struct idem_bytes location, bool is_permanent);

/* Notes the Location of a page that shows the result.  Only a request without a body can follow it. */
void idem_guard_note_result_page(struct idem_guard *guard, struct idem_bytes location);

/* Tells whether the verdict is IDEM_MISMATCH because recorded redirects lead back to the request's target. */
bool idem_guard_met_loop(const struct idem_guard *guard);

/* After a redirect is replayed, tells whether some request has followed the redirects to their end. */
bool idem_guard_has_arrived(const struct idem_guard *guard);

#define IDEM_ANY_REDIRECT 300

/*
 * Call this after IDEM_MISMATCH.  If a recorded redirect caused the refusal of a corrected request, or of a
 * retry with a new credential, returns the redirect's status.  IDEM_ANY_REDIRECT stands for an unknown
 * status.  Returns 0 in all other cases.
 */
unsigned idem_guard_blocking_redirect(const struct idem_guard *guard);

/*
 * If the cell is a recorded redirect, changes *id to the id for the request that follows the redirect, and
 * returns true.
 */
bool idem_redirect_advance(const struct idem_cell *cell, struct idem_id *id);

#endif
