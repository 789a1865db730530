/* The placeholder {{unique}}. */
#define _GNU_SOURCE /* memmem(), mempcpy() */
#include "check/unique.h"

#include <inttypes.h>
#include <string.h>

#define FIXED "7305918264"

/*
 * Replaces every occurrence of old, which must be at least as long as replacement.  Returns false if old does
 * not occur.
 */
static bool
replace(struct text *text, const char *old, const char *replacement)
{
	const char *rest = text->data, *end, *found;
	char *copy, *to;

	if (rest == NULL || memmem(rest, text->len, old, strlen(old)) == NULL)
		return false;
	end = rest + text->len;
	copy = to = pool_alloc(text->len + 1);
	for (; (found = memmem(rest, (size_t)(end - rest), old, strlen(old))) != NULL;
	     rest = found + strlen(old))
		to = stpcpy(mempcpy(to, rest, (size_t)(found - rest)), replacement);
	to = mempcpy(to, rest, (size_t)(end - rest));
	*text = (struct text){copy, (size_t)(to - copy)};
	return true;
}

static bool
replace_in_string(const char **string, const char *old, const char *replacement)
{
	struct text text = {*string, *string != NULL ? strlen(*string) : 0};
	bool found = replace(&text, old, replacement);

	*string = text.data;
	return found;
}

static bool
replace_in_request(struct request *request, const char *old, const char *replacement)
{
	bool found = replace_in_string(&request->url, old, replacement);

	found |= replace(&request->query, old, replacement);
	found |= replace(&request->body, old, replacement);
	for (size_t i = 0; i < request->headers.count; i++)
		found |= replace_in_string(&request->headers.at[i].value, old, replacement);
	return found;
}

bool
unique_prepare(struct request *request, struct text *other_body)
{
	/* --data-urlencode and browsers encode the braces. */
	static const char *const spellings[] = {UNIQUE, "%7B%7Bunique%7D%7D", "%7b%7bunique%7d%7d"};
	bool found = false;

	for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++) {
		found |= replace_in_request(request, spellings[i], FIXED);
		found |= replace(other_body, spellings[i], FIXED);
	}
	return found;
}

const char *
unique_shown(const char *text)
{
	(void)replace_in_string(&text, FIXED, UNIQUE);
	return text;
}

/*
 * Hashes an operation's name to ten digits that fit a signed 32-bit column.  The names are random, so a
 * simple hash is enough.
 */
static const char *
value_of(const char *operation)
{
	uint64_t hash = 0;

	for (; *operation != '\0'; operation++)
		hash = (hash * 257 + (unsigned char)*operation) % 999999937;
	return pool_printf("1%09" PRIu64, hash);
}

void
unique_fill(struct request *request, const char *operation)
{
	(void)replace_in_request(request, FIXED, value_of(operation));
}

void
unique_remove(struct reply *reply, const char *operation)
{
	const char *value = value_of(operation);

	(void)replace_in_string(&reply->location, value, FIXED);
	if (replace(&reply->fields.text, value, FIXED))
		reply->fields = fields_of_json(reply->fields.text);
}
