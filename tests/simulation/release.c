/*
 * Makes a node write the pins and tags of the last release, 0.14.  tests/released/ runs the real release, but
 * without faults.
 */
#include "engine/guard_setup.h"
#include "simulation.h"

bool
is_old(const struct node *node)
{
	return life.has_old_node && node == nodes;
}

static struct idem_guard_setup
age_setup(struct idem_guard_setup setup)
{
	/* An early_digest of 0 tells __wrap_idem_pin_write_tenant() to write no mark. */
	setup.tenant = (struct idem_tenant){.digest = setup.tenant.early_digest,
	                                    .covers_host = setup.tenant.covers_host};
	if (setup.second_pin_text.len > 0)
		setup.pin_text = setup.second_pin_text;
	setup.second_pin_text.len = 0;
	if (setup.joins_rival || (setup.pin == IDEM_PIN_HOST && setup.pin_text.len == 0 &&
	                          setup.tenant.digest == IDEM_PIN_NO_TENANT))
		setup.pin = IDEM_PIN_NONE;
	return setup;
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
typeof(idem_guard_set_up) __real_idem_guard_set_up, __wrap_idem_guard_set_up;
typeof(idem_pin_write_tenant) __real_idem_pin_write_tenant, __wrap_idem_pin_write_tenant;

int
__wrap_idem_guard_set_up(struct idem_guard_env *env, const struct idem_guard_setup *setup,
                         const struct idem_guard_events *events, void *host, struct idem_guard **ret_guard)
{
	const struct idem_guard_setup chosen = is_old(host) ? age_setup(*setup) : *setup;

	return __real_idem_guard_set_up(env, &chosen, events, host, ret_guard);
}

void
__wrap_idem_pin_write_tenant(struct idem_cell *pin, const struct idem_tenant *tenant)
{
	if (tenant->early_digest == 0)
		pin->attempt = tenant->digest;
	else
		__real_idem_pin_write_tenant(pin, tenant);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
