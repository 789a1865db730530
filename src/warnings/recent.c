/*
 * The table of recent requests.  A slot is one 64-bit word: 40 bits of the hash that identifies the entry
 * (the parameter "about"), and 24 bits for its value.  The table needs no lock: if a race loses an entry, the
 * warning is merely raised by a later request.
 */
#include "../base/bytes.h"
#include "detect.h"

#define VALUE_BITS ((uint64_t)0xffffff)

static uint64_t
make_slot(uint64_t about, uint64_t value)
{
	return (about & ~VALUE_BITS) | (value & VALUE_BITS);
}

bool
idem_recent_differs(const struct idem_recent *recent, uint64_t about, struct idem_bytes value)
{
	uint64_t difference =
		recent->slots[about % IDEM_RECENT_SLOTS] ^ make_slot(about, idem_bytes_mix(about, value));

	return difference != 0 && difference <= VALUE_BITS;
}

bool
idem_recent_replace(struct idem_recent *recent, uint64_t about, struct idem_bytes value)
{
	bool differs = idem_recent_differs(recent, about, value);

	recent->slots[about % IDEM_RECENT_SLOTS] = make_slot(about, idem_bytes_mix(about, value));
	return differs;
}

bool
idem_recent_has(const struct idem_recent *recent, uint64_t about, struct idem_bytes value)
{
	return recent->slots[about % IDEM_RECENT_SLOTS] == make_slot(about, idem_bytes_mix(about, value));
}

uint64_t
idem_recent_count(struct idem_recent *recent, uint64_t about)
{
	uint64_t before = recent->slots[about % IDEM_RECENT_SLOTS];
	uint64_t count = (before ^ about) <= VALUE_BITS ? (before & VALUE_BITS) + 1 : 1;

	recent->slots[about % IDEM_RECENT_SLOTS] = make_slot(about, count);
	return count;
}
