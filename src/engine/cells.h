/*
 * The kinds of cell (entry) in a store.  See tag.h for the layout of their tags.
 *
 * The column "id" shows the two halves of an id: "scope" is the hash of a scope, "pin" is IDEM_PIN_PREFIX,
 * and X(...) is a hash whose input begins with the letter X.  The column "writer" names a .c file in
 * src/engine/. The header guard_submit.h explains turns and places.
 *
 *   kind          id                       meaning                           lifetime       writer
 *   ------------  -----------------------  --------------------------------  -------------  --------------
 *   key           scope, key               a lock, a record or a doubt       ttl            step
 *   redirect      scope, R(earlier id)     the key at a redirect's target    ttl            guard_redirect
 *   keyless       scope, R(turn, request)  like a key, for a double submit   window         guard_submit
 *   checkout      host, cart               the latest request for a cart     window + turn  guard_window
 *   cookies       scope, K(key, request)   the cookies of a form's response  window         guard_submit
 *   caller's pin  pin, C(key, request)     the id that may run a request     as its key     guard_pin
 *   inner pin     pin, I(key, request)     caller's pin behind another Idem  as its key     guard_pin
 *   host's pin    pin, H(key)              the host name that owns a key     as its key     guard_pin
 *   route's pin   pin, path                the settings of its last request  as a key       guard_pin
 *   turn          pin, T(scope, place)     the cell of the latest request    window + turn  guard_submit
 *
 * A doubt and its pins can outlive the ttl (keep.h).  A keyless request's lost answer is in doubt for a turn.
 * The pins of callers and hosts also hold a digest of the key's tenant (pin.h).  A JWT's holder can have two
 * caller's pins, one for the user and one for the login (http/pin.c).
 *
 * The lifetime "turn" is IDEM_TURN_MS.  Operators also write keys, and transactions write records.  Versions
 * up to 0.13 also wrote pins with the letters A, V and E for double submits.  Nothing reads those.
 */
#ifndef IDEM_ENGINE_CELLS_H
#define IDEM_ENGINE_CELLS_H

#include "guard_submit.h"
#include "pin.h"

/*
 * Tells whether a cell is a pin that belongs to one key, and means nothing without that key.  A turn
 * belongs to no key, but only its short lifetime shows that.  So
 * this returns false for every short-lived pin.  Such a pin can be left to expire.
 */
static inline bool
idem_cell_ties_key(const struct idem_id *id, const struct idem_cell *cell)
{
	return idem_id_is_pin(id) && !idem_pin_is_of_route(id) &&
	       cell->retain_ms > IDEM_TURN_MS + IDEM_WINDOW_MAX_MS;
}

/*
 * Tells whether a purge may remove this cell if it finds no key for the cell.  A pin that was written before
 * its key is left to expire instead.
 */
static inline bool
idem_cell_may_be_orphan(const struct idem_id *id, const struct idem_cell *cell)
{
	return idem_cell_ties_key(id, cell) && !idem_pin_is_ahead(cell);
}

#endif
