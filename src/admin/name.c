/* Builds a key from the text or the parts that an operator has given. */
#include "name.h"

#include <string.h>

#include "../stores/report.h"

/*
 * Parses a key as labels and logs show it: without quotes, even if it has spaces, and with tabs between its
 * parts.
 */
static enum idem_key_fault
parse_as_shown(const struct idem_key_rules *rules, const char *text, struct idem_key *ret_key)
{
	enum idem_key_fault fault = idem_key_parse(rules, (struct idem_bytes){text, strlen(text)}, ret_key);
	char quoted[2 * IDEM_KEY_MAX + 2] = "\"";
	size_t len = 1;

	if (fault == IDEM_KEY_OK || strpbrk(text, " \t") == NULL)
		return fault;
	if (strlen(text) > IDEM_KEY_MAX)
		return IDEM_KEY_TOO_LONG;
	if (strchr(text, '\t') != NULL) {
		ret_key->len = strlen(text);
		memcpy(ret_key->text, text, ret_key->len);
		return IDEM_KEY_OK;
	}
	for (; *text != '\0'; text++) {
		if (*text == '"' || *text == '\\')
			quoted[len++] = '\\';
		quoted[len++] = *text;
	}
	quoted[len++] = '"';
	return idem_key_parse(rules, (struct idem_bytes){quoted, len}, ret_key);
}

int
idem_key_from_name(const struct idem_key_name *name, struct idem_key *ret_key, char *why, size_t cap)
{
	struct idem_key_rules rules = IDEM_KEY_RULES_DEFAULT;
	struct idem_bytes parts[IDEM_KEY_PARTS_MAX];
	enum idem_key_fault fault = IDEM_KEY_OK;
	size_t count = name->part_count;
	struct idem_key last = {0};
	int rc;

	memcpy(parts, name->parts, sizeof parts);
	if (name->nocase)
		rules.format = IDEM_KEY_UUID_NOCASE;
	if (count == 0) {
		fault = parse_as_shown(&rules, name->text, ret_key);
		rules.syntax = IDEM_KEY_TEXT;
		if (fault != IDEM_KEY_OK)
			fault = idem_key_parse(&rules, (struct idem_bytes){name->text, strlen(name->text)},
			                       ret_key);
	} else if (name->nocase) {
		fault = idem_key_from_text(&rules, parts[count - 1], &last);
		parts[count - 1] = (struct idem_bytes){last.text, last.len};
	}
	if (fault != IDEM_KEY_OK) {
		(void)idem_key_fault_text(fault, &rules, why, cap);
		return IDEM_E_INVALID;
	}
	rc = count > 0 ? idem_key_join(parts, count, ret_key) : IDEM_OK;
	return rc == IDEM_OK ? rc : idem_say(why, cap, rc, "%s", idem_strerror(rc));
}
