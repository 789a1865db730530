/* The three outcomes of version 0.1, as a view of idem_judge(). */
#include <idem/judge.h>
#include <idem/outcome.h>

static const uint16_t default_retryable[] = {401, 408, 425, 429, 503};
static const uint16_t default_unknown[] = {502, 504};

const struct idem_outcome_rules idem_outcome_rules_default = {
	default_retryable,
	sizeof default_retryable / sizeof default_retryable[0],
	default_unknown,
	sizeof default_unknown / sizeof default_unknown[0],
};

enum idem_outcome
idem_outcome_of(const struct idem_outcome_rules *rules, const struct idem_execution *execution)
{
	const struct idem_judge_rules lists = {
		.unknown = {rules->unknown, rules->unknown_count},
		.not_executed = {rules->retryable, rules->retryable_count},
	};
	const struct idem_evidence evidence = {
		.earlier_doubt = execution->sent && execution->earlier_doubt,
		.sent = execution->sent,
		.answered = execution->from_backend,
		.whole = execution->whole,
		.status = execution->status,
	};

	switch (idem_judge(&lists, &evidence)) {
	case IDEM_JUDGED_NOT_EXECUTED:
		return IDEM_OUTCOME_RELEASE;
	case IDEM_JUDGED_UNKNOWN:
		return IDEM_OUTCOME_DOUBT;
	default:
		return IDEM_OUTCOME_KEEP;
	}
}
