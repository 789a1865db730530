/* The rules for events, and the keys that are not a client's.  Stored ids depend on the keys that are made
 * here. */
#include "events.h"

#include "../base/hex.h"
#include "../formats/jwt_hints.h"
#include "fields.h"

void
idem_http_adapt_to_events(struct idem_settings *settings)
{
	settings->refuses_anonymous = false;
	settings->pins_callers = false;
	settings->pins_hosts = false;
}

bool
idem_http_takes_any_id(const struct idem_http_rules *rules)
{
	const struct idem_key_rules *key = &rules->key;

	return rules->is_for_events && !rules->settings->required && key->syntax != IDEM_KEY_STRICT &&
	       key->format == IDEM_KEY_ANY && key->min_len == 1 && key->max_len == IDEM_KEY_MAX;
}

/*
 * Makes a checkout's key.  The cart's id is the application's, so any id is accepted.  One that is too long,
 * or is no text, becomes its beginning and a digest.  Returns IDEM_OK or IDEM_E_NOMEM.
 */
static int
name_cart(const struct idem_bytes *parts, size_t count, struct idem_key *ret_key)
{
	static const struct idem_key_rules any_text = {
		.syntax = IDEM_KEY_TEXT, .min_len = 1, .max_len = IDEM_KEY_MAX};
	constexpr size_t SHOWN_MAX = 64;
	constexpr size_t DIGEST_LEN = 16;
	const char *text = parts[0].data;
	struct idem_fingerprint digest;
	size_t len = 0;
	int rc;

	if (count > 1)
		return idem_key_join(parts, count, ret_key);
	if (idem_key_from_text(&any_text, parts[0], ret_key) == IDEM_KEY_OK)
		return IDEM_OK;
	rc = idem_fingerprint_make(parts[0], nullptr, &digest);
	if (rc != IDEM_OK)
		return rc;
	for (; len < parts[0].len && len < SHOWN_MAX && text[len] > ' ' && text[len] <= '~'; len++)
		ret_key->text[len] = text[len];
	ret_key->text[len++] = '~';
	idem_hex_write(digest.b, DIGEST_LEN, ret_key->text + len);
	ret_key->len = len + 2 * DIGEST_LEN;
	return IDEM_OK;
}

int
idem_http_make_key(const struct idem_http_rules *rules, const struct idem_bytes *parts, size_t count,
                   bool last_is_field, struct idem_key *ret_key, char *why, size_t cap)
{
	/*
	 * If the route accepts any id, parse it with the lenient rules, so that an event still finds its
	 * record after the route's key syntax has changed.  An id beyond ASCII is never parsed.
	 */
	static const struct idem_key_rules lenient = IDEM_KEY_RULES_DEFAULT;
	enum idem_key_fault fault = IDEM_KEY_BAD_BYTE;

	if (idem_is_checkout(rules->settings))
		return name_cart(parts, count, ret_key);
	if (count != 1 || !idem_http_takes_any_id(rules))
		return idem_key_from_parts(&rules->key, parts, count, last_is_field, ret_key, why, cap);
	if (idem_is_ascii(parts[0]))
		fault = last_is_field ? idem_key_parse(&lenient, parts[0], ret_key)
		                      : idem_key_from_text(&lenient, parts[0], ret_key);
	if (fault == IDEM_KEY_OK)
		return IDEM_OK;
	if (fault != IDEM_KEY_EMPTY)
		return idem_key_join((struct idem_bytes[]){idem_bytes_of("id"), parts[0]}, 2, ret_key);
	(void)idem_key_fault_text(fault, &rules->key, why, cap);
	return IDEM_E_INVALID;
}

bool
idem_http_joins_senders(const struct idem_http_rules *rules)
{
	const struct idem_statuses *retryable = &rules->outcomes.not_executed;

	for (size_t i = 0; i < retryable->count && rules->is_for_events; i++)
		if (retryable->entries[i] == IDEM_STATUS_CLASS + 4)
			return true;
	return false;
}

bool
idem_http_sender_may_change(const struct idem_http_rules *rules, struct idem_bytes authorization,
                            unsigned status)
{
	struct idem_bytes token = authorization;
	struct idem_jwt_holder holder;

	if (!rules->is_for_events || status / 100 != 2 ||
	    !IS_NAMED(idem_bytes_take(&token, sizeof "Bearer " - 1), "Bearer "))
		return false;
	return !idem_http_joins_senders(rules) || idem_jwt_hash_holder(token, &holder) != IDEM_OK ||
	       holder.has_unknown_claim;
}
