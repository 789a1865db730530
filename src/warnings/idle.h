/* Finds the settings that a route has been given, and that have no effect there.  These functions are pure.
 */
#ifndef IDEM_WARNINGS_IDLE_H
#define IDEM_WARNINGS_IDLE_H

#include <idem/fingerprint.h>

#include "../http/settings.h"

/* What decides whether a route uses a setting. */
struct idem_setting_use {
	const struct idem_settings *given; /* without defaults */
	const struct idem_settings *final; /* as the rules read them */
	bool asks, has_token, has_json_key;
	const struct idem_body_rules *body; /* the adapter's body rules, or NULL */
};

struct idem_idle_rule {
	const char *name; /* in settings.def, or of the adapter's member */
	bool (*is_idle)(const struct idem_setting_use *use);
	const char *detail; /* of IDEM_WARN_SETTING_IDLE */
};

/* The list ends with a NULL name, and has at most 32 rules. */
extern const struct idem_idle_rule idem_idle_rules[];

/*
 * Tells whether a text with JSON Pointers has the wildcards, indexes or commas of another syntax.  A member
 * may have such a name, so this is only a reason to warn.
 */
bool idem_has_foreign_pointer(struct idem_bytes text);

/* Returns a bit for each rule whose setting is idle. */
IDEM_PRIVATE_API uint32_t idem_find_idle_settings(const struct idem_setting_use *use);

/* Returns the first rule whose setting is idle, or NULL. */
const struct idem_idle_rule *idem_find_idle_rule(const struct idem_setting_use *use);

#endif
