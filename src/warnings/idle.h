/* Finds the settings that a route has been given, and that have no effect there.  These functions are pure.
 */
#ifndef IDEM_WARNINGS_IDLE_H
#define IDEM_WARNINGS_IDLE_H

#include <idem/fingerprint.h>

#include "../http/settings.h"

/* What decides whether a route uses a setting. */
struct idem_setting_use {
	const struct idem_settings *given; /* without defaults */
	const struct idem_settings *final; /* the effective settings, with defaults */
	bool asks;
	const struct idem_body_rules *body; /* the adapter's body rules, or NULL */
};

struct idem_idle_rule {
	const char *name; /* the setting's name in settings.def, or the name of the adapter's struct member */
	bool (*is_idle)(const struct idem_setting_use *use);
	const char *detail; /* what the setting needs to have an effect, for IDEM_WARN_SETTING_IDLE */
};

/* The list ends with a NULL name, and has at most 32 rules. */
extern const struct idem_idle_rule idem_idle_rules[];

/*
 * Tells whether a list of JSON Pointers contains wildcards, bracketed indexes or commas, which JSON Pointer
 * does not support.  A member's name may really contain those characters, so this is only a reason to warn.
 */
bool idem_has_foreign_pointer(struct idem_bytes text);

/* Returns a bit for each rule in idem_idle_rules whose setting is set but has no effect. */
IDEM_PRIVATE_API uint32_t idem_find_idle_settings(const struct idem_setting_use *use);

/* Returns the first rule whose setting is set but has no effect, or NULL. */
const struct idem_idle_rule *idem_find_idle_rule(const struct idem_setting_use *use);

#endif
