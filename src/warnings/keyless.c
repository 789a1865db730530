/*
 * Notices a route whose key is almost never found.  Such a route guards nothing, or refuses everything,
 * usually because clients send the key somewhere else.
 *
 * Each route has a counter, its balance.  An accepted request without a key subtracts 1, and a request with a
 * key adds 100.  So the balance runs out only if fewer than one request in a hundred has a key.  A route that
 * has seen keys can have a long run of keyless requests without a warning.
 *
 * Anybody can send a request that is refused, so it counts only if it seems to have a key in another place,
 * or if it has a credential.
 */
#include <stdio.h>

#include "../base/bytes.h"
#include "../formats/key_member.h"
#include "../http/credentials.h"
#include "../http/fields.h"
#include "../http/key_header.h"
#include "../http/submit.h"
#include "detect.h"

#define KEY_CREDIT 100
#define CREDIT_MAX 10000

/*
 * The warning about missing keys is raised when key_balance falls to -MARGIN, and withdrawn when it reaches
 * +MARGIN.
 */
#define MARGIN 300

/*
 * The amount that a keyless request subtracts from key_balance if it has a key-like header, such as Svix-Id,
 * or such a JSON member.
 * While key_balance is above zero, such a request subtracts only 1.
 */
#define MISSED_KEY_COST 3

bool
idem_detect_key(struct idem_detector *detector, bool has_warned)
{
	atomic_long *balance = &detector->signs->key_balance;

	if (has_warned && *balance >= MARGIN) {
		*balance = CREDIT_MAX; /* start from the maximum, so that the warning does not soon return */
		return true;
	}
	if (*balance < CREDIT_MAX)
		*balance += KEY_CREDIT;
	return false;
}

/* Adds the name to the list, if it is new and fits. */
static void
note_header(char list[IDEM_SUBJECT_SIZE], struct idem_bytes name)
{
	struct idem_bytes rest = idem_bytes_of(list);
	size_t len = rest.len;

	for (; rest.len > 0; (void)idem_bytes_take(&rest, 1))
		if (is_same_name(idem_bytes_split(&rest, ','), name))
			return;
	if (len + 2 + name.len < IDEM_SUBJECT_SIZE)
		(void)snprintf(list + len, IDEM_SUBJECT_SIZE - len, "%s%.*s", len > 0 ? ", " : "",
		               (int)name.len, (const char *)name.data);
}

/* Notes the headers that may hold a key, and tells whether one of them probably does. */
static bool
examine_headers(const struct idem_facts *facts)
{
	struct idem_fields fields = facts->list_fields(facts->request);
	bool suggests_key = false;

	for (size_t i = 0; i < fields.count; i++) {
		enum idem_key_likeness likeness = idem_header_key_likeness(fields.all[i].name);

		if (likeness != IDEM_UNLIKE_KEY)
			note_header(facts->detector->key_headers, fields.all[i].name);
		suggests_key |= likeness == IDEM_LIKE_KEY;
	}
	return suggests_key;
}

bool
idem_detector_seeks_key(const struct idem_detector *detector)
{
	return detector->signs->key_balance > -MARGIN;
}

static bool
has_credential(const struct idem_facts *facts)
{
	struct idem_fields fields = facts->list_fields(facts->request);

	return idem_http_has_credential(fields) || find_field(fields, "Cookie").len > 0;
}

static bool
is_counted(const struct idem_facts *facts)
{
	if (!idem_detector_seeks_key(facts->detector))
		return false;
	if (facts->was_refused)
		return true;
	return facts->status != 0 && facts->status < 400 &&
	       !(facts->rules->settings->stops_double_submits &&
	         idem_http_only_checks_form(facts->list_fields(facts->request)));
}

void
idem_detect_keyless(const struct idem_facts *facts)
{
	atomic_long *balance = &facts->detector->signs->key_balance;
	const char *names = facts->detector->key_headers;
	enum idem_warning warning =
		facts->was_refused ? IDEM_WARN_KEY_REFUSED : idem_keyless_warning(facts->rules);
	bool has_credit = *balance > 0, suggests_key = false;
	char member[IDEM_KEY_MEMBER_SIZE];
	long cost;

	if (!is_counted(facts))
		return;
	if (!has_credit || facts->was_refused) {
		suggests_key = examine_headers(facts);
		if (warning != IDEM_WARN_CALLER_NOT_FOUND && idem_find_key_member(facts->json, member)) {
			suggests_key = true;
			warning = IDEM_WARN_KEY_IN_JSON;
			names = member;
		}
	}
	if (facts->was_refused && !suggests_key && !has_credential(facts))
		return;
	cost = suggests_key && !has_credit ? MISSED_KEY_COST : 1;
	if (atomic_fetch_sub(balance, cost) - cost <= -MARGIN)
		facts->warn(facts->request, warning, idem_bytes_of(names[0] != '\0' ? names : "none"));
}
