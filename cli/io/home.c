/* Expands "~/" in a store's URI: see home.h. */
#include "io/home.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "io/message.h"
#include "io/text.h"
#include "stores/kinds.h"

/* The path begins at this offset of the URI. */
static bool
expand_path(char **uri, size_t at)
{
	const char *home = getenv("HOME");

	if (strncmp(*uri + at, "~/", 2) != 0 || access("~", F_OK) == 0)
		return true;
	if (home == NULL || home[0] != '/' || strpbrk(home, "?&") != NULL) {
		say("the store's URI has \"~\", but HOME is not set to a usable directory: write an absolute "
		    "path");
		return false;
	}
	return set_text(uri, "%.*s%s%s", (int)at, *uri, home, *uri + at + 1);
}

bool
home_expand_store(char **uri)
{
	struct store_uri parsed;
	struct uri_fault fault;
	bool good;

	/* Leave an invalid URI as it is.  The code that opens the store reports the error. */
	if (idem_uri_parse(*uri, &parsed, &fault) != IDEM_OK)
		return true;
	/*
	 * Expand key_file first.  It follows the address in the URI, so expanding it does not shift
	 * address_at.
	 */
	good = (parsed.key_file == NULL || expand_path(uri, parsed.key_file_at)) &&
	       (!parsed.kind->in_directory || expand_path(uri, parsed.address_at));
	idem_uri_free(&parsed);
	return good;
}
