/* What idem serve is asked for: its options, and what is done if nobody asked. */
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "commands/command.h"
#include "io/message.h"
#include "serve/serve.h"

enum {
	OPTION_LISTEN = 1024,
	OPTION_GUARD,
	OPTION_STORE,
	OPTION_SCOPE,
	OPTION_TOKEN,
	OPTION_STATUS,
	OPTION_POLICY,
	OPTION_OBSERVE,
	OPTION_SET,
	OPTION_TLS_CERT,
	OPTION_TLS_KEY,
	OPTION_HTTP2,
	OPTION_UPSTREAM_CA,
	OPTION_UPSTREAM_HOST,
	OPTION_UPSTREAM_NAME,
	OPTION_UPSTREAM_IDLE,
	OPTION_SHUTDOWN_TIMEOUT,
	OPTION_LOG_FORMAT,
	OPTION_WORKERS,
	OPTION_USER,
	OPTION_NGINX,
	OPTION_MODULE,
};

static const struct argp_option options[] = {
	{"upstream", 'u', "URL", 0,
         "The API: http://HOST[:PORT][/PATH], https://..., or http://unix:PATH. Given more than once, "
         "requests are "
         "spread over all",
         1},
	{"listen", OPTION_LISTEN, "[ADDRESS:]PORT", 0, "Where to listen (8080). May be given more than once",
         1},
	{"store", OPTION_STORE, "URI", 0,
         "Where keys are kept, as idempotency_store in nginx.conf has it (lmdb:/var/lib/idem; below "
         "~/.local/state for others than root)",
         1},
	{"guard", OPTION_GUARD, "PREFIX", 0,
         "Guards what begins so, and passes on the rest (/). May be given more than once", 1},
	{"scope", OPTION_SCOPE, "EXPRESSION", 0,
         "Whose keys they are; with \" required\" behind it, who leaves it empty is refused "
         "($http_authorization required)",
         1},
	{"token", OPTION_TOKEN, "FILE", 0,
         "For JWTs that are renewed: the issuer's JWK set, also as 'FILE issuer=TEXT audience=TEXT'. Keys "
         "then belong to a token's issuer and subject, unless --scope is given",
         1},
	{"set", OPTION_SET, "NAME=VALUE", 0,
         "Any other directive of the guarded locations: ttl=7d for idempotency_ttl, proxy_read_timeout=5m, "
         "label=\"$request_method $uri\" with quotes where there are spaces",
         1},
	{"status", OPTION_STATUS, "ADDRESS:PORT", 0,
         "Where the status page and the metrics are, for whoever reaches that address: 127.0.0.1:8081", 1},
	{"policy", OPTION_POLICY, "PATH", 0,
         "Where clients can read what is guarded, and for how long keys are kept: /idempotency", 1},
	{"observe", OPTION_OBSERVE, "on|off", 0,
         "Only count and log what would have been answered, and pass every request on (off)", 1},
	{"tls-cert", OPTION_TLS_CERT, "FILE", 0,
         "Listen with TLS: the certificate, and those that lead to its root", 2},
	{"tls-key", OPTION_TLS_KEY, "FILE", 0, "The certificate's private key", 2},
	{"http2", OPTION_HTTP2, "on|off", 0,
         "Offer HTTP/2 to clients that come with TLS (on, if this nginx has it)", 2},
	{"upstream-ca", OPTION_UPSTREAM_CA, "FILE", 0,
         "Whom an https:// upstream's certificate is to be from (/etc/ssl/certs/ca-certificates.crt)", 2},
	{"upstream-host", OPTION_UPSTREAM_HOST, "HOST", 0,
         "The Host field that the API is sent (the client's)", 2},
	{"upstream-name", OPTION_UPSTREAM_NAME, "NAME", 0,
         "The name in an https:// upstream's certificate (that of its URL; for an address, --upstream-host)",
         2},
	{"upstream-idle", OPTION_UPSTREAM_IDLE, "TIME", 0,
         "For how long an idle connection to the API is kept: for less than the API itself keeps it (1s)", 2},
	{"shutdown-timeout", OPTION_SHUTDOWN_TIMEOUT, "TIME", 0,
         "Cuts off requests that are still under way so long after a reload or the signal to end (never)", 3},
	{"log-format", OPTION_LOG_FORMAT, "text|json", 0, "How requests are logged on standard output (text)",
         3},
	{"workers", OPTION_WORKERS, "NUMBER", 0, "Processes of nginx (one for each processor)", 3},
	{"user", OPTION_USER, "NAME", 0,
         "Who the workers are, if root starts them (the owner of the store, else who nginx is on this "
         "system)",
         3},
	{"nginx", OPTION_NGINX, "PROGRAM", 0, "The nginx that runs (the one in PATH)", 3},
	{"module", OPTION_MODULE, "FILE", 0, "The module that it loads (the installed one)", 3},
	{0},
};

/* ---- values ---- */

static bool
is_clean(const char *name, const char *text)
{
	for (const char *p = text; *p != '\0'; p++)
		if ((unsigned char)*p < 0x20 || *p == 0x7f) {
			say("--%s: there is a control character in it", name);
			return false;
		}
	return true;
}

/* Web pages and word processors have blanks that are text to nginx, and that nobody sees. */
static bool
has_true_blanks(const char *text)
{
	static const char *const others[] = {
		"\xc2\xa0",     /* U+00A0, no-break space */
		"\xe2\x80\x8b", /* U+200B, zero width space */
		"\xe2\x80\x8e", /* U+200E, left-to-right mark */
		"\xe2\x80\xaf", /* U+202F, narrow no-break space */
		"\xe3\x80\x80", /* U+3000, ideographic space */
		"\xef\xbb\xbf", /* U+FEFF, zero width no-break space */
	};

	for (size_t i = 0; i < sizeof others / sizeof *others; i++)
		if (strstr(text, others[i]) != NULL) {
			say("\"%s\": there is an invisible character in it, or a blank that is no space: "
			    "type it again",
			    text);
			return false;
		}
	return true;
}

static bool
is_log_format(const char *name, const char *text)
{
	if (strcmp(text, "text") == 0 || strcmp(text, "json") == 0)
		return true;
	say("--%s: \"%s\" is neither text nor json", name, text);
	return false;
}

static bool
is_switch(const char *name, const char *text)
{
	if (strcmp(text, "on") == 0 || strcmp(text, "off") == 0)
		return true;
	say("--%s: \"%s\" is neither on nor off", name, text);
	return false;
}

static bool
is_time(const char *name, const char *text)
{
	uint64_t ms;

	if (read_time(text, &ms) && ms > 0)
		return true;
	say("--%s: \"%s\" is no time, as 30s or 5m are", name, text);
	return false;
}

static bool
is_workers(const char *name, const char *text)
{
	char *end;
	unsigned long count = strtoul(text, &end, 10);

	if (strcmp(text, "auto") == 0 || (text[0] >= '1' && text[0] <= '9' && *end == '\0' && count <= 1024))
		return true;
	say("--%s: \"%s\" is no number from 1 to 1024", name, text);
	return false;
}

/* A port alone would be open to all. */
static bool
is_status(const char *name, const char *text)
{
	if (strchr(text, ':') != NULL)
		return true;
	say("--%s: \"%s\" is not of the form ADDRESS:PORT: 127.0.0.1:%s is for this machine alone", name,
	    text, text);
	return false;
}

/* What nginx would take, and never find in a request. */
static bool
is_path(const char *name, const char *text)
{
	if (strpbrk(text, "#*{$") != NULL || strstr(text, ",/") != NULL || strstr(text, "//") != NULL ||
	    strstr(text, "/:") != NULL)
		say("--%s: \"%s\" is no pattern, list or comment: it guards only paths that begin with "
		    "exactly these characters",
		    name, text);
	if (text[0] != '/')
		say("--%s: \"%s\" does not begin with /", name, text);
	else if (strstr(text, " /") != NULL || text[strlen(text) - 1] == ' ')
		say("--%s: \"%s\" is not one path: there is a blank before a slash, or at the end", name,
		    text);
	else if (strpbrk(text, "?%") != NULL || text[strlen(text) - 1] == '*')
		say("--%s: \"%s\" begins no path: nginx decodes %%20 before it compares, cuts off what "
		    "follows "
		    "?, and knows no *",
		    name, text);
	else
		return has_true_blanks(text);
	return false;
}

/* nginx.conf has options behind the URI, too; here they would become part of a name. */
static bool
is_store(const char *name, const char *text)
{
	const char *word = strrchr(text, ' ');

	if (word == NULL || word[1 + strspn(word + 1, "abcdefghijklmnopqrstuvwxyz_")] != '=')
		return has_true_blanks(text);
	say("--%s: \"%s\": options stand in the URI, without blanks: lmdb:/var/lib/idem?size=1g", name, text);
	return false;
}

static bool
is_scope(const char *name, const char *text)
{
	struct serve_scope scope;

	(void)name;
	return has_true_blanks(text) && serve_read_scope(text, &scope);
}

static bool
is_token(const char *name, const char *text)
{
	if (text[0] != '\0' && strncmp(text, "http://", 7) != 0 && strncmp(text, "https://", 8) != 0)
		return has_true_blanks(text);
	say("--%s: \"%s\" does not begin with a file: download the issuer's JWK set into one", name, text);
	return false;
}

/* In quotes any character may be meant. */
static bool
is_set(const char *name, const char *text)
{
	(void)name;
	return (strpbrk(text, "\"'") != NULL || has_true_blanks(text)) && serve_is_directive(text);
}

static bool
is_upstream(const char *name, const char *text)
{
	struct serve_upstream upstream;

	(void)name;
	return serve_read_upstream(text, &upstream);
}

static bool
is_host(const char *name, const char *text)
{
	if (text[0] != '\0' && strpbrk(text, " /;{}\"'\\?#$@") == NULL)
		return has_true_blanks(text);
	say("--%s: \"%s\" is no host name, as api.example.com is", name, text);
	return false;
}

/* ---- options ---- */

/* Where an option is kept, and what it must be.  NULL: nginx says it. */
static const struct place {
	int key;
	bool many; /* struct words, else a string */
	size_t at;
	bool (*is_sound)(const char *name, const char *text);
} places[] = {
	{'u', true, offsetof(struct serve, upstreams), is_upstream},
	{OPTION_LISTEN, true, offsetof(struct serve, listens), NULL},
	{OPTION_GUARD, true, offsetof(struct serve, guards), is_path},
	{OPTION_SET, true, offsetof(struct serve, sets), is_set},
	{OPTION_STORE, false, offsetof(struct serve, store), is_store},
	{OPTION_SCOPE, false, offsetof(struct serve, scope), is_scope},
	{OPTION_TOKEN, false, offsetof(struct serve, token), is_token},
	{OPTION_STATUS, false, offsetof(struct serve, status), is_status},
	{OPTION_POLICY, false, offsetof(struct serve, policy), is_path},
	{OPTION_OBSERVE, false, offsetof(struct serve, observe), is_switch},
	{OPTION_TLS_CERT, false, offsetof(struct serve, tls_cert), NULL},
	{OPTION_TLS_KEY, false, offsetof(struct serve, tls_key), NULL},
	{OPTION_HTTP2, false, offsetof(struct serve, http2), is_switch},
	{OPTION_UPSTREAM_CA, false, offsetof(struct serve, upstream_ca), NULL},
	{OPTION_UPSTREAM_HOST, false, offsetof(struct serve, upstream_host), is_host},
	{OPTION_UPSTREAM_NAME, false, offsetof(struct serve, upstream_name), is_host},
	{OPTION_UPSTREAM_IDLE, false, offsetof(struct serve, upstream_idle), is_time},
	{OPTION_SHUTDOWN_TIMEOUT, false, offsetof(struct serve, shutdown_timeout), is_time},
	{OPTION_LOG_FORMAT, false, offsetof(struct serve, log_format), is_log_format},
	{OPTION_WORKERS, false, offsetof(struct serve, workers), is_workers},
	{OPTION_USER, false, offsetof(struct serve, user), NULL},
	{OPTION_NGINX, false, offsetof(struct serve, nginx), NULL},
	{OPTION_MODULE, false, offsetof(struct serve, module), NULL},
};

enum { PLACES = sizeof places / sizeof *places };

static void *
at(struct serve *serve, const struct place *place)
{
	return (char *)serve + place->at;
}

static void
words_free(struct words *words)
{
	for (size_t i = 0; i < words->count; i++)
		free(words->all[i]);
	free(words->all);
}

void
serve_free(struct serve *serve)
{
	for (size_t i = 0; i < PLACES; i++)
		if (places[i].many)
			words_free(at(serve, &places[i]));
		else
			free(*(char **)at(serve, &places[i]));
	*serve = (struct serve){0};
}

static bool
words_add(struct words *words, const char *text)
{
	char **more = realloc(words->all, (words->count + 1) * sizeof *more);

	if (more != NULL) {
		words->all = more;
		more[words->count] = strdup(text);
		if (more[words->count] != NULL) {
			words->count++;
			return true;
		}
	}
	say("out of memory");
	return false;
}

static bool
set_text(char **place, const char *text)
{
	free(*place);
	*place = strdup(text);
	if (*place == NULL)
		say("out of memory");
	return *place != NULL;
}

static const struct place *
place_of(int key)
{
	for (size_t i = 0; i < PLACES; i++)
		if (places[i].key == key)
			return &places[i];
	return NULL;
}

static const struct argp_option *
find_option(const char *name, int key)
{
	for (size_t i = 0; options[i].name != NULL; i++)
		if (name != NULL ? strcmp(options[i].name, name) == 0 : options[i].key == key)
			return &options[i];
	return NULL;
}

static bool
set_option(struct serve *serve, const struct argp_option *option, const char *text)
{
	const struct place *place = place_of(option->key);

	if (!is_clean(option->name, text) ||
	    (place->is_sound != NULL && !place->is_sound(option->name, text)))
		return false;
	return place->many ? words_add(at(serve, place), text) : set_text(at(serve, place), text);
}

static error_t
parse(int key, char *argument, struct argp_state *state)
{
	const struct argp_option *option = find_option(NULL, key);

	if (option == NULL)
		return ARGP_ERR_UNKNOWN;
	return set_option(state->input, option, argument) ? 0 : EINVAL;
}

const struct argp serve_argp = {.options = options, .parser = parse};

bool
serve_set_once(struct serve *serve, const char *name, const char *text)
{
	const struct argp_option *option = find_option(name, 0);
	const struct place *place = option != NULL ? place_of(option->key) : NULL;
	const char *before = place != NULL && !place->many ? *(char **)at(serve, place) : NULL;

	if (!has_true_blanks(name))
		return false;
	if (place == NULL)
		say("\"%s\": there is no such option; \"idem serve --help\" lists them", name);
	else if (text[0] == '\0')
		say("\"%s\" has no value", name);
	else if (before != NULL && strcmp(before, text) != 0)
		say("\"%s\" is duplicate: it was \"%s\" before, and has one value", name, before);
	else
		return set_option(serve, option, text);
	return false;
}

/* ---- the command line and the file ---- */

/* name ends with "=". */
static bool
has_set(const struct words *sets, const char *name)
{
	for (size_t i = 0; i < sets->count; i++)
		if (serve_is_same_directive(sets->all[i], name))
			return true;
	return false;
}

/* Directives that nginx takes more than once are joined; of others it says that they are duplicate, but
 * Idem's own have the command line's value. */
static bool
join_sets(struct serve *serve, const struct words *said)
{
	size_t count = serve->sets.count;

	for (size_t i = 0; i < said->count; i++) {
		bool over = (serve->scope != NULL && serve_is_same_directive(said->all[i], "scope=")) ||
		            (serve->token != NULL && serve_is_same_directive(said->all[i], "token="));

		for (size_t n = 0; n < count && !over; n++)
			over = serve_is_same_directive(said->all[i], serve->sets.all[n]);
		if (!over && !words_add(&serve->sets, said->all[i]))
			return false;
	}
	return true;
}

static void
move_words(struct words *to, struct words *from)
{
	if (to->count > 0)
		return;
	*to = *from;
	*from = (struct words){0};
}

static void
move_text(char **to, char **from)
{
	if (*to != NULL)
		return;
	*to = *from;
	*from = NULL;
}

bool
serve_join(struct serve *serve, struct serve *said)
{
	bool good;

	if (has_set(&serve->sets, "scope=")) {
		free(said->scope);
		said->scope = NULL;
	}
	if (has_set(&serve->sets, "token=")) {
		free(said->token);
		said->token = NULL;
	}
	good = join_sets(serve, &said->sets);
	for (size_t i = 0; i < PLACES; i++)
		if (!places[i].many)
			move_text(at(serve, &places[i]), at(said, &places[i]));
		else if (places[i].key != OPTION_SET)
			move_words(at(serve, &places[i]), at(said, &places[i]));
	return good;
}

/* ---- what nobody asked for ---- */

static bool
set_default(char **place, const char *text)
{
	return *place != NULL || set_text(place, text);
}

bool
serve_has_token(const struct serve *serve)
{
	for (size_t i = 0; i < serve->sets.count; i++)
		if (serve_is_same_directive(serve->sets.all[i], "token="))
			return strcmp(strchr(serve->sets.all[i], '='), "=off") != 0;
	return serve->token != NULL;
}

/* Callers who do not say who they are would share their keys: so they have to. */
static bool
set_default_scope(struct serve *serve)
{
	if (has_set(&serve->sets, "scope=") || serve_has_token(serve))
		return true;
	serve->default_scope = serve->scope == NULL;
	return set_default(&serve->scope, "$http_authorization required");
}

/* The key first, for a long label is cut. */
static bool
set_default_label(struct serve *serve)
{
	return has_set(&serve->sets, "label=") ||
	       words_add(&serve->sets, "label=\"$idempotency_client_key $request_method $uri\"");
}

static bool
set_defaults(struct serve *serve)
{
	return (serve->listens.count > 0 || words_add(&serve->listens, "8080")) &&
	       (serve->guards.count > 0 || words_add(&serve->guards, "/")) && serve_choose_store(serve) &&
	       serve_choose_module(serve) && set_default_scope(serve) && set_default_label(serve) &&
	       set_default(&serve->observe, "off") &&
	       set_default(&serve->upstream_ca, "/etc/ssl/certs/ca-certificates.crt") &&
	       set_default(&serve->upstream_idle, "1s") && set_default(&serve->workers, "auto") &&
	       set_default(&serve->log_format, "text") && set_default(&serve->nginx, "nginx");
}

/* Where we are, and where one's home is, is in them now. */
static bool
are_clean(struct serve *serve)
{
	for (size_t i = 0; i < PLACES; i++) {
		const char *text = places[i].many ? NULL : *(char **)at(serve, &places[i]);

		if (text != NULL && !is_clean(find_option(NULL, places[i].key)->name, text))
			return false;
	}
	return true;
}

bool
serve_complete(struct serve *serve)
{
	if (serve->upstreams.count == 0) {
		say("where is the API? Say --upstream http://HOST:PORT");
		return false;
	}
	if ((serve->tls_cert == NULL) != (serve->tls_key == NULL)) {
		say("TLS needs both --tls-cert and --tls-key");
		return false;
	}
	return set_defaults(serve) && serve_make_absolute(serve) && are_clean(serve) &&
	       serve_choose_user(serve) && serve_choose_http2(serve);
}
