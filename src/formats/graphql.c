/* Distinguishes GraphQL queries from mutations. */
#include "graphql.h"

#include <stdlib.h>

#include "../base/ascii.h"
#include "../base/bytes.h"
#include "json.h"

/*
 * Tells whether the document looks like a GraphQL query.  Other APIs put SQL, JSON or plain words in a member
 * named "query".  There must be a NUL somewhere after the document.
 */
static bool
is_query(struct idem_bytes document)
{
	static const char blanks[] = " \t\r\n";
	const char *start = document.data, *selection = memchr(start, '{', document.len);

	if (selection == NULL || selection[1 + strspn(selection + 1, blanks)] == '"' ||
	    idem_ascii_contains(document, "mutation"))
		return false;
	start += strspn(start, blanks);
	return start == selection || start[0] == '#' || strncmp(start, "query", strlen("query")) == 0 ||
	       strncmp(start, "fragment", strlen("fragment")) == 0;
}

static bool
has_query(const struct idem_json *json, struct idem_json_value *request)
{
	bool found = false;

	if (request->type != IDEM_JSON_OBJECT)
		return false;
	for (struct idem_json_value *name = request + 1; name < idem_json_after(request);
	     name = idem_json_after(name + 1))
		if (idem_bytes_is(idem_json_text(json, name), "query"))
			found = name[1].type == IDEM_JSON_STRING && is_query(idem_json_text(json, name + 1));
	return found;
}

bool
idem_graphql_only_reads(char *body, size_t len)
{
	struct idem_json json;
	bool reads = true;

	if (strstr(body, "\"query\"") == NULL || idem_json_read(body, len, &json) != IDEM_OK)
		return false;
	for (struct idem_json_value *request = json.values + (json.values->type == IDEM_JSON_ARRAY);
	     reads && request < json.values + json.count; request = idem_json_after(request))
		reads = has_query(&json, request);
	free(json.values);
	return reads;
}
