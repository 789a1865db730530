/* Compares a request's tenant with that of its key's first request. */
#include "guard_internal.h"

void
idem_guard_set_tenant(struct idem_guard *guard, uint32_t tenant)
{
	guard->pin.tenant = tenant;
}

bool
idem_guard_met_other_tenant(const struct idem_guard *guard)
{
	return guard->pin.stage == IDEM_PIN_REFUSED && guard->pin.met_other_tenant;
}

bool
idem_guard_pin_has_other_tenant(const struct idem_guard *guard, const struct idem_cell *pin)
{
	uint32_t own = guard->pin.tenant, found = idem_pin_read_tenant(pin);

	return pin->state != IDEM_ABSENT && own != IDEM_PIN_ANY_TENANT && found != IDEM_PIN_ANY_TENANT &&
	       found != own;
}
