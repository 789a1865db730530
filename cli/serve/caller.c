/*
 * Translates "caller", which says how clients sign in, into values for --scope, --token and --whoami.
 *
 * Stored ids depend on what each generated scope evaluates to, so that result must never change.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "io/jwks_download.h"
#include "io/message.h"
#include "io/text.h"
#include "serve/grammar.h"

#define CLAIM_PREFIX "claim:"

static const struct kind {
	const char *name, *example;
	size_t arguments;
	const char *parameters;
} kinds[] = {
	[CALLER_HEADER] = {"header", "header X-Api-Key", 1, "tenant"},
	[CALLER_COOKIE] = {"cookie", "cookie device_id", 1, "tenant"},
	[CALLER_OIDC] = {"oidc", "oidc https://login.example.com/ audience=payments", 1,
                         "audience, keys, header, cookie, tenant"},
	[CALLER_WHOAMI] = {"whoami", "whoami /api/me /user/id", 2, "cache, tenant"},
	[CALLER_SHARED] = {"shared", "shared", 0, "tenant"},
};

static bool
begins_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static size_t
first_parameter(const struct caller *caller)
{
	return 1 + kinds[caller->kind].arguments;
}

const char *
caller_find(const struct caller *caller, const char *name)
{
	for (size_t i = first_parameter(caller); i < caller->words.count; i++)
		if (begins_with(caller->words.all[i], name))
			return caller->words.all[i] + strlen(name);
	return NULL;
}

/* No message here quotes the user's input, because people paste their credential by mistake. */
static bool
refuse(const struct caller *caller, const char *why)
{
	say("caller: %s; an example is \"%s\"", why, kinds[caller->kind].example);
	return false;
}

static bool
read_kind(struct caller *caller)
{
	struct nearest nearest = {.typed = caller->words.count > 0 ? caller->words.all[0] : ""};

	for (caller->kind = CALLER_HEADER; caller->kind <= CALLER_SHARED; caller->kind++) {
		if (strcmp(kinds[caller->kind].name, nearest.typed) == 0)
			return caller->words.count >= first_parameter(caller) ||
			       refuse(caller, "an argument is missing");
		nearest_offer(&nearest, kinds[caller->kind].name);
	}
	say("caller: unknown kind%s: write header NAME, cookie NAME, oidc ISSUER, whoami PATH POINTER or "
	    "shared",
	    nearest.hint);
	return false;
}

static bool
check_parameter(const struct caller *caller, const char *word)
{
	const struct kind *kind = &kinds[caller->kind];
	size_t len = strcspn(word, "=");
	char name[NEAREST_WORD_MAX];
	struct nearest nearest = {.typed = name};

	if (word[len] == '\0')
		return refuse(caller, "there are too many words");
	(void)snprintf(name, sizeof name, "%.*s=", (int)len, word);
	if (!is_listed(kind->parameters, word, len)) {
		name[strlen(name) - 1] = '\0';
		nearest_offer(&nearest, kind->parameters);
		say("caller: unknown parameter%s; %s takes %s", nearest.hint, kind->name, kind->parameters);
	} else if (word[len + 1] == '\0') {
		say("caller: %s has no value", name);
	} else if (strcmp(name, "keys=") == 0 && caller_find(caller, name) != word + len + 1) {
		say("caller: %s is given twice", name);
	} else {
		return true;
	}
	return false;
}

static bool
check_words(const struct caller *caller)
{
	for (size_t i = 1; i < caller->words.count; i++) {
		if (strpbrk(caller->words.all[i], " ;{}\"'\\$") != NULL)
			return refuse(caller, "a word cannot hold a space, a quote, or any of $ ; { } \\");
		if (i >= first_parameter(caller) && !check_parameter(caller, caller->words.all[i]))
			return false;
	}
	return true;
}

static bool
name_header(struct caller *caller, const char *header, char **variable)
{
	caller->has_underscores |= strchr(header, '_') != NULL;
	return plain_name_header(header, variable);
}

/* A claim's name can be a URL, so it is escaped as RFC 6901 says. */
static bool
point_at_claim(const char *name, char **pointer)
{
	bool good = set_text(pointer, "/");

	for (; good && *name != '\0'; name++)
		if (*name == '~' || *name == '/')
			good = set_text(pointer, "%s~%d", *pointer, *name == '/');
		else
			good = set_text(pointer, "%s%c", *pointer, *name);
	return good;
}

/*
 * A name that begins with a slash is a JSON Pointer.  0.14 took it for a name, and so made another scope. The
 * module detects a changed scope only by its text, so a pointer's variable is hashed with another seed.
 */
static bool
read_claim(struct caller *caller, const char *name, char **variable)
{
	const bool is_pointer = name[0] == '/';
	char *pointer = NULL;
	bool good;

	if (caller->kind != CALLER_OIDC || name[is_pointer] == '\0')
		return refuse(caller, "tenant=claim:NAME works only with oidc, and NAME must not be empty");
	good = set_text(variable, "$tenant_%016" PRIx64, idem_bytes_mix(is_pointer, idem_bytes_of(name))) &&
	       (is_pointer ? set_text(&pointer, "%s", name) : point_at_claim(name, &pointer));
	good = good && words_add(&caller->claims, "token_claim=%s %s optional", *variable, pointer);
	free(pointer);
	return good;
}

/*
 * Appends the tenant and a separator to *prefix, which precedes the user in the scope.  The separator is a
 * space after a host name, which cannot contain one.  After any other tenant it is a tab, or the user "Smith"
 * could send the tenant "acme Mary" to pose as "Mary Smith".
 */
static bool
add_tenant(struct caller *caller, const char *tenant, char **prefix)
{
	char *variable = NULL;
	bool good;

	if (strcasecmp(tenant, "host") == 0)
		return set_text(prefix, "%s$host ", *prefix);
	if (caller->kind == CALLER_SHARED)
		return refuse(caller, "\"shared\" allows only tenant=host; to tell callers apart by a "
		                      "header, use \"header NAME\" instead");
	if (strcmp(tenant, "header") == 0)
		return refuse(caller, "give the header's name, as in tenant=X-Tenant-Id");
	if (begins_with(tenant, CLAIM_PREFIX))
		good = read_claim(caller, tenant + strlen(CLAIM_PREFIX), &variable);
	else
		good = name_header(caller, tenant, &variable);
	good = good && set_text(prefix, "%s%s\\t", *prefix, variable);
	free(variable);
	return good;
}

static bool
read_tenants(struct caller *caller, char **prefix)
{
	bool good = set_text(prefix, "%s", "");

	for (size_t i = first_parameter(caller); good && i < caller->words.count; i++)
		if (begins_with(caller->words.all[i], "tenant="))
			good = add_tenant(caller, caller->words.all[i] + strlen("tenant="), prefix);
	return good;
}

/*
 * Turns the rules in caller->map into a "map" block, whose variable becomes the scope.  The variable's name
 * includes a hash of the rules, because the module detects a changed scope only by its text.
 */
static bool
use_map(struct caller *caller, const char *source)
{
	uint64_t digest = idem_bytes_mix(0, idem_bytes_of(caller->map));

	return set_text(&caller->map, "map %s $caller_%016" PRIx64 " { %s }", source, digest, caller->map) &&
	       set_text(&caller->scope, "$caller_%016" PRIx64 " required unverified", digest);
}

static bool
read_header(struct caller *caller, const char *tenant)
{
	char *header = NULL;
	bool good = name_header(caller, caller->words.all[1], &header);

	if (good && tenant[0] == '\0')
		good = set_text(&caller->scope, "%s required", header);
	else if (good) /* without the header, the scope is empty even if there is a tenant */
		good = set_text(&caller->map, "\"\" \"\"; default \"%s%s\";", tenant, header) &&
		       use_map(caller, header);
	free(header);
	return good;
}

static bool
read_cookie(struct caller *caller, const char *tenant)
{
	const char *name = caller->words.all[1];

	if (name[0] == '\0' || name[strspn(name, VARIABLE_LETTERS "-.")] != '\0')
		return refuse(caller, "give only the name of the cookie");
	/*
	 * Use $cookie_NAME if possible.  nginx has no such variable for a name like connect.sid, which needs
	 * a map.
	 */
	if (tenant[0] == '\0' && strpbrk(name, "-.") == NULL)
		return set_text(&caller->scope, "$cookie_%s required", name);
	return set_text(&caller->map, "\"~(?:^|;) *\\Q%s\\E=([^;]+)\" \"%s$1\";", name, tenant) &&
	       use_map(caller, "$http_cookie");
}

/* Appends the parameters that the module reads itself. */
static bool
pass_parameters(const struct caller *caller, char **text)
{
	for (size_t i = first_parameter(caller); i < caller->words.count; i++) {
		const char *word = caller->words.all[i];

		if (!begins_with(word, "tenant=") && !begins_with(word, "keys=") &&
		    !set_text(text, "%s %s", *text, word))
			return false;
	}
	return true;
}

/* OpenID Connect Discovery 1.0, section 4.1. */
static bool
find_keys(struct caller *caller)
{
	const char *issuer = caller->issuer, *keys = caller_find(caller, "keys=");
	size_t len = strlen(issuer);

	if (keys != NULL && !jwks_is_url(keys) && keys[0] != '/')
		return refuse(caller, "keys= takes a URL or an absolute path");
	if (keys != NULL)
		return set_text(&caller->keys, "%s", keys);
	if (!jwks_is_url(issuer) || strstr(issuer, "/.well-known/") != NULL)
		return refuse(caller, "the issuer must be the URL in the \"iss\" claim of your tokens; if "
		                      "that claim is not a URL, add keys=URL");
	return set_text(&caller->keys, "%.*s/.well-known/openid-configuration",
	                (int)len - (issuer[len - 1] == '/'), issuer);
}

static bool
read_oidc(struct caller *caller, const char *tenant)
{
	caller->issuer = caller->words.all[1];
	return find_keys(caller) && set_text(&caller->token, "%s issuer=%s", caller->keys, caller->issuer) &&
	       pass_parameters(caller, &caller->token) &&
	       (tenant[0] == '\0' || set_text(&caller->scope, "\"%s$idempotency_caller\"", tenant));
}

static bool
read_whoami(struct caller *caller, const char *tenant)
{
	const char *path = caller->words.all[1], *id = caller->words.all[2];

	if (path[0] != '/' || (id[0] != '/' && !begins_with(id, "header=")))
		return refuse(
			caller,
			"give a path of the API, and then a JSON Pointer or header=NAME for the user's id");
	return set_text(&caller->whoami, "%s %s", path, id) && pass_parameters(caller, &caller->whoami) &&
	       (tenant[0] == '\0' || set_text(&caller->scope, "\"%s$idempotency_user\"", tenant));
}

static bool
translate(struct caller *caller, const char *tenant)
{
	switch (caller->kind) {
	case CALLER_HEADER:
		return read_header(caller, tenant);
	case CALLER_COOKIE:
		return read_cookie(caller, tenant);
	case CALLER_OIDC:
		return read_oidc(caller, tenant);
	case CALLER_WHOAMI:
		return read_whoami(caller, tenant);
	default:
		return set_text(&caller->scope, "%s", tenant[0] != '\0' ? "$host" : "shared");
	}
}

bool
caller_read(const char *text, struct caller *ret_caller)
{
	char *tenant = NULL;
	bool good;

	*ret_caller = (struct caller){0};
	good = plain_split(text, &ret_caller->words) && read_kind(ret_caller) && check_words(ret_caller) &&
	       read_tenants(ret_caller, &tenant) && translate(ret_caller, tenant);
	free(tenant);
	return good;
}

const char *
caller_get_scope(const struct caller *caller)
{
	if (caller->scope != NULL)
		return caller->scope;
	return caller->kind == CALLER_OIDC ? "$idempotency_caller" : "$idempotency_user";
}

void
caller_free(struct caller *caller)
{
	words_free(&caller->words);
	free(caller->keys);
	free(caller->scope);
	free(caller->token);
	free(caller->whoami);
	words_free(&caller->claims);
	free(caller->map);
	*caller = (struct caller){0};
}
