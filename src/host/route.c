/* Turns the settings of a route into its rules. */
#include "../http/submit.h"
#include "exchange.h"
#include "terms.h"

static enum idem_http_doubt
choose_doubt_rule(const struct idem_settings *settings)
{
	if (settings->sends_claim || settings->retries_doubts || settings->is_repeatable)
		return IDEM_HTTP_DOUBT_RETRY;
	return settings->asks ? IDEM_HTTP_DOUBT_ASK : IDEM_HTTP_DOUBT_REJECT;
}

static void
configure_detector(struct idem_route *route)
{
	const struct idem_settings *settings = &route->settings;
	struct idem_detector *detector = &route->detector;
	struct idem_bytes sources = settings->sources;

	*detector = (struct idem_detector){
		.recent = &route->driver->recent, .signs = &route->signs, .host = settings->host};
	detector->has_former[IDEM_IDENTITY_SCOPE] = settings->has_former_scope;
	idem_detector_add_setting(detector, IDEM_IDENTITY_SCOPE, idem_bytes_split(&sources, ' '));
	idem_detector_add_setting(detector, IDEM_IDENTITY_KEY, idem_bytes_split(&sources, ' '));
	idem_detector_add_setting(detector, IDEM_IDENTITY_KEY, settings->key_header);
	idem_detector_add_setting(detector, IDEM_IDENTITY_FINGERPRINT, idem_bytes_split(&sources, ' '));
	if (sources.len > 0)
		detector->scope_origin = (uint32_t)idem_bytes_mix(1, sources);
	idem_detector_add_body_mode(detector, route->body_rules.mode);
}

void
idem_route_configure(struct idem_route *route, const struct idem_settings *settings)
{
	uint64_t max_keyless_response = idem_http_limit_keyless_response(settings);

	route->settings = *settings;
	idem_settings_complete(&route->settings);
	settings = &route->settings;

	route->rules = (struct idem_http_rules){
		.settings = settings,
		.key = IDEM_KEY_RULES_DEFAULT,
		.outcomes = idem_judge_rules_default,
		.login_pages = settings->login_pages,
		.in_doubt = choose_doubt_rule(settings),
		.hidden = route->hidden,
		.max_keyless_response = max_keyless_response,
	};
	if (settings->computes_key)
		route->rules.key.syntax = IDEM_KEY_TEXT;
	for (struct idem_bytes rest = settings->hide_headers; rest.len > 0;)
		route->hidden[route->rules.hidden_count++] = idem_bytes_split(&rest, ' ');
	route->body_rules = (struct idem_body_rules){.mode = (enum idem_body_mode)settings->body_mode,
	                                             .ignore = route->ignored.all,
	                                             .ignore_count = route->ignored.count,
	                                             .json_max = IDEM_ROUTE_JSON_MAX};
	route->usual_outcomes = &route->rules.outcomes;
	configure_detector(route);
}

enum idem_method_rule
idem_route_find_method(const struct idem_route *route, struct idem_bytes method)
{
	enum idem_method_rule rule = IDEM_METHOD_GUARDED;

	for (struct idem_bytes rest = route->settings.methods; rest.len > 0;) {
		struct idem_bytes word = idem_bytes_split(&rest, ' ');

		if (idem_bytes_is(word, "optional"))
			rule = IDEM_METHOD_OPTIONAL;
		else if (idem_bytes_equal(word, method))
			return rule;
	}
	return IDEM_METHOD_UNGUARDED;
}

bool
idem_route_judges_bodies(const struct idem_route *route)
{
	return route->terms != nullptr && route->terms->rule_count > 0;
}
