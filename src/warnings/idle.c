/*
 * Finds idle settings: those that have no effect because another setting is missing.  A setting is not idle
 * if the route behaves as the setting says anyway.
 */
#include "idle.h"

static bool
is_on(uint64_t given)
{
	return given != IDEM_UNSET && given != 0;
}

/*
 * Each row is RULE(name, member, condition, needs).  The setting has an effect only if the condition holds,
 * and "needs" says so in words.  A rule need not check that the host has the setting, because a setting that
 * the host lacks is never set.
 */
#define RULES                                                                                                \
	RULE(window, window_ms, use->final->stops_double_submits,                                            \
	     "the contract \"checkout\" or \"double-submit\"")                                               \
	RULE(waiters, waiters, use->final->wait_ms > 0, "a \"wait\" above 0")                                \
	RULE(ask_proof, ask_proof, use->asks, "\"ask\"")                                                     \
	RULE(anonymous, refuses_anonymous, use->final->refuses_anonymous, NO_EVENTS)                         \
	RULE(new_credential, pins_callers, use->final->pins_callers, NO_EVENTS)                              \
	RULE(other_host, pins_hosts, use->final->pins_hosts, NO_EVENTS)

#define NO_EVENTS "a route that is not for webhooks"

#define RULE(name, member, is_used, needs)                                                                   \
	static bool is_##name##_idle(const struct idem_setting_use *use)                                     \
	{                                                                                                    \
		return is_on(use->given->member) && !(is_used);                                              \
	}
RULES
#undef RULE

static bool
is_edits_idle(const struct idem_setting_use *use)
{
	return use->given->takes_edits == false && use->final->stops_double_submits != IDEM_SUBMITS_ON;
}

static bool
are_body_rules_idle(const struct idem_setting_use *use)
{
	const struct idem_body_rules *body = use->body;

	if (body == NULL)
		return false;
	if (body->mode == IDEM_BODY_JSON)
		return body->json_max == 0;
	return body->ignore_count + body->only_count > 0;
}

/*
 * A "]" suggests a syntax other than JSON Pointer only if a "/" follows it.  A final "]" may just end a form
 * field's name, as in order[token].  No "/" follows such a name, because a form field has no members.
 */
bool
idem_has_foreign_pointer(struct idem_bytes text)
{
	const char *chars = text.data;

	for (size_t i = 1; i < text.len; i++) {
		if (chars[i] == '*' && chars[i - 1] != '~')
			return true;
		if (chars[i] == '/' && (chars[i - 1] == ']' || chars[i - 1] == ','))
			return true;
	}
	return false;
}

static bool
is_ignore_idle(const struct idem_setting_use *use)
{
	return idem_has_foreign_pointer(use->given->ignored_members);
}

static bool
is_event_id_idle(const struct idem_setting_use *use)
{
	return idem_has_foreign_pointer(use->given->event_id);
}

#define RULE(name, member, is_used, needs) {#name, is_##name##_idle, needs},

const struct idem_idle_rule idem_idle_rules[] = {
	{"settings.body_rules", are_body_rules_idle, "the mode IDEM_BODY_JSON, and a json_max above 0"},
	{"edits", is_edits_idle, "the contract \"double-submit\""},
	{"ignore", is_ignore_idle,
         "separate JSON Pointers, such as \"/events/~*/attempt\" for every element"},
	{"event_id", is_event_id_idle, "a JSON Pointer to one member, such as \"body=/events/0/id\""},
	RULES{0},
};

_Static_assert(sizeof idem_idle_rules / sizeof *idem_idle_rules <= 33, "each rule needs a bit");

uint32_t
idem_find_idle_settings(const struct idem_setting_use *use)
{
	uint32_t idle = 0;

	for (size_t i = 0; idem_idle_rules[i].name != NULL; i++)
		idle |= (uint32_t)idem_idle_rules[i].is_idle(use) << i;
	return idle;
}

const struct idem_idle_rule *
idem_find_idle_rule(const struct idem_setting_use *use)
{
	for (const struct idem_idle_rule *rule = idem_idle_rules; rule->name != NULL; rule++)
		if (rule->is_idle(use))
			return rule;
	return NULL;
}
