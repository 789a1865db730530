/*
 * What a guard does for a form that is submitted twice.  Not part of the library's interface.
 *
 * It uses these cells beside the key's own:
 *
 *  - An alias leads from the id that a caller has with the cookies of a response to the id that it had
 *    before.  A browser stores those cookies at once, so a second click can already carry them.
 *  - A turn names the cell of a caller's latest request to a path, if that had no key.  An equal request
 *    shares the cell, and any other begins a new turn.  So a repeated edit is executed again, while the
 *    duplicates that already wait still get their response.
 *  - A session that lives in its cookie is another caller after each edit, and can return to an earlier
 *    value.  So a browser's last request that has changed its session is noted, and makes any other one
 *    new again.
 *  - The response's cookies are kept for the window.  That cell has the session as its fingerprint, so the
 *    store shows them to no other.
 *
 * The first three are pins.  A route with "edits off" needs no turn and no last edit: all its requests belong
 * to one turn that is never stored, whose tag is zero.
 */
#ifndef IDEM_ENGINE_GUARD_SUBMIT_H
#define IDEM_ENGINE_GUARD_SUBMIT_H

#include <string.h>

#include <idem/guard.h>

/* The fingerprint of a request without a key begins with this.  Stored cells depend on it. */
#define IDEM_KEYLESS_MARK "keyless"

#define IDEM_COOKIES_LABEL "cookies of a form"

/* A turn must outlive its request's execution, so it is kept for this long plus the window. */
#define IDEM_TURN_MS (UINT64_C(15) * 60 * 1000)

/* The largest value of the setting "window". */
#define IDEM_WINDOW_MAX_MS (UINT64_C(60) * 60 * 1000)

/* Tells whether a cell expires with its window, so that its doubt needs no operator. */
static inline bool
idem_cell_is_keyless(const struct idem_cell *cell)
{
	return memcmp(cell->fingerprint.b, IDEM_KEYLESS_MARK, sizeof IDEM_KEYLESS_MARK) == 0;
}

struct idem_submit {
	bool has_key;
	bool ends_turn;    /* it is an edit, and no duplicate; without a key, its verdict is IDEM_MISMATCH */
	bool has_no_turns; /* an equal request is a duplicate, whatever has come between */
	bool may_have_alias; /* cookies can change its id */
	uint64_t window_ms;
	struct idem_id keyless_id; /* with a key: the id that it would have without */

	/* Digests.  The place and the scope name the turn, and browser names a place without any cookie. */
	struct idem_fingerprint place, browser, session;
};

/* What a response's cookies mean. */
struct idem_submit_cookies {
	void *record; /* from malloc(3), with the cookies as its fields; or NULL */
	size_t len;
	bool has_next_id, changes_session;
	struct idem_id next_id; /* that the request would have with them */
};

/* Call it before the settlement.  The guard takes the record over. */
void idem_guard_keep_cookies(struct idem_guard *guard, const struct idem_submit_cookies *cookies);

/*
 * After IDEM_REPLAY, returns the fields that the replay adds, for idem_response_next().  They are valid until
 * the guard is freed.  Any guard may be asked.
 */
struct idem_bytes idem_guard_cookies(const struct idem_guard *guard);

#endif
