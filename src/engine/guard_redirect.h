/*
 * Lets a client follow a recorded redirect, although it sends the same key with another request.  Not part
 * of the library's interface.
 *
 * The record's tag says where it redirects to.  A request for that target is guarded under the next id, which
 * follows from the key's.  Any other request with the key is still a mismatch.
 */
#ifndef IDEM_ENGINE_GUARD_REDIRECT_H
#define IDEM_ENGINE_GUARD_REDIRECT_H

#include <idem/guard.h>

/*
 * Notes the Location of the redirect that the execution has answered.  False: it is the request's own
 * resource, and nothing is noted.
 */
bool idem_guard_note_redirect(struct idem_guard *guard, struct idem_bytes location);

/*
 * Notes the Location of a redirect that is recorded even if it leads to the request's own resource.  A client
 * can then follow it if the final slash differs, or for a permanent move the scheme or the host.
 */
void idem_guard_note_move(struct idem_guard *guard, struct idem_bytes location, bool is_permanent);

/* Notes the Location of a page that shows the result.  Only a request without a body can follow it. */
void idem_guard_note_result_page(struct idem_guard *guard, struct idem_bytes location);

/* Tells whether the verdict is IDEM_MISMATCH because recorded redirects lead back to the request's target. */
bool idem_guard_met_loop(const struct idem_guard *guard);

/* After IDEM_REPLAY, tells whether a request has followed that redirect to its end. */
bool idem_guard_has_arrived(const struct idem_guard *guard);

#define IDEM_ANY_REDIRECT 300

/*
 * After IDEM_MISMATCH, returns the status of the recorded redirect that keeps a new credential or a corrected
 * request out.  Returns IDEM_ANY_REDIRECT if the store does not show that status, and 0 for any other cause.
 */
unsigned idem_guard_blocking_redirect(const struct idem_guard *guard);

/* If the cell is a recorded redirect, changes its id to the next one, and returns true. */
bool idem_redirect_advance(const struct idem_cell *cell, struct idem_id *id);

#endif
