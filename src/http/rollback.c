/*
 * Writes a route's rules for outcomes in the format that the backend's transaction helpers read: see
 * rollback.h.
 */
#include "../base/sha256.h"

#include <stdio.h>
#include <string.h>

#include "../base/hex.h"
#include "../formats/pointer.h"
#include "../formats/target.h"
#include "events.h"
#include "fields.h"
#include "rollback.h"

#define DIGEST_LEN (2 * (size_t)IDEM_SHA256_LEN)

/*
 * The rules cover no higher status, because the transaction helpers (helpers/) always roll back after a 5xx.
 */
#define LAST_STATUS 499

struct writer {
	char *buf;
	size_t len;
	size_t useful_len; /* the length up to the last complete rule that causes a rollback */
	bool is_full;
};

static void
add_text(struct writer *out, const char *text)
{
	size_t len = strlen(text);

	out->is_full |= len > IDEM_HTTP_ROLLBACK_MAX - out->len;
	if (out->is_full)
		return;
	memcpy(out->buf + out->len, text, len);
	out->len += len;
}

/* Adds an argument to a condition.  "+" is encoded too, because some decoders read it as a space. */
static void
add_argument(struct writer *out, struct idem_bytes argument)
{
	const uint8_t *bytes = argument.data;

	add_text(out, ":");
	for (size_t i = 0; i < argument.len && !out->is_full; i++) {
		char text[sizeof "%00"] = {(char)bytes[i]};

		if (bytes[i] <= ' ' || bytes[i] > '~' || strchr("\"%+,:\\", bytes[i]) != NULL) {
			text[0] = '%';
			idem_hex_write(&bytes[i], 1, &text[1]);
		}
		add_text(out, text);
	}
}

static void
begin_rule(struct writer *out, enum idem_judgement outcome, unsigned first_status, unsigned last_status)
{
	char text[64];

	(void)snprintf(text, sizeof text, ", %s status:%u:%u", idem_judgement_name(outcome), first_status,
	               last_status);
	add_text(out, text);
}

static void
end_rule(struct writer *out, enum idem_judgement outcome)
{
	if (!out->is_full && outcome != IDEM_JUDGED_EXECUTED)
		out->useful_len = out->len;
}

static void
add_condition(struct writer *out, const struct idem_body_test *condition)
{
	static const char *const names[] = {
		[IDEM_BODY_VALUE] = " equals",  [IDEM_BODY_ABSENT] = " absent",
		[IDEM_BODY_TRUTHY] = " truthy", [IDEM_BODY_STRING] = " string",
		[IDEM_BODY_TEXT] = " text",
	};

	if (condition->wanted == IDEM_BODY_VALUE && condition->value.data == NULL)
		add_text(out, " present");
	else
		add_text(out, names[condition->wanted]);
	if (condition->value.data != NULL)
		add_argument(out, condition->value);
	for (size_t i = 0; condition->member != NULL && i < condition->member->count; i++)
		add_argument(out, condition->member->tokens[i]);
}

/*
 * Returns the highest status that a client may take for a success.  Such a response causes a rollback only if
 * a rule says for certain that the work was not done.
 */
static unsigned
find_last_success(const struct idem_http_rollback *rollback)
{
	return rollback->rules->is_for_events ? IDEM_HTTP_EVENT_FAILS_FROM - 1 : 399;
}

/*
 * If a rule gives a successful response the outcome "unknown", write the rule with "executed" instead.  The
 * transaction then commits the work and its record, so the outcome is no longer unknown.
 */
static void
add_body_rule(struct writer *out, const struct idem_content_rule *rule, unsigned last_success)
{
	enum idem_judgement outcome = rule->outcome;
	unsigned first = rule->status, last = rule->status;

	if (rule->status == 0) {
		first = 200;
		last = LAST_STATUS;
	} else if (rule->status > IDEM_STATUS_CLASS) {
		first = 100 * (rule->status - IDEM_STATUS_CLASS);
		last = first + 99;
	}
	if (outcome == IDEM_JUDGED_UNKNOWN) {
		outcome = IDEM_JUDGED_EXECUTED;
		last = last < last_success ? last : last_success;
	}
	if (first > last || first > LAST_STATUS)
		return;
	begin_rule(out, outcome, first, last);
	for (size_t i = 0; i < rule->condition_count; i++)
		add_condition(out, &rule->conditions[i]);
	end_rule(out, outcome);
}

/*
 * Tells whether a 4xx other than 402 must be rolled back because an earlier attempt has failed on a route
 * with the setting "repeatable".  If the 4xx were recorded, no retry could finish that attempt's work.
 */
static bool
must_stay_unfinished(const struct idem_http_rollback *rollback)
{
	return rollback->rules->settings->is_repeatable && rollback->follows_failure &&
	       !rollback->has_expression;
}

/*
 * Tells whether a response is rolled back because of its status alone.  A rejected webhook event and a 4xx
 * for a click are rolled back, because the same request will be sent again.  So is a 4xx other
 * than 402 if must_stay_unfinished() is true.  No other status below 500 causes a rollback, because the
 * handler may have written data about the rejection.
 */
static bool
is_rolled_back(const struct idem_http_rollback *rollback, unsigned status)
{
	const struct idem_evidence evidence = {
		.sent = true, .answered = true, .whole = true, .status = status};

	if (rollback->is_click && status / 100 == 4)
		return true;
	if (must_stay_unfinished(rollback) && status / 100 == 4 && status != 402)
		return true;
	return rollback->rules->is_for_events && status <= LAST_STATUS &&
	       !idem_http_is_kept(idem_judge(&rollback->rules->outcomes, &evidence));
}

static void
add_statuses(struct writer *out, const struct idem_http_rollback *rollback)
{
	for (unsigned status = IDEM_HTTP_EVENT_FAILS_FROM; status <= LAST_STATUS; status++) {
		unsigned first = status;

		if (!is_rolled_back(rollback, status))
			continue;
		while (is_rolled_back(rollback, status + 1))
			status++;
		begin_rule(out, IDEM_JUDGED_NOT_EXECUTED, first, status);
		end_rule(out, IDEM_JUDGED_NOT_EXECUTED);
	}
}

static void
add_location(struct writer *out, struct idem_bytes host, struct idem_bytes path, struct idem_bytes query)
{
	begin_rule(out, IDEM_JUDGED_NOT_EXECUTED, 301, 308);
	add_text(out, " login");
	add_argument(out, host);
	add_argument(out, path);
	add_argument(out, query);
	end_rule(out, IDEM_JUDGED_NOT_EXECUTED);
}

/*
 * A login page on the request's own host gets two rollback rules, one with the host name and one without.
 * The backend may see a different host name than its clients use.
 */
static void
add_login_page(struct writer *out, struct idem_bytes own_host, struct idem_bytes page)
{
	struct idem_bytes query = page, place = idem_bytes_split(&query, '?');
	struct idem_bytes host = idem_target_find_host(place), path = idem_target_find_path(place);

	if (host.len == 0 || is_same_name(host, own_host)) {
		add_location(out, (struct idem_bytes){0}, path, query);
		host = own_host;
	}
	if (host.len > 0)
		add_location(out, host, path, query);
}

/*
 * Writes the claim's SHA-256, which proves that Idempotency-Rollback comes from Idem.  No client knows the
 * claim, so none can forge this digest.  A helper believes no Idempotency-Rollback without it.
 */
static bool
write_digest(struct idem_bytes claim, char *buf)
{
	uint8_t digest[IDEM_SHA256_LEN];
	struct idem_sha256 sha;

	if (idem_sha256_init(&sha) != IDEM_OK || idem_sha256_add(&sha, claim.data, claim.len) != IDEM_OK ||
	    idem_sha256_end(&sha, digest) != IDEM_OK)
		return false;
	idem_hex_write(digest, sizeof digest, buf);
	return true;
}

bool
idem_http_write_rollback(const struct idem_http_rollback *rollback, char buf[IDEM_HTTP_ROLLBACK_MAX],
                         struct idem_bytes *ret_value)
{
	struct writer out = {.buf = buf, .len = DIGEST_LEN};

	/*
	 * Always commit an MCP response with a requestState.  It asks the client to continue the call with
	 * another request, but work may already have been done.
	 */
	if (rollback->is_call)
		add_text(&out, ", executed status:200:200 string:result:requestState");
	if (rollback->has_expression)
		begin_rule(&out, IDEM_JUDGED_EXECUTED, 200, find_last_success(rollback));
	for (size_t i = 0; i < rollback->body_rule_count; i++)
		add_body_rule(&out, &rollback->body_rules[i], find_last_success(rollback));
	if (rollback->is_click || rollback->rules->is_for_events || must_stay_unfinished(rollback))
		add_statuses(&out, rollback);
	for (struct idem_bytes rest = rollback->rules->login_pages; rest.len > 0;)
		add_login_page(&out, rollback->host, idem_bytes_split(&rest, ' '));
	if (out.useful_len > 0 && !write_digest(rollback->claim, buf))
		return false;
	*ret_value = (struct idem_bytes){buf, out.useful_len};
	return true;
}
