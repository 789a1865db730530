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

/*
 * Adds what the caller's scope needs: a "map" block, underscores_in_headers, and the --set values that read
 * JWT claims.  Those values go into "sets", which belongs to one route or to the whole gateway.
 */
static bool
add_needs(struct serve *serve, const struct caller *caller, struct words *sets)
{
	for (size_t i = 0; i < caller->claims.count; i++)
		if (!add_once(sets, caller->claims.all[i]))
			return false;
	return add_once(&serve->maps, caller->map) &&
	       (!caller->has_underscores || add_once(&serve->sets, "server underscores_in_headers=on"));
}

/*
 * Copies the whoami endpoint or the token issuer of "former-caller" to "caller".  The two settings must share
 * them, because a location can have only one of each.
 */
static bool
share_lookup(struct caller *caller, const struct caller *former)
{
	char *const *now = caller->words.all, *const *then = former->words.all;

	if (former->token == NULL && former->whoami == NULL)
		return true;
	if (caller->words.count == 0) {
		say("former-caller %s needs a \"caller\" beside it: both on the same route, or both as "
		    "general settings",
		    then[0]);
		return false;
	}
	if (caller->kind == former->kind) {
		if (strcmp(now[1], then[1]) == 0 && (former->whoami == NULL || strcmp(now[2], then[2]) == 0))
			return true;
		say("former-caller: Idem cannot use two different \"%s\" callers at once: keep the old "
		    "caller until clients no longer retry earlier requests, or those retries would run "
		    "again, unless both callers give each user the same name",
		    then[0]);
		return false;
	}
	if (!set_text(&caller->scope, "%s", caller_get_scope(caller)))
		return false;
	if (former->token != NULL)
		return set_text(&caller->token, "%s", former->token);
	return set_text(&caller->whoami, "%s", former->whoami);
}

static bool
read_one(struct serve *serve, const char *text, struct words *sets, struct caller *caller)
{
	return caller_read(text, caller) && add_needs(serve, caller, sets) && add_issuer(serve, caller);
}

/* Reads "caller" and "former-caller", of one route or of the whole gateway.  Either text may be NULL. */
static bool
read_both(struct serve *serve, const char *text, const char *former_text, struct words *sets,
          struct caller *caller)
{
	struct caller former = {0};
	bool good = text == NULL || read_one(serve, text, sets, caller);

	if (good && former_text != NULL)
		good = read_one(serve, former_text, sets, &former) && share_lookup(caller, &former) &&
		       words_add(sets, "former_scope=%s", caller_get_scope(&former));
	caller_free(&former);
	return good;
}

/*
 * Sets the option from "caller", and fails if the user has set that option too.  Neither may override the
 * other, because a changed scope hides the existing records.
 */
static bool
set_from_caller(struct serve *serve, const char *name, char **option, const char *value)
{
	char directive[32];

	(void)snprintf(directive, sizeof directive, "idempotency_%s", name);
	if (*option == NULL && serve_find_set(serve, directive) == NULL)
		return value == NULL || set_text(option, "%s", value);
	say("\"caller\" and \"%s\" both identify the caller: remove one of them", name);
	return serve_blame(serve, "caller", NULL);
}

static bool
translate_caller(struct serve *serve)
{
	struct caller caller = {0};
	bool good = read_both(serve, serve->caller, serve->former_caller, &serve->sets, &caller) ||
	            serve_blame(serve, "former-caller", NULL);

	if (good && serve->caller != NULL)
		good = set_from_caller(serve, "scope", &serve->scope, caller.scope) &&
		       set_from_caller(serve, "token", &serve->token, caller.token) &&
		       set_from_caller(serve, "whoami", &serve->whoami, caller.whoami);

	caller_free(&caller);
	return good;
}

bool
serve_translate_route(struct serve *serve, const char *text, struct route *route)
{
	struct caller caller = {0};
	struct words *sets = &route->sets;
	bool good = route_read(text, route) &&
	            read_both(serve, route->caller, route->former_caller, sets, &caller) &&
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
		if (!serve_translate_route(serve, serve->routes.all[i], &all[i]))
			return serve_blame(serve, "route", serve->routes.all[i]);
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
	return translate_caller(serve) && (serve->routes.count == 0 || translate_routes(serve)) &&
	       serve_note_readings(serve);
}
