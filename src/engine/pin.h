/*
 * Pins: small cells beside a key's own, which tie the key to its first caller or its first host.  They change
 * no id and no record, so hosts with and without them can share a store.  Not part of the library's
 * interface.
 *
 * A pin is a STORED cell whose id begins with IDEM_PIN_PREFIX, and whose fingerprint says what the key is
 * tied to.  Its payload is a fixed record, so that versions before 0.5 can read, verify and copy it.
 */
#ifndef IDEM_ENGINE_PIN_H
#define IDEM_ENGINE_PIN_H

#include <string.h>

#include <idem/guard.h>

/* It takes the place of a scope's hash.  Stored cells depend on it. */
#define IDEM_PIN_PREFIX "idem pin, no key"

enum idem_pin_kind {
	IDEM_PIN_NONE,
	IDEM_PIN_CALLER,       /* the same key and request are executed in only one scope */
	IDEM_PIN_INNER_CALLER, /* likewise, apart from the pins of an Idem in front of this one */
	IDEM_PIN_HOST,         /* a key's record and its doubt are for only one host */
};

static inline bool
idem_id_is_pin(const struct idem_id *id)
{
	return memcmp(id->b, IDEM_PIN_PREFIX, IDEM_ID_LEN / 2) == 0;
}

/* Makes the id of a key's pin for its host.  A caller's pin has the key's id as its fingerprint instead. */
bool idem_pin_name_for_host(const struct idem_id *key, struct idem_id *ret_pin) IDEM_MUST_CHECK;

/*
 * Gives the guard a pin, before begin().  text is the whole key for a caller's pin, and otherwise the host.
 * It must stay valid until the guard is freed.  A request that the pin refuses gets IDEM_MISMATCH.
 */
void idem_guard_set_pin(struct idem_guard *guard, enum idem_pin_kind kind, struct idem_bytes text);

/* Returns the kind of the pin that has refused the request, or IDEM_PIN_NONE. */
enum idem_pin_kind idem_guard_refusing_pin(const struct idem_guard *guard);

/* Remembers the settings under which a path was last executed.  It refuses nothing. */
struct idem_route_pin {
	uint64_t path; /* a hash */
	struct idem_fingerprint settings;

	/* The guard sets these before a verdict, if the request has won its key. */
	bool was_reached, had_earlier;
	struct idem_fingerprint earlier;
};

/* Call it before begin().  The pin must stay valid until the guard is freed. */
void idem_guard_set_route_pin(struct idem_guard *guard, struct idem_route_pin *pin);

#endif
