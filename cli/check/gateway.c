/* Aims the check at the gateway that a configuration file describes. */
#include "check/gateway.h"

#include <string.h>

#include "formats/route.h"
#include "io/exit_code.h"
#include "io/pool.h"
#include "serve/serve.h"

/* A listener on all addresses is reached by loopback. */
static const char *
name_listener(const char *listener)
{
	const char *colon = strrchr(listener, ':');
	size_t host_len = colon != NULL ? (size_t)(colon - listener) : 0;

	if (listener[strspn(listener, "0123456789")] == '\0')
		return pool_printf("127.0.0.1:%s", listener);
	if (is_listed("* 0.0.0.0", listener, host_len))
		return pool_printf("127.0.0.1%s", listener + host_len);
	if (is_listed("[::]", listener, host_len))
		return pool_printf("[::1]%s", listener + host_len);
	return listener;
}

static const struct route *
find_route(const struct serve *gateway, const char *method, const char *target)
{
	for (size_t i = 0; i < gateway->routes.count; i++) {
		const struct route *route = &gateway->sorted_routes[i];

		if (is_listed(route->methods, method, strlen(method)) &&
		    idem_route_matches(route->pattern, (struct idem_bytes){target, strcspn(target, "?#")},
		                       true))
			return route;
	}
	return NULL;
}

static void
take_contract(const struct route *route, struct terms *terms)
{
	for (size_t i = 0; route != NULL && terms->name == NULL && i < route->sets.count; i++) {
		struct directive directive = serve_parse_directive(route->sets.all[i]);

		if (strcmp(directive.name, "idempotency_contract") == 0)
			(void)terms_read(directive.value, terms); /* "off" leaves the terms empty */
	}
}

const char *
gateway_aim(struct check_options *options, const struct argp_state *state)
{
	struct serve gateway = {0};
	const char *config = options->config, *listener, *url;

	if (config == NULL)
		config = serve_find_config();
	if (config == NULL)
		argp_error(state, "the URL must begin with https:// or http://; a path alone needs --config");
	if (!serve_load(&gateway, config) || !serve_translate(&gateway))
		argp_failure(state, EXIT_USAGE, 0, "cannot find the gateway's address");
	listener = gateway.listens.count > 0 ? gateway.listens.all[0] : "8080";
	if (gateway.tls_cert != NULL || strncmp(listener, "unix:", 5) == 0)
		argp_error(state, "the gateway listens with TLS or on a Unix socket: give the URL that its "
		                  "clients use, instead of a path");
	url = pool_printf("http://%s%s", name_listener(listener), options->path);
	take_contract(find_route(&gateway, options->request.method, options->path), &options->terms);
	serve_free(&gateway);
	return url;
}
