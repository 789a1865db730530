/* Applies rules to a body that has been read. */
#include <string.h>

#include "../base/bytes.h"
#include "../formats/pointer.h"
#include "content_plain.h"

static bool
is_truthy(const struct idem_json *json, const struct idem_json_value *value)
{
	const char *text;

	if (!idem_json_is_scalar(value))
		return true;
	if (value->type == IDEM_JSON_STRING)
		return value->len > 0;
	/* The other truthy values are true, and numbers with a nonzero digit before any exponent. */
	text = json->text + value->at;
	text += strspn(text, "-0.");
	return *text == 't' || (*text >= '1' && *text <= '9');
}

static bool
holds(const struct idem_body_test *condition, const struct idem_json *json)
{
	const struct idem_json_value *value = idem_pointer_get(condition->member, json);

	if (value == NULL || condition->wanted == IDEM_BODY_ABSENT)
		return value == NULL && condition->wanted == IDEM_BODY_ABSENT;
	if (condition->wanted == IDEM_BODY_TRUTHY)
		return is_truthy(json, value);
	if (condition->wanted == IDEM_BODY_STRING)
		return value->type == IDEM_JSON_STRING && value->len > 0;
	if (condition->value.data == NULL)
		return value->type != IDEM_JSON_NULL;
	return idem_json_is_scalar(value) && value->len == condition->value.len &&
	       memcmp(json->text + value->at, condition->value.data, value->len) == 0;
}

static bool
covers(const struct idem_content_rule *rule, unsigned status)
{
	return rule->status == 0 || rule->status == status ||
	       rule->status == IDEM_STATUS_CLASS + status / 100;
}

bool
idem_content_matters(unsigned status, const struct idem_content_rule *rules, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (covers(&rules[i], status))
			return true;
	return false;
}

bool
idem_content_may_keep(unsigned status, const struct idem_content_rule *rules, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (covers(&rules[i], status) &&
		    (rules[i].outcome == IDEM_JUDGED_EXECUTED || rules[i].outcome == IDEM_JUDGED_UNKNOWN))
			return true;
	return false;
}

enum idem_judgement
idem_content_judge_json(const struct idem_json *json, struct idem_bytes text, bool is_alone, unsigned status,
                        const struct idem_content_rule *rules, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		bool matches = covers(&rules[i], status) && (!rules[i].alone || is_alone);

		for (size_t j = 0; matches && j < rules[i].condition_count; j++) {
			const struct idem_body_test *condition = &rules[i].conditions[j];

			if (condition->wanted == IDEM_BODY_TEXT)
				matches = text.len > 0 && idem_bytes_equal(text, condition->value);
			else
				matches = json != NULL && holds(condition, json);
		}
		if (matches)
			return rules[i].outcome;
	}
	return IDEM_JUDGED_NONE;
}
