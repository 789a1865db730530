/*
 * The URIs of stores, which are parsed and never opened.  Input: a text.  It is tried as a URI, and as the
 * password within one.  No message repeats a password, whatever characters stand around its middle.
 */
#include "fuzz.h"
#include "stores/open.h"
#include "uris.h"

static void
require_messages(const char *uri, const char *secret)
{
	struct store_uri parsed = {0};
	char why[512] = "";
	bool accepted = idem_uri_read(uri, &parsed, why, sizeof why) == IDEM_OK;

	require(secret == NULL || strstr(PUBLIC_ADDRESS(uri), secret) == NULL);
	require(!accepted || (parsed.timeout_ms <= 60000 && strlen(parsed.address) <= strlen(uri)));
	if (accepted && parsed.kind->on_server)
		accepted = (strcmp(parsed.kind->name, "postgres") == 0
		                    ? parses_as_postgres
		                    : parses_as_redis)(parsed.address, why, sizeof why);
	require(accepted || (why[0] != '\0' && (secret == NULL || strstr(why, secret) == NULL)));
	idem_uri_free(&parsed);
}

static void
require_within(struct idem_bytes part, const char *text)
{
	const char *p = part.data;

	require(part.len == 0 || (p >= text && p + part.len <= text + strlen(text)));
}

/* key_file would be read. */
static void
require_local(const char *text)
{
	const struct idem_store_options options = {.uri = text};
	char why[512];
	size_t size, number;

	if (strncmp(text, "lmdb:", 5) == 0 && strstr(text, "key_file") == NULL)
		require((idem_store_check(&options, why, sizeof why) == IDEM_OK) == (why[0] == '\0'));
	if (!idem_size_parse(text, strlen(text), &size))
		return;
	/* It has not wrapped around. */
	number = strtoull(text, NULL, 10);
	require(size >= number && (number == 0 ? size == 0 : size % number == 0));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const forms[][2] = {
		{"redis://user:", "@host:6379/0"},
		{"rediss://:", "@host?prefix=a"},
		{"redis://host?password=", ""},
		{"postgres://user:", "@host/db"},
		{"postgres://host/db?password=", "&schema=a"},
	};
	char *text = string_copy(data, size), *uri = malloc(size + 64);
	size_t half = strlen(text) / 2;

	require(uri != NULL);
	require_messages(text, NULL);
	require_local(text);
	require_within(idem_address_secrets(text).password, text);
	require_within(idem_address_secrets(text).option, text);
	for (size_t i = 0; i < sizeof forms / sizeof forms[0] && !has_own_option(text); i++) {
		(void)snprintf(uri, size + 64, "%s%.*s" SECRET "%s%s", forms[i][0], (int)half, text,
		               text + half, forms[i][1]);
		require(idem_address_has_secret(uri));
		require_messages(uri, SECRET);
	}
	free(uri);
	free(text);
	return 0;
}
