/*
 * Compares a request's tenant with that of its key's first request.
 *
 * A pin holds the first request's tenant.  But many requests name no tenant, and need no pin for anything
 * else.  A pin would make such a request a tenth dearer, so the guard spares it, and sets
 * IDEM_SPARED_PIN_BIT in the tags of the key's cell instead:
 *
 *                        the key's cell has the bit     it lacks the bit
 *   names a tenant       is refused                     checks the pin
 *   names none           goes on without a pin          checks the pin
 *
 * A caller's pin is still written.  But with the bit, the usual replay need not read it, and takes only one
 * call to the store.
 *
 * A request that is refused by this bit never writes the cell, so the bit passes from each attempt to the
 * next.
 */
#include "guard_internal.h"

void
idem_guard_set_tenant(struct idem_guard *guard, const struct idem_tenant *tenant)
{
	guard->pin.tenant = *tenant;
}

void
idem_guard_spare_pin(struct idem_guard *guard)
{
	if (guard->pin.kind == IDEM_PIN_HOST)
		guard->pin.kind = IDEM_PIN_NONE;
	guard->pin.is_spared = true;
}

bool
idem_guard_met_other_tenant(const struct idem_guard *guard)
{
	return guard->pin.stage == IDEM_PIN_REFUSED && guard->pin.met_other_tenant;
}

/*
 * Tells whether a duplicate has neither a tenant nor a host name, while the pin's digest may hold a host
 * name.  Such a retry gets its response, unless the pin is known to hold a tenant.
 */
static bool
reads_by_address(const struct idem_guard *guard, uint32_t digest)
{
	return guard->pin.tenant.covers_host && digest == IDEM_PIN_NO_TENANT &&
	       guard->pin.stage == IDEM_PIN_READING;
}

bool
idem_guard_pin_has_other_tenant(const struct idem_guard *guard, const struct idem_cell *pin)
{
	const struct idem_tenant *own = &guard->pin.tenant;
	const uint32_t found = idem_pin_read_tenant(pin);

	if (pin->state == IDEM_ABSENT || own->digest == IDEM_PIN_ANY_TENANT || found == IDEM_PIN_ANY_TENANT)
		return false;
	if (idem_pin_read_naming(pin) == IDEM_PIN_NAMING_UNKNOWN)
		return found != own->digest && found != own->early_digest &&
		       !reads_by_address(guard, own->early_digest);
	if (idem_pin_read_naming(pin) == IDEM_PIN_NAMES_NO_TENANT && reads_by_address(guard, own->digest))
		return false;
	return found != own->digest;
}

static bool
may_correct(const struct idem_guard *guard, const struct idem_cell *cell)
{
	return guard->op.verb == IDEM_CLAIM && !guard->spares_refusals && idem_cell_is_correctable(cell);
}

static bool
is_strangers_refusal(const struct idem_guard *guard, const struct idem_cell *cell)
{
	return memcmp(&cell->tag, &guard->pin.strangers_refusal, IDEM_TAG_LEN) == 0;
}

bool
idem_guard_corrects_stranger(struct idem_guard *guard)
{
	const struct idem_cell *found = &guard->op.found;

	if (guard->detached || !may_correct(guard, found) || is_strangers_refusal(guard, found))
		return false;
	guard->pin.strangers_refusal = found->tag;
	return true;
}

/* The key may have a pin, so the request uses one from now on.  Its tags lose IDEM_SPARED_PIN_BIT. */
static void
stop_sparing(struct idem_guard *guard)
{
	guard->pin.is_spared = false;
	if (guard->pin.kind == IDEM_PIN_NONE)
		guard->pin.kind = IDEM_PIN_HOST;
	idem_guard_trust_mark(guard, &guard->op.fresh);
	idem_guard_trust_mark(guard, &guard->op.won);
}

static bool
refuse(struct idem_guard *guard)
{
	guard->pin.stage = IDEM_PIN_REFUSED;
	guard->pin.verdict = IDEM_MISMATCH;
	guard->pin.met_other_tenant = true;
	guard->op.status = IDEM_OK;
	guard->op.verdict = IDEM_MISMATCH;
	guard->op.found = (struct idem_cell){0};
	return false;
}

bool
idem_guard_check_tenant(struct idem_guard *guard)
{
	struct idem_cell *seen = &guard->io.seen;
	bool is_strangers;

	if (guard->io.applied || seen->state == IDEM_ABSENT)
		return true;
	if (guard->pin.is_spared && !idem_cell_has_spared_pin(seen))
		stop_sparing(guard);
	if (memcmp(&seen->fingerprint, &guard->op.fingerprint, IDEM_FINGERPRINT_LEN) != 0)
		return true;
	is_strangers = guard->pin.tenant.is_named && idem_cell_has_spared_pin(seen);
	if (may_correct(guard, seen) && (is_strangers || is_strangers_refusal(guard, seen))) {
		/* Nothing was executed.  idem_step() replaces a refusal that has another fingerprint. */
		seen->fingerprint.b[0] ^= 0xff;
		return true;
	}
	/* Wait for a running attempt, because it can still end without an effect. */
	if (!is_strangers || (seen->state == IDEM_LOCKED && !idem_cell_is_in_doubt(seen)))
		return true;
	return refuse(guard);
}
