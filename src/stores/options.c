/* The options timeout=TIME and key_file=FILE, which the URI of every store may have. */
#include "options.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "address.h"
#include "report.h"

#define KEY_FILE "key_file="
#define TIMEOUT "timeout="
#define TIMEOUT_MAX_MS 60000

/* As nginx reads times: seconds, unless "ms" is behind them.  0: it is none. */
static uint64_t
time_parse(const char *text, size_t len)
{
	uint64_t time = 0, unit = 1000;

	if (len > 2 && memcmp(text + len - 2, "ms", 2) == 0) {
		unit = 1;
		len -= 2;
	} else if (len > 1 && text[len - 1] == 's') {
		len--;
	}
	for (size_t i = 0; i < len; i++) {
		if (text[i] < '0' || text[i] > '9' || time > TIMEOUT_MAX_MS)
			return 0;
		time = time * 10 + (uint64_t)(text[i] - '0');
	}
	return time * unit;
}

/* The "?" or "&" before the option that begins with name; NULL: there is none. */
static char *
find_option(char *uri, const char *name)
{
	char *mark = strchr(uri, '?');

	while (mark != NULL && strncmp(mark + 1, name, strlen(name)) != 0)
		mark = strchr(mark + 1, '&');
	return mark;
}

static void
remove_option(char *mark)
{
	const char *next = strchr(mark + 1, '&');

	if (next != NULL)
		memmove(mark + 1, next + 1, strlen(next + 1) + 1);
	else
		*mark = '\0';
}

/* Before anything is taken out, for a nested option would go with it. */
static int
check_nesting(const char *uri, char *why, size_t cap)
{
	const char *cure = idem_address_nested_option(uri);

	return cure != NULL ? idem_say(why, cap, IDEM_E_INVALID, "invalid store URI: %s", cure) : IDEM_OK;
}

int
idem_take_timeout(char *uri, uint64_t *ret_ms, char *why, size_t cap)
{
	char *mark = find_option(uri, TIMEOUT), shown[ADDRESS_MAX];
	int rc = check_nesting(uri, why, cap);
	size_t len;

	if (rc != IDEM_OK || mark == NULL)
		return rc;
	len = strcspn(mark + 1, "&");
	*ret_ms = time_parse(mark + 1 + strlen(TIMEOUT), len - strlen(TIMEOUT));
	if (*ret_ms < 1 || *ret_ms > TIMEOUT_MAX_MS)
		return idem_say(why, cap, IDEM_E_INVALID, "\"%s\": it must be a time from 1ms to 60s",
		                idem_address_public(mark + 1, len, shown));
	remove_option(mark);
	return IDEM_OK;
}

int
idem_take_keyring(char *uri, struct idem_keyring **ret_keyring, char *why, size_t cap)
{
	char *mark = find_option(uri, KEY_FILE), path[PATH_MAX];
	int rc = check_nesting(uri, why, cap);
	size_t len;

	if (rc != IDEM_OK || mark == NULL)
		return rc;
	len = strcspn(mark + 1, "&") - strlen(KEY_FILE);
	if (len == 0 || len >= sizeof path)
		return idem_say(why, cap, IDEM_E_INVALID, "key_file must be the path of a file");
	(void)snprintf(path, sizeof path, "%.*s", (int)len, mark + 1 + strlen(KEY_FILE));
	remove_option(mark);
	if (find_option(uri, KEY_FILE) != NULL)
		return idem_say(why, cap, IDEM_E_INVALID,
		                "key_file is given twice: put all keys into one file");
	return idem_keyring_read(path, ret_keyring, why, cap);
}

char *
idem_uri_without_options(const char *uri)
{
	char *copy = strdup(uri), *mark;

	while (copy != NULL &&
	       ((mark = find_option(copy, TIMEOUT)) != NULL || (mark = find_option(copy, KEY_FILE)) != NULL))
		remove_option(mark);
	return copy;
}
