/* Finds a path of the API for the setting "probe". */
#include <string.h>

#include "base/bytes.h"
#include "formats/route.h"
#include "serve/grammar.h"
#include "setup/setup.h"

/* The gateway may wait for a probe before each request. */
#define CHEAP_MS 100
#define TRIAL_TIMEOUT_MS 1000

/* FastAPI answers HEAD only for its documentation.  The root comes last, because a proxy may answer that. */
static const char *const usual_paths[] = {"/health", "/healthz", "/health/", "/up",
                                          "/ping",   "/livez",   "/docs",    "/"};

/* Tells whether the segment at the start of a path is "api" or a version, such as "v2". */
static bool
is_mount(const char *segment, size_t len)
{
	return (len == 3 && strncmp(segment, "api", len) == 0) ||
	       (len > 1 && segment[0] == 'v' && strspn(segment + 1, "0123456789") == len - 1);
}

/*
 * Returns where the first guarded path is mounted, such as "/api/v1".  A proxy may send other paths to
 * another server.  Any other prefix may belong to a guarded handler, which a probe must never reach.
 */
static char *
find_mount(const struct serve *serve)
{
	const struct words *guarded = serve->routes.count > 0 ? &serve->routes : &serve->guards;
	const char *path = guarded->count > 0 ? strchr(guarded->all[0], '/') : NULL;
	size_t len = 0;

	while (path != NULL && path[len] == '/' && is_mount(path + len + 1, strcspn(path + len + 1, "/ ")))
		len += 1 + strcspn(path + len + 1, "/ ");
	return pool_copy(len > 0 ? path : "", len);
}

/* A success such as 201 suggests a handler that ignores the method.  The first request may be slow. */
static bool
is_usable(struct setup *setup, const char *path)
{
	const struct probe_request request = {.upstream = setup->serve.upstreams.all[0],
	                                      .host = setup->host,
	                                      .path = path,
	                                      .is_trial = true,
	                                      .as_https = setup->serve.trusted.count > 0,
	                                      .timeout_ms = TRIAL_TIMEOUT_MS};

	for (int tries = 0; tries < 3; tries++) {
		uint64_t began_ms = serve_now_ms();
		struct probe_response response;

		if (!probe_send(&setup->findings, &setup->serve, &request, &response) ||
		    (response.status != 200 && response.status != 204))
			return false;
		if (serve_now_ms() - began_ms <= CHEAP_MS)
			return true;
	}
	return false;
}

/* A guarded handler may ignore the method.  Without routes, a root such as "/api/" is likely to be one. */
static bool
may_be_guarded(const struct serve *serve, const char *path, bool is_root)
{
	bool found = is_root && (serve->routes.count == 0 || serve->guards.count > 0);

	for (size_t i = 0; !found && i < serve->routes.count; i++) {
		struct route route;

		found = !route_read(serve->routes.all[i], &route) ||
		        (!route.off && idem_route_matches(route.pattern, idem_bytes_of(path), true));
		route_free(&route);
	}
	return found;
}

static const char *
find_path(struct setup *setup)
{
	for (char *mount = find_mount(&setup->serve);; *strrchr(mount, '/') = '\0') {
		for (size_t i = 0; i < sizeof usual_paths / sizeof *usual_paths; i++) {
			const char *path = pool_printf("%s%s", mount, usual_paths[i]);

			if (!may_be_guarded(&setup->serve, path, usual_paths[i][1] == '\0') &&
			    is_usable(setup, path))
				return path;
		}
		if (mount[0] == '\0')
			return NULL;
	}
}

void
setup_find_probe(struct setup *setup)
{
	const char *path;

	if (setup->no_check || !setup_needs_probe(setup))
		return;
	path = find_path(setup);
	if (path == NULL) {
		(void)puts("\nFound no path that the API answers quickly with 200 to HEAD.\n"
		           "Add one, such as /health, and name it in the line \"probe\".\n"
		           "Otherwise a restart of the API can block customers.");
		return;
	}
	found_ok(&setup->findings, "the API answers HEAD %s, so Idem holds requests while that fails", path);
	setup->probe = setup->host != NULL && setup->serve.upstream_host == NULL
	                       ? pool_printf("%s host=%s", path, setup->host)
	                       : path;
}

bool
setup_needs_probe(const struct setup *setup)
{
	return strncmp(setup->serve.upstreams.all[0], "grpc", 4) != 0 &&
	       serve_find_set(&setup->serve, "idempotency_probe") == NULL;
}
