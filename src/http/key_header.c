/* Guesses from a header's name whether it holds a key. */
#include "key_header.h"

#include <string.h>

#include "../base/ascii.h"

/*
 * Tells whether the name contains one of the words in texts.  The words are in lower case, and each is
 * followed by a space.
 */
static bool
has_any(const char *name, const char *texts)
{
	for (size_t len; *texts != '\0'; texts += len + 1) {
		len = strcspn(texts, " ");
		for (const char *at = name; *at != '\0'; at++)
			if (strncmp(at, texts, len) == 0)
				return true;
	}
	return false;
}

enum idem_key_likeness
idem_header_key_likeness(struct idem_bytes name)
{
	char text[66]; /* the name in lower case, plus "$", so that a pattern can match the name's end */

	if (name.len > sizeof text - 2)
		return IDEM_UNLIKE_KEY;
	for (size_t i = 0; i < name.len; i++)
		text[i] = idem_ascii_lower(((const char *)name.data)[i]);
	memcpy(text + name.len, "$", 2);

	if (has_any(text, "attempt execution ttl expir "))
		return IDEM_UNLIKE_KEY;
	if (has_any(text, "idempot dedup delivery$ "))
		return IDEM_LIKE_KEY;
	/* Look for a name that suggests an id, but exclude the ids of credentials, callers and traces. */
	if (!has_any(text, "-id$ uuid$ guid$ -key$ nonce$ eventid$ messageid$ requestid$ ") ||
	    has_any(text,
	            "api-key auth access secret session websocket trace span client user account tenant "
	            "subscription "))
		return IDEM_UNLIKE_KEY;
	return has_any(text, "webhook svix event message delivery notification transmission ")
	               ? IDEM_LIKE_KEY
	               : IDEM_MAY_BE_KEY;
}

const char *
idem_header_contract(struct idem_bytes name)
{
	static const struct {
		const char *header, *contract;
	} senders[] = {
		{"ce-id", "cloudevents"},
		{"repeatability-request-id", "repeatable-requests"},
		{"stripe-signature", "stripe-webhooks"},
		{"svix-id", "standard-webhooks"},
		{"webhook-id", "standard-webhooks"},
		{"x-github-delivery", "github-webhooks"},
		{"x-shopify-webhook-id", "shopify-webhooks"},
	};

	for (size_t i = 0; i < sizeof senders / sizeof *senders; i++)
		if (idem_ascii_is(name, senders[i].header))
			return senders[i].contract;
	return NULL;
}
