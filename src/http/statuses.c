/* Combines a route's lists of statuses with the default ones. */
#include "statuses.h"

#include "fields.h"

uint16_t
idem_http_parse_status(struct idem_bytes word)
{
	const char *text = word.data;
	unsigned status = 0;

	if (word.len == 3 && text[0] >= '2' && text[0] <= '5' &&
	    idem_ascii_is((struct idem_bytes){text + 1, 2}, "xx"))
		return (uint16_t)(IDEM_STATUS_CLASS + text[0] - '0');
	for (size_t i = 0; i < word.len && status <= 599; i++) {
		if (text[i] < '0' || text[i] > '9')
			return 0;
		status = 10 * status + (unsigned)(text[i] - '0');
	}
	return status >= 200 && status <= 599 ? (uint16_t)status : 0;
}

static bool
has_entry(struct idem_statuses list, uint16_t entry)
{
	for (size_t i = 0; i < list.count; i++)
		if (list.entries[i] == entry)
			return true;
	return false;
}

/*
 * Returns the list without the entries of "other".  The result is written to "room", which may be the list's
 * own array.
 */
static struct idem_statuses
subtract(struct idem_statuses list, struct idem_statuses other, uint16_t room[IDEM_USUAL_STATUSES_MAX])
{
	size_t count = 0;

	if (other.entries == NULL)
		return list;
	for (size_t i = 0; i < list.count; i++)
		if (!has_entry(other, list.entries[i]))
			room[count++] = list.entries[i];
	return (struct idem_statuses){room, count};
}

struct idem_judge_rules
idem_http_merge_statuses(struct idem_status_lists *lists)
{
	struct idem_judge_rules rules = idem_judge_rules_default;

	rules.trust_retry_after = lists->retryable.entries == NULL && lists->unknown.entries == NULL;
	rules.unknown = subtract(rules.unknown, lists->retryable, lists->usual_unknown);
	rules.not_executed = subtract(rules.not_executed, lists->unknown, lists->usual_retryable);
	rules.unknown = subtract(rules.unknown, lists->correctable, lists->usual_unknown);
	rules.not_executed = subtract(rules.not_executed, lists->correctable, lists->usual_retryable);
	if (lists->unknown.entries != NULL)
		rules.unknown = lists->unknown;
	if (lists->retryable.entries != NULL)
		rules.not_executed = lists->retryable;
	if (lists->correctable.entries != NULL)
		rules.refused = lists->correctable;
	return rules;
}
