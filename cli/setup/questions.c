/* The five questions of "idem setup".  Each question is repeated until its answer works. */
#include <stdlib.h>
#include <string.h>

#include "io/message.h"
#include "io/secrets.h"
#include "setup/setup.h"
#include "stores/kinds.h"

#define USUAL_CALLER "header Authorization"

static bool
is_none(const char *answer)
{
	return strncasecmp(answer, "none", strlen(answer)) == 0;
}

static const char *
ask_header(void)
{
	const char *name = terminal_ask("Its header [Authorization]");

	return name[0] != '\0' ? pool_printf("header %s", name) : USUAL_CALLER;
}

static bool
has_keys(struct setup *setup, const char *issuer)
{
	struct caller caller;
	const struct words none = {0};
	bool good = caller_read(pool_printf("oidc %s", issuer), &caller) &&
	            (setup->no_check || setup_check_token(setup, &caller, &none));

	caller_free(&caller);
	return good;
}

/* Returns NULL if the user goes back to the menu of sign-in methods. */
static const char *
ask_oidc(struct setup *setup)
{
	const char *issuer = terminal_demand("The issuer, such as https://login.example.com/");
	const char *audience;

	while (!has_keys(setup, issuer)) {
		issuer = terminal_ask("The issuer [go back]");
		if (issuer[0] == '\0')
			return NULL;
	}
	audience = terminal_ask("The tokens' audience [any]");
	return pool_printf("oidc %s%s%s", issuer, audience[0] != '\0' ? " audience=" : "", audience);
}

static const char *
begin_with_slash(const char *text)
{
	return text[0] == '/' || strstr(text, "://") != NULL ? text : pool_printf("/%s", text);
}

static const char *
ask_whoami(void)
{
	const char *path = terminal_demand("The API's path that shows the current user, such as /api/me");
	const char *place =
		terminal_ask("Where its answer has the id, such as /user/id or header=X-User [/id]");

	if (place[0] == '\0')
		place = "/id";
	return pool_printf("whoami %s %s", begin_with_slash(path),
	                   strchr(place, '=') != NULL ? place : begin_with_slash(place));
}

/* Accepts a number from the menu, or the value of a "caller" line, such as "header X-Api-Key". */
static bool
ask_caller(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	const char *answer = terminal_demand("Choose 1 to 5");

	if (strcmp(answer, "5") == 0) {
		if (serve->routes.count == 0 && serve->guards.count == 0)
			return true;
		say("choice 5 needs " DOUBLE_SUBMIT " in each --route, and no --guard");
		return false;
	}
	if (strcmp(answer, "1") == 0)
		answer = ask_header();
	else if (strcmp(answer, "2") == 0)
		answer = ask_oidc(setup);
	else if (strcmp(answer, "3") == 0)
		answer = ask_whoami();
	else if (strcmp(answer, "4") == 0)
		answer = "shared";
	if (answer != NULL && strchr(answer, ' ') == NULL && strcmp(answer, "shared") != 0) {
		say("type a number from 1 to 5");
		return false;
	}
	return answer != NULL && serve_set_once(serve, "caller", answer);
}

static bool
ask_proxies(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	char *answer = pool_printf("%s", terminal_ask("Its addresses, such as 10.0.0.0/8 [none]")), *rest;

	if (is_none(answer))
		return true;
	for (char *word = strtok_r(answer, " ,", &rest); word != NULL; word = strtok_r(NULL, " ,", &rest))
		if (!serve_set_once(serve, "trusted-proxy", word))
			return false;
	return true;
}

static bool
ask_store(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	const char *uri =
		terminal_ask("redis://HOST or postgres://HOST/DB [none: one replica, on this disk]");

	if (is_none(uri))
		return true;
	if (strchr(uri, ':') == NULL) {
		say("give the store's URI, or press Enter for none");
		return false;
	}
	return secrets_remember(uri) && serve_set_once(serve, "store", uri);
}

/*
 * Offers the answer "all" only if "caller" is set.  Without "caller", the new configuration uses only the
 * contract double-submit, which "idem setup" never enables for all routes.
 */
static const char *
ask_route(const struct serve *serve)
{
	if (serve->routes.count > 0)
		return terminal_ask("Another route [done]");
	return serve->caller != NULL ? terminal_ask("Route [all]") : terminal_demand("Route");
}

static bool
ask_routes(struct setup *setup)
{
	struct serve *serve = &setup->serve;

	if (serve->caller != NULL)
		(void)puts("   \"All\" would include a login. For a form without a key, add " DOUBLE_SUBMIT
		           ".");
	for (;;) {
		const char *route = ask_route(serve);

		if (route[0] == '\0' || strcmp(route, serve->routes.count == 0 ? "all" : "done") == 0)
			return serve->caller != NULL || serve->routes.count > 0;
		if (serve->caller == NULL && strstr(route, " contract=") == NULL &&
		    !is_listed(route, "off", strlen("off")))
			route = pool_printf("%s " DOUBLE_SUBMIT, route);
		if (!words_have(&serve->routes, route))
			(void)serve_set_once(serve, "route", route); /* it explains a bad route itself */
	}
}

static bool
ask_live(struct setup *setup)
{
	struct serve *serve = &setup->serve;
	const char *answer = terminal_ask("yes or no [yes]");

	if (strncasecmp(answer, "yes", strlen(answer)) == 0)
		return serve_set_once(serve, "observe", "on");
	return strncasecmp(answer, "no", strlen(answer)) == 0 && serve_set_once(serve, "observe", "off");
}

static bool
check_caller(struct setup *setup)
{
	return setup->serve.caller == NULL || setup_check_caller(setup, setup->serve.caller);
}

static bool
check_api(struct setup *setup)
{
	return probe_api_as(&setup->findings, &setup->serve, setup->host, SETUP_TIMEOUT_MS);
}

/*
 * Checks the store's URI and its server.  A local store is not opened, because the gateway creates it.  A
 * server fails the check only if it is unusable, since its other problems are not faults of the configuration
 * file.
 */
static bool
check_store(struct setup *setup)
{
	struct serve given = {0};
	const char *file = setup->serve.store_file, *text = setup->serve.store;
	unsigned unusable = setup->findings.unusable;
	struct store_uri uri = {0};
	bool good = file == NULL || serve_set_from_file(&given, "store", file);

	if (file != NULL)
		text = given.store;
	good = good && (text == NULL || client_read_uri(text, &uri));
	if (uri.kind != NULL && !uri.kind->in_directory && !uri.kind->in_region)
		doctor_store(&setup->findings, &uri, SETUP_TIMEOUT_MS);
	idem_uri_free(&uri);
	serve_free(&given);
	return good && setup->findings.unusable == unusable;
}

static const struct question {
	const char *option, *other_option; /* either of them answers it */
	const char *usual;                 /* the answer for --yes */
	bool (*ask)(struct setup *setup);
	bool (*check)(struct setup *setup);
	const char *text;
} questions[] = {
	{"caller", "", USUAL_CALLER, ask_caller, check_caller,
         "How do callers sign in?\n"
         "   1  with a fixed API key or password\n"
         "   2  with OAuth or OpenID Connect tokens (JWTs)\n"
         "   3  with a session cookie, or another token that changes\n"
         "   4  not at all\n"
         "   5  it does not matter: only stop double clicks in browsers"},
	{"trusted-proxy", "", NULL, ask_proxies, check_api,
         "Will a load balancer or another proxy stand before Idem?"},
	{"store", "store-file", NULL, ask_store, check_store,
         "If you run more than one replica of Idem, which store will they share?"},
	{"route", "guard", NULL, ask_routes, NULL,
         "Which routes must never run twice?\n"
         "   Write them like POST /users/{id}/refunds."},
	{"observe", "", "on", ask_live, NULL,
         "Does the API have live clients?\n"
         "   If so, Idem only observes at first, and refuses nothing.\n"
         "   Answer no if Idem guards them already."},
};

static void
forget(struct serve *serve, const char *option)
{
	const struct setting *setting = serve_find_setting(option);
	void *member = serve_member(serve, setting);

	if (setting->arity != ONE) {
		words_free(member);
		return;
	}
	free(*(char **)member);
	*(char **)member = NULL;
}

static bool
passes(struct setup *setup, const struct question *question)
{
	return setup_drop_doubled_prefix(setup) &&
	       (setup->no_check || question->check == NULL || question->check(setup));
}

/*
 * Routes with the contract "double-submit" or "checkout" need no "caller" setting, because those contracts
 * recognize a browser by its cookies.
 */
static bool
has_only_double_submits(const struct serve *serve)
{
	for (size_t i = 0; i < serve->routes.count; i++)
		if (strstr(serve->routes.all[i], " " DOUBLE_SUBMIT) == NULL &&
		    strstr(serve->routes.all[i], " contract=checkout") == NULL)
			return false;
	return serve->routes.count > 0 && serve->guards.count == 0;
}

static bool
settle(struct setup *setup, const struct question *question)
{
	struct serve *serve = &setup->serve;

	if (serve_find_origin(serve, question->option, NULL) != NULL ||
	    serve_find_origin(serve, question->other_option, NULL) != NULL)
		return passes(setup, question);
	if (question->ask == ask_caller && has_only_double_submits(serve))
		return true;
	if (setup->yes)
		return (question->usual == NULL ||
		        serve_set_once(serve, question->option, question->usual)) &&
		       passes(setup, question);
	(void)printf("\n%s\n", question->text);
	while (!question->ask(setup) || !passes(setup, question))
		forget(serve, question->option);
	return true;
}

/*
 * Checks before the first question that the API answers at this URL.  If the API seems to need its public
 * host name, asks the user for that name, which the other checks use.  Does not ask with --yes or
 * "upstream-host".
 */
static bool
reaches_api(struct setup *setup, const char *url)
{
	struct probe_request request = {
		.upstream = url, .host = setup->host, .as_https = true, .timeout_ms = SETUP_TIMEOUT_MS};
	struct probe_response response;

	while (probe_send(&setup->findings, &setup->serve, &request, &response)) {
		setup->proxy = response.servers;
		if (setup->yes || setup->serve.upstream_host != NULL)
			return true;
		if (probe_may_need_host(&response))
			(void)printf("The API answers %ld. It may accept only the host name that its clients "
			             "use.\n",
			             response.status);
		else if (response.status == 200 && setup->host == NULL &&
		         probe_is_catch_all(&setup->serve, NULL, NULL))
			(void)puts("Even a made-up path gets 200. A proxy such as Caddy answers so, unless "
			           "it gets\n"
			           "the host name that the API's clients use.");
		else
			return true;
		request.host = terminal_ask("That name, such as api.example.com [skip]");
		if (request.host[0] == '\0')
			return true;
		setup->host = request.host;
	}
	return false;
}

bool
setup_ask(struct setup *setup)
{
	bool good = setup_drop_doubled_prefix(setup);

	for (size_t i = 0; good && i < setup->serve.upstreams.count; i++)
		good = setup->no_check || reaches_api(setup, setup->serve.upstreams.all[i]);
	for (size_t i = 0; good && i < sizeof questions / sizeof *questions; i++)
		good = settle(setup, &questions[i]);
	if (good)
		setup_find_probe(setup);
	return good;
}
