/* Guesses whether a redirect leads to a form's result, a login page or an error page. */
#include "check/redirect.h"

#include <string.h>

enum { NAMES_LOGIN = 1, LEADS_BACK = 2 };

static const char *
without_query(const char *url)
{
	return url != NULL ? pool_copy(url, strcspn(url, "?#")) : "";
}

static const char *
path_of(const char *url)
{
	const char *page = without_query(url), *host = strstr(page, "://");

	return host != NULL ? host + 3 + strcspn(host + 3, "/") : page;
}

/*
 * "auth" and "session" count only at the end of the path, because Django, for example, lists its users at
 * /admin/auth/user/.
 */
static bool
names_login(const char *page)
{
	const char *leaf = name_leaf(page);

	return name_has_word(page, "login logon signin") || name_has_word(leaf, "auth authenticate sso") ||
	       (name_has_word(page, "sign log") && name_has_word(page, "in on")) ||
	       (name_has_word(page, "session sessions") && strcmp(leaf, "new") == 0);
}

static unsigned
login_signs(const char *url, const char *location)
{
	const char *query = strchr(location, '?');
	struct fields arguments = fields_of_form(text_of(query != NULL ? query + 1 : ""));
	/* keeps the fragment, for routes such as /#/login */
	const char *page = pool_copy(location, strcspn(location, "?"));
	unsigned signs = names_login(page) && !names_login(url) ? NAMES_LOGIN : 0;

	/*
	 * Also recognize a login page by arguments that say where to send the user back: the request's own
	 * path (as in "next"), or an argument of OAuth or SAML.
	 */
	for (const struct field *field = arguments.at; field < arguments.at + arguments.count; field++)
		if (strcmp(path_of(field->value), path_of(url)) == 0 ||
		    strcmp(field->name, "response_type") == 0 || strcmp(field->name, "SAMLRequest") == 0)
			signs |= LEADS_BACK;
	return signs;
}

static bool
has_digit(const char *text)
{
	return strpbrk(text, "0123456789") != NULL;
}

/*
 * Whether path resembles first and second, the paths of two known results.  After /orders/1 and /orders/2,
 * /orders/10 does, but / and /orders/new do not.
 */
static bool
is_like_results(const char *path, const char *first, const char *second)
{
	size_t shared = 0;

	if (strcmp(first, second) == 0)
		return strcmp(path, first) == 0;
	for (size_t i = 0; first[i] == second[i]; i++)
		if (first[i] == '/')
			shared = i + 1;
	if (strncmp(path, first, shared) != 0)
		return false;
	path += shared;
	first += shared;
	/*
	 * If the id in "first" has a digit, the id in "path" needs one too.  The exception is a random id of
	 * the same length, which may have no digit by chance.
	 */
	return has_digit(path) || !has_digit(first) ||
	       (strlen(path) == strlen(first) && strspn(first, "0123456789") < strcspn(first, "/"));
}

enum detour
redirect_detour(const struct baseline *baseline, const char *url, const struct reply *reply)
{
	const struct reply *first = baseline->first;
	const struct reply *second = is_accepted(baseline, baseline->second) ? baseline->second : reply;
	unsigned signs;

	if (reply->status / 100 != 3 || reply->location == NULL)
		return DETOUR_NONE;
	signs = login_signs(url, reply->location);
	/*
	 * Ignore signs of a login page that the first response had too, because a successful sign-up may
	 * redirect to the login page.
	 */
	if (reply != first && first->location != NULL)
		signs &= ~login_signs(url, first->location);
	if (signs != 0)
		return DETOUR_LOGIN;
	return is_like_results(path_of(reply->location), path_of(first->location), path_of(second->location))
	               ? DETOUR_NONE
	               : DETOUR_OTHER;
}
