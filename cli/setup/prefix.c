/*
 * Keeps the path in a pasted upstream URL from reaching the API twice.  The gateway puts that path before the
 * path of each request, but existing clients already send it.
 */
#include <string.h>

#include "io/text.h"
#include "setup/setup.h"

/* Returns the path in "whoami PATH ...", or NULL. */
static const char *
find_whoami_path(const char *caller)
{
	return caller != NULL && strncmp(caller, "whoami ", strlen("whoami ")) == 0 ? strchr(caller, '/')
	                                                                            : NULL;
}

/*
 * Returns the segments that both end the upstream's URL and begin the path in "text", or NULL.  "text" is
 * NULL, or the value of "route", "guard" or "whoami".  Its path starts at its first slash.
 */
static const char *
find_doubled_in(const struct serve *serve, const char *text)
{
	const char *path = text != NULL ? strchr(text, '/') : NULL;

	if (path == NULL)
		return NULL;
	return destination_find_doubled(serve->upstreams.all[0], pool_copy(path, strcspn(path, " \"'")));
}

static const char *
find_doubled(const struct serve *serve)
{
	const char *doubled = find_doubled_in(serve, find_whoami_path(serve->caller));

	for (size_t i = 0; doubled == NULL && i < serve->routes.count; i++)
		doubled = find_doubled_in(serve, serve->routes.all[i]);
	for (size_t i = 0; doubled == NULL && i < serve->guards.count; i++)
		doubled = find_doubled_in(serve, serve->guards.all[i]);
	return doubled;
}

/*
 * Adds the prefix to the path of "whoami", unless it is already there.  The prefix is about to be removed
 * from the upstream's URL, and "whoami" must still reach the same URL.
 */
static bool
move_to_whoami(struct serve *serve, const char *prefix)
{
	const char *path = find_whoami_path(serve->caller);

	if (path == NULL || find_doubled_in(serve, path) != NULL)
		return true;
	return set_text(&serve->caller, "%.*s%s%s", (int)(path - serve->caller), serve->caller, prefix, path);
}

bool
setup_drop_doubled_prefix(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	const char *prefix = find_doubled(serve);

	if (prefix == NULL)
		return true;
	if (!move_to_whoami(serve, prefix))
		return false;
	setup->dropped_prefix = prefix;
	for (size_t i = 0; i < serve->upstreams.count; i++) {
		char *url = serve->upstreams.all[i];
		const char *doubled = destination_find_doubled(url, prefix);

		if (doubled != NULL)
			url[strlen(destination_join(url, "")) - strlen(doubled)] = '\0';
	}
	found_warning(&setup->findings,
	              pool_printf("begin every path in the file with %s, as clients do", prefix),
	              "the API would get %s%s, so the upstream was changed to %s, without %s", prefix, prefix,
	              serve->upstreams.all[0], prefix);
	return true;
}

void
setup_warn_of_prefix(struct setup *setup)
{
	const char *url = setup->serve.upstreams.all[0];
	struct serve_upstream upstream;

	if (!serve_read_upstream(url, &upstream) || upstream.path_len == 0)
		return;
	found_warning(&setup->findings,
	              "if clients already send that prefix, remove it from the line \"upstream\", and begin "
	              "the paths in the file with it",
	              "Idem puts %.*s before the path of every request", (int)upstream.path_len,
	              upstream.path);
}
