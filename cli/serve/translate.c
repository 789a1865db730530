/* Turns the callers and routes of all sources into the options and directives that a plan is made of. */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/text.h"
#include "serve/serve.h"

static bool
add_once(struct words *words, const char *text)
{
	return text == NULL || words_have(words, text) || words_add(words, "%s", text);
}

static bool
add_issuer(struct serve *serve, const struct caller *caller)
{
	struct words *issuers = &serve->issuers;

	if (caller->issuer == NULL || caller_find(caller, "keys=") != NULL)
		return true;
	return words_add(issuers, "%s", caller->issuer) &&
	       lookup_set(&serve->issuer_of_url, caller->keys, strlen(caller->keys),
	                  issuers->all[issuers->count - 1]);
}

/* Adds what the caller's scope depends on.  sets: those of the place that has the caller. */
static bool
add_needs(struct serve *serve, const struct caller *caller, struct words *sets)
{
	for (size_t i = 0; i < caller->claims.count; i++)
		if (!add_once(sets, caller->claims.all[i]))
			return false;
	return add_once(&serve->maps, caller->map) &&
	       (!caller->has_underscores || add_once(&serve->sets, "server underscores_in_headers=on"));
}

static bool
add_former_caller(struct serve *serve, const char *text, struct words *sets)
{
	struct caller caller = {0};
	bool good = text == NULL || (caller_read(text, &caller) && add_needs(serve, &caller, sets) &&
	                             caller_add_former(&caller, sets));

	caller_free(&caller);
	return good;
}

/* It refuses to let one source override another here, because a changed scope hides the records. */
static bool
set_from_caller(struct serve *serve, const char *name, char **option, const char *value)
{
	char directive[32];

	(void)snprintf(directive, sizeof directive, "idempotency_%s", name);
	if (*option == NULL && serve_find_set(serve, directive) == NULL)
		return value == NULL || set_text(option, "%s", value);
	say("\"caller\" and \"%s\" both say who calls: remove one of them", name);
	return serve_blame(serve, "caller", NULL);
}

static bool
translate_caller(struct serve *serve)
{
	struct caller caller;
	bool good = caller_read(serve->caller, &caller) && add_needs(serve, &caller, &serve->sets) &&
	            add_issuer(serve, &caller) &&
	            set_from_caller(serve, "scope", &serve->scope, caller.scope) &&
	            set_from_caller(serve, "token", &serve->token, caller.token) &&
	            set_from_caller(serve, "whoami", &serve->whoami, caller.whoami);

	caller_free(&caller);
	return good;
}

static bool
translate_caller_of(struct serve *serve, struct route *route)
{
	struct caller caller;
	struct words *sets = &route->sets;
	bool good = caller_read(route->caller, &caller) && add_issuer(serve, &caller) &&
	            add_needs(serve, &caller, sets) &&
	            (caller.scope == NULL || words_add(sets, "scope=%s", caller.scope)) &&
	            (caller.token == NULL || words_add(sets, "token=%s", caller.token)) &&
	            (caller.whoami == NULL || words_add(sets, "whoami=%s", caller.whoami));

	caller_free(&caller);
	return good;
}

static bool
refuse_twins(const struct serve *serve, const struct route *one, const struct route *other)
{
	say("the routes \"%s\" and \"%s\" match the same requests: join them into one", one->name,
	    other->name);
	return serve_blame(serve, "route", other->text);
}

static bool
translate_routes(struct serve *serve)
{
	size_t count = serve->routes.count;
	struct route *all = calloc(count, sizeof *all);

	if (all == NULL)
		return out_of_memory();
	serve->sorted_routes = all;
	for (size_t i = 0; i < count; i++)
		if (!route_read(serve->routes.all[i], &all[i]) ||
		    (all[i].caller != NULL && !translate_caller_of(serve, &all[i])) ||
		    !add_former_caller(serve, all[i].former_caller, &all[i].sets))
			return false;
	qsort(all, count, sizeof *all, route_compare);
	for (size_t i = 0; i < count; i++)
		for (size_t j = i + 1; j < count && route_compare(&all[i], &all[j]) == 0; j++)
			if (route_shares_method(&all[i], &all[j]))
				return refuse_twins(serve, &all[i], &all[j]);
	return true;
}

bool
serve_translate(struct serve *serve)
{
	return (serve->caller == NULL || translate_caller(serve)) &&
	       add_former_caller(serve, serve->former_caller, &serve->sets) &&
	       (serve->routes.count == 0 || translate_routes(serve));
}
