/* Finds the URL of a path at the gateway that a configuration file describes. */
#include "check/gateway.h"

#include <string.h>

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

const char *
gateway_find_url(const char *config, const char *path, const struct argp_state *state)
{
	struct serve gateway = {0};
	const char *listener, *url;

	if (config == NULL)
		config = serve_find_config();
	if (config == NULL)
		argp_error(state, "the URL must begin with https:// or http://; a path alone needs --config");
	if (!serve_load(&gateway, config))
		argp_failure(state, EXIT_USAGE, 0, "cannot find the gateway's address");
	listener = gateway.listens.count > 0 ? gateway.listens.all[0] : "8080";
	if (gateway.tls_cert != NULL || strncmp(listener, "unix:", 5) == 0)
		argp_error(state,
		           "the gateway listens with TLS or on a socket: give the URL that its clients use");
	url = pool_printf("http://%s%s", name_listener(listener), path);
	serve_free(&gateway);
	return url;
}
