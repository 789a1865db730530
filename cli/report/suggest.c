/*
 * Adds suggested options to decisions.  The suggestions use "route", "caller" and settings such as "ttl 7d"
 * if the gateway's configuration already uses that syntax.
 */
#include "report/report.h"
#include "report/secrets.h"

#define USUAL_CALLER "header Authorization"

static void
add(struct options *options, const char *name, const char *value, const struct serve_option *replaces)
{
	if (!options_have(options, &(struct serve_option){.name = name, .value = value}))
		options_add(options, name, value)->replaces = replaces;
}

/* Returns the option that sets the named setting for exactly this route or path prefix, or NULL. */
static struct serve_option *
find_source(const struct options *options, const char *place, const char *name)
{
	for (struct serve_option *option = options->first; option != NULL; option = option->next)
		for (const struct assignment *each = option->assignments; each != NULL; each = each->next)
			if (is(each->name, name) && is(each->place, value_like(each->place, place)))
				return option;
	return NULL;
}

/* ---- routes ---- */

/*
 * Returns the name of the setting in a NAME=VALUE word.  "ask" gives "in-doubt", because "ask=/a" and
 * "in_doubt=retry" set the same thing.
 */
static const char *
name_setting(const char *word)
{
	const char *name = with_dashes(pool_copy(word, strcspn(word, "=")));

	return is(name, "ask") ? "in-doubt" : name;
}

static const char *
append_setting(const char *route, const char *name, const char *value)
{
	return pool_printf("%s %s=%s", route, name,
	                   strpbrk(value, " \"'#") != NULL ? in_quotes(value) : value);
}

static const char *
remove_setting(const char *route, const char *name)
{
	struct words words = {0};
	const char *kept = "";

	if (!plain_split(route, &words) || words.count == 0) {
		words_free(&words);
		return route;
	}
	for (size_t i = 0; i < words.count; i++) {
		const char *word = words.all[i], *sign = strchr(word, '=');

		if (sign == NULL || word[0] == '/')
			kept = pool_printf("%s %s", kept, strchr(word, ' ') != NULL ? in_quotes(word) : word);
		else if (!is(name_setting(word), name_setting(name)))
			kept = append_setting(kept, pool_copy(word, (size_t)(sign - word)), sign + 1);
	}
	words_free(&words);
	return kept + strspn(kept, " ");
}

void
report_change_route(const struct report *report, struct options *changes, const char *route, const char *name,
                    const char *value)
{
	struct serve_option *changed = find_source(changes, route, "route");

	if (changed == NULL) {
		const struct serve_option *old = find_source(&report->options, route, "route");

		/* Add "guard /", because the first route would otherwise leave all other paths unguarded. */
		if (!options_set_anywhere(&report->options, "guard"))
			add(changes, "guard", "/", NULL);
		changed = options_add(changes, "route", old != NULL ? old->value : route);
		changed->replaces = old;
	}
	changed->value = remove_setting(changed->value, name);
	if (value != NULL)
		changed->value = append_setting(changed->value, name, value);
}

void
suggest_setting(const struct report *report, struct decision *decision, const struct finding *finding,
                const char *name, const char *value)
{
	struct serve_option plain = make_plain(name, value);

	if (is_route(finding->path) || (report->has_api_words && finding->route != NULL))
		report_change_route(report, &decision->options, finding->route, plain.name, plain.value);
	else if (is(name, "contract"))
		add(&decision->options, name, pool_printf("%s %s", finding->path, value), NULL);
	else
		add(&decision->options, "set", pool_printf("%s %s=%s", finding->path, name, value), NULL);
}

/* ---- callers ---- */

const char *
report_find_credential(const struct report *report)
{
	const char *header = NULL;

	for (size_t i = 0; i < report->clients.count; i++) {
		const char *kind = report->clients.rows[i]->names[1];

		if (is(kind, ""))
			continue;
		if (names_have("cookie jwt", kind) || (header != NULL && !is(header, kind)))
			return NULL;
		header = kind;
	}
	return header;
}

bool
report_conflicts_with_caller(const struct report *report)
{
	const struct options *options = &report->options;

	return !report->for_nginx && options_find(options, "caller") == NULL &&
	       (options_find(options, "scope") != NULL || options_find(options, "token") != NULL ||
	        options_find(options, "whoami") != NULL);
}

bool
report_may_name_caller(const struct report *report)
{
	return report->has_api_words && !report_conflicts_with_caller(report);
}

enum idem_host
report_choose_words(const struct report *report)
{
	return report->for_nginx ? IDEM_HOST_MODULE : IDEM_HOST_SERVE;
}

const char *
report_name_guard(const struct report *report)
{
	return in_quotes(report->has_api_words ? "route" : "guard");
}

static const char *
find_caller(const struct report *report, const char *place)
{
	const char *caller = options_find_at(&report->options, place, "caller");

	if (caller == NULL)
		caller = options_find(&report->options, "caller");
	return caller != NULL ? caller : USUAL_CALLER;
}

const struct assignment *
report_find_webhooks(const struct report *report, const char *place)
{
	const struct assignment *contract = options_find_assignment(&report->options, place, "contract");
	struct directive set;

	if (contract == NULL)
		return NULL;
	set = serve_parse_directive(pool_printf("contract=%s", contract->value));
	return serve_is_for_webhooks(&set) && !is(contract->place, "") ? contract : NULL;
}

static bool
has_own_callers(const struct report *report, const char *place)
{
	return is_route(place) && (find_source(&report->options, place, "caller") != NULL ||
	                           report_find_webhooks(report, place) != NULL);
}

/*
 * If a global option would not apply to this path, returns the prefix for a --set that would apply.
 * Otherwise returns NULL.
 */
static const char *
find_own_prefix(const struct report *report, const char *place, const char *name)
{
	const struct assignment *own = options_find_assignment(&report->options, place, name);
	const struct assignment *webhooks = report_find_webhooks(report, place);

	if (is_route(place))
		return NULL;
	if (webhooks != NULL && !is_route(webhooks->place))
		return pool_printf("contract %s", webhooks->place);
	return own != NULL && own->place[0] == '/' ? own->place : NULL;
}

/*
 * Whether the old caller setting can stay as former-caller beside the new one.  A gateway asks only one
 * whoami route and one issuer, so it cannot have two different ones.
 */
static bool
may_be_former(const char *old, const char *caller)
{
	const char *kind = pool_copy(old, strcspn(old, " "));

	return !names_have("whoami oidc", kind) || strncmp(caller, kind, strlen(kind)) != 0 ||
	       strncmp(caller, old, strlen(old)) == 0;
}

static void
suggest_caller(const struct report *report, struct decision *decision, const char *caller)
{
	const char *place = decision->place;
	bool keeps_former =
		report->history.newest->guards && may_be_former(find_caller(report, place), caller);

	if (has_own_callers(report, place)) {
		report_change_route(report, &decision->options, place, "caller", caller);
		if (keeps_former && find_source(&report->options, place, "caller") != NULL)
			report_change_route(report, &decision->options, place, "former-caller",
			                    find_caller(report, place));
		return;
	}
	add(&decision->options, "caller", caller, find_source(&report->options, "", "caller"));
	if (keeps_former)
		add(&decision->options, "former-caller", find_caller(report, place),
		    find_source(&report->options, "", "former_scope"));
}

/*
 * Converts a "token", "whoami" or "scope" option to the equivalent value of the "caller" setting.  Returns
 * NULL if there is no equivalent.
 */
static const char *
translate_caller(const char *name, const char *value, bool has_caller)
{
	if (is(name, "token"))
		return "oidc ISSUER audience=AUDIENCE";
	if (is(name, "whoami"))
		return pool_printf("whoami %s", value);
	/*
	 * Drop "$host:", because the existing "caller" setting already has tenant=host, which keep_tenants()
	 * preserves.
	 */
	if (is(name, "scope") && strncmp(value, "$host:", 6) == 0 && has_caller)
		value += 6;
	if (is(name, "scope") && strncmp(value, "$http_", 6) == 0 && strchr(value + 1, '$') == NULL)
		return name_headers(pool_copy(value, strcspn(value, " ")));
	return NULL;
}

static const char *
keep_tenants(const char *caller, const char *old)
{
	for (; (old = strstr(old, " tenant=")) != NULL; old++)
		caller = pool_printf("%s %.*s", caller, (int)strcspn(old + 1, " "), old + 1);
	return caller;
}

struct decision *
suggest_option(const struct report *report, struct decision *decision, const char *name, const char *value)
{
	const struct assignment *assignment = assignments_read(name, value);
	struct serve_option option = {.name = name, .value = value, .assignments = assignment};
	const char *caller = translate_caller(
			   name, value, options_find_at(&report->options, decision->place, "caller") != NULL),
		   *prefix = find_own_prefix(report, decision->place, name);
	const struct serve_option *old = NULL;

	if (caller != NULL && prefix != NULL) {
		add(&decision->options, "set", pool_printf("%s %s=%s", prefix, name, value), NULL);
		return decision;
	}
	if (caller != NULL && (report_may_name_caller(report) || has_own_callers(report, decision->place))) {
		suggest_caller(report, decision, keep_tenants(caller, find_caller(report, decision->place)));
		return decision;
	}
	if (report->has_api_words)
		option = option_in_api_words(&option);
	if (assignment != NULL && !names_have("guard route token_claim trusted-proxy", assignment->name))
		old = find_source(&report->options, assignment->place, assignment->name);
	add(&decision->options, option.name, option.value, old);
	return decision;
}

/* ---- tenants ---- */

/*
 * Suggests adding the tenant to the scope, but only if a token or whoami keeps anonymous callers out.  A
 * scope with a tenant is never empty, so all anonymous callers would share it.  Otherwise this function may
 * suggest a namespace, which separates the tenants' keys just as well.
 */
static void
suggest_scope(const struct report *report, struct decision *decision, const char *variables)
{
	const struct options *options = &report->options;
	bool has_token = options_find(options, "token") != NULL,
	     has_whoami = options_find(options, "whoami") != NULL;

	if (strncmp(decision->tenant, CLAIM_PREFIX, strlen(CLAIM_PREFIX)) == 0)
		(void)suggest_option(report, decision, "set",
		                     pool_printf("token_claim=$tenant %s optional",
		                                 decision->tenant + strlen(CLAIM_PREFIX)));
	if (options_find(options, "scope") == NULL && has_token != has_whoami &&
	    options_find(options, "fallback_scope") == NULL) {
		(void)suggest_option(
			report, decision, "scope",
			pool_printf("%s $idempotency_%s", variables, has_token ? "caller" : "user"));
		return;
	}
	decision->text = pool_printf("%s Add %s to the scope, in a map that stays empty for anonymous "
	                             "callers (docs/gateway/callers.md).",
	                             decision->text, variables);
	if (options->first == NULL || options_find(options, "namespace") != NULL ||
	    options_set_anywhere(options, "contract") || report->counts[GUARDED] > 0)
		return;
	decision->text = pool_printf("%s A namespace does the same without a map.", decision->text);
	(void)suggest_option(report, decision, "set",
	                     pool_printf("namespace=%s",
	                                 strchr(variables, ' ') != NULL ? in_quotes(variables) : variables));
}

static const char *
name_variable(const char *tenant)
{
	if (strncmp(tenant, CLAIM_PREFIX, strlen(CLAIM_PREFIX)) == 0)
		return "$tenant";
	return is(tenant, "host") ? "$host" : header_variable(tenant);
}

/*
 * Returns the value for "tenant=".  The gateway logs a JWT claim as a JSON Pointer (RFC 6901), whereas
 * "tenant=" usually gets the claim's plain name.  A nested claim has none, so it keeps its pointer.
 */
static const char *
name_parameter(const char *tenant)
{
	static const char start[] = CLAIM_PREFIX "/";
	char *name, *end;

	if (strncmp(tenant, start, strlen(start)) != 0 || strchr(tenant + strlen(start), '/') != nullptr)
		return tenant;
	name = pool_alloc(strlen(tenant));
	end = stpcpy(name, CLAIM_PREFIX);
	for (const char *p = tenant + strlen(start); *p != '\0'; p++)
		if (p[0] == '~' && p[1] != '\0')
			*end++ = *++p == '1' ? '/' : '~';
		else
			*end++ = *p;
	return name;
}

/*
 * Makes each decision about tenants suggest the headers, hosts and JWT claims of all such decisions that the
 * user has not accepted.  Separate suggestions would replace each other, because a gateway has only one
 * "scope" setting.
 */
void
suggest_tenants(const struct report *report)
{
	const char *variables = "", *parameters = "";

	for (const struct decision *each = report->decisions; each != NULL; each = each->next)
		if (each->tenant != NULL && !words_have(&report->accepted, each->code)) {
			variables = pool_printf("%s %s", variables, name_variable(each->tenant));
			parameters = pool_printf("%s tenant=%s", parameters, name_parameter(each->tenant));
		}
	for (struct decision *each = report->decisions; each != NULL; each = each->next) {
		if (each->tenant == NULL || is(variables, ""))
			continue;
		if (report_may_name_caller(report))
			suggest_caller(report, each,
			               pool_printf("%s%s", find_caller(report, each->place), parameters));
		else
			suggest_scope(report, each, variables + 1);
	}
}
