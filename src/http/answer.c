/* Describes the answers that Idem gives itself.  idem_problem_render() writes their usual body. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "../base/bytes.h"
#include "rules.h"

enum idem_http_step
idem_http_refuse(enum idem_problem_code code, const char *detail, struct idem_problem *ret_problem)
{
	*ret_problem = (struct idem_problem){.code = code, .detail = idem_bytes_of(detail)};
	return IDEM_HTTP_ANSWER;
}

struct idem_http_answer
idem_http_plan_answer(const struct idem_http_rules *rules, enum idem_problem_code code,
                      enum idem_http_contact contact)
{
	struct idem_http_answer answer = {
		.status = code == IDEM_PROBLEM_IN_PROGRESS && rules->settings->conflict_is_429
	                          ? 429
	                          : idem_problem_status(code),
		.outcome = idem_judgement_of_problem(code),
		.invites_retry = code == IDEM_PROBLEM_IN_PROGRESS || code == IDEM_PROBLEM_STORE_UNAVAILABLE ||
	                         code == IDEM_PROBLEM_TOKEN_KEY_UNKNOWN ||
	                         code == IDEM_PROBLEM_CALLER_UNAVAILABLE,
	};

	/* The next retry asks the backend again, and may resolve the doubt. */
	answer.invites_retry |= code == IDEM_PROBLEM_OUTCOME_UNKNOWN && contact == IDEM_HTTP_ASKED;
	/* The request may have run, so an outer Idem must not release the key. */
	if (contact != IDEM_HTTP_UNSENT && answer.outcome == IDEM_JUDGED_NOT_EXECUTED)
		answer.outcome = IDEM_JUDGED_UNKNOWN;
	return answer;
}

size_t
idem_http_list_answer_fields(const struct idem_http_rules *rules, const struct idem_http_answer *answer,
                             struct idem_bytes docs_url, char *buf,
                             struct idem_field ret_fields[IDEM_HTTP_ANSWER_FIELDS_MAX])
{
	enum { SECONDS_LEN = 21 };
	static const char relation[] = ">; rel=\"describedby\"";
	char *link = buf + SECONDS_LEN;
	size_t count = 0;

	_Static_assert(SECONDS_LEN + sizeof relation <= IDEM_HTTP_ANSWER_BUF_LEN, "both values fit");
	if (docs_url.len > 0) {
		link[0] = '<';
		memcpy(link + 1, docs_url.data, docs_url.len);
		memcpy(link + 1 + docs_url.len, relation, sizeof relation - 1);
		ret_fields[count++] =
			(struct idem_field){idem_bytes_of("Link"), {link, docs_url.len + sizeof relation}};
	}
	if (answer->invites_retry) {
		(void)snprintf(buf, SECONDS_LEN, "%" PRIu64,
		               rules->settings->retry_after_ms / 1000 +
		                       (rules->settings->retry_after_ms % 1000 > 0));
		ret_fields[count++] = (struct idem_field){idem_bytes_of("Retry-After"), idem_bytes_of(buf)};
	}
	return count;
}
