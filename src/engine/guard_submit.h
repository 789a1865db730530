/*
 * What a guard does for a form that is submitted twice.  Not part of the library's interface.
 *
 * It uses up to three cells beside the key's own:
 *
 *  - An alias leads from the id that a caller has with the cookies of a response to the id that it had
 * before. A browser stores those cookies at once, so a second click can already carry them.
 *  - Without a key, the id stands only for a caller and a URI.  Its turn names the cell of the latest
 * request. An equal request shares that cell, and any other begins a new turn.  So a repeated edit is
 * executed again, while the duplicates that already wait still get their response.
 *  - The response's cookies are kept for the window.  That cell has the session as its fingerprint, so the
 * store shows them to no other.
 *
 * Aliases and turns are pins.  Losing one can let a duplicate run, but never gives it another response.
 */
#ifndef IDEM_ENGINE_GUARD_SUBMIT_H
#define IDEM_ENGINE_GUARD_SUBMIT_H

#include <idem/guard.h>

enum idem_submit_kind {
	IDEM_SUBMIT_WITH_KEY,
	IDEM_SUBMIT_KEYLESS,
	IDEM_SUBMIT_EDIT, /* it only ends the turn, and gets IDEM_MISMATCH */
};

struct idem_submit {
	enum idem_submit_kind kind;
	uint64_t window_ms;
	bool may_have_alias; /* its scope is made of cookies */
	struct idem_fingerprint session;
};

/*
 * Gives the guard a response's cookies, as a record from malloc(3) that it takes over, or NULL.  next_id is
 * NULL, or the id that the request would have with these cookies.  Call it before the
 * settlement.
 */
void idem_guard_keep_cookies(struct idem_guard *guard, void *record, size_t len,
                             const struct idem_id *next_id);

/*
 * After IDEM_REPLAY, returns the fields that the replay adds, for idem_response_next().  They are valid until
 * the guard is freed.  Any guard may be asked.
 */
struct idem_bytes idem_guard_cookies(const struct idem_guard *guard);

#endif
