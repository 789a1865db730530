/* Finds a path of the API for the setting "probe". */
#include <string.h>

#include "base/bytes.h"
#include "formats/route.h"
#include "serve/grammar.h"
#include "setup/setup.h"

/* A probe must be cheap, because the gateway may wait for one before each request. */
#define CHEAP_MS 100
#define CHEAP_BYTES 262144

/* "/" comes last, because a proxy may answer that path itself. */
static const char *const usual_paths[] = {
	"/health",
	"/healthz",
	"/health/",
	"/up", /* Rails, Laravel */
	"/ping",
	"/livez",
	"/actuator/health/liveness", /* Spring Boot */
	"/actuator/health",          /* also fails if, say, the mail server is down */
	"/q/health/live",            /* Quarkus */
	"/health/live",              /* MicroProfile, ASP.NET */
	"/alive",                    /* .NET Aspire */
	"/healthcheck",
	"/health_check",
	"/_health",    /* Strapi */
	"/api/health", /* Next.js */
	"/docs",       /* FastAPI */
	"/",
};

/* Tells whether the segment at the start of a path is "api" or a version, such as "v2". */
static bool
is_mount(const char *segment, size_t len)
{
	return (len == 3 && strncmp(segment, "api", len) == 0) ||
	       (len > 1 && segment[0] == 'v' && strspn(segment + 1, "0123456789") == len - 1);
}

/* Returns the leading "api" and version segments of the first route or guard, such as "/api/v1". */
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

/*
 * Returns what precedes the last fixed segment of a pattern: "/parse" for "/parse/classes/{class}".  Below
 * that segment, the API might take "health" for an id.
 */
static char *
find_prefix(const char *pattern)
{
	size_t len = strcspn(pattern, "{:*");
	char *prefix = pool_copy(pattern, len);
	int cuts = pattern[len] != '\0' || (len > 0 && pattern[len - 1] == '/') ? 2 : 1;

	while (cuts-- > 0 && strchr(prefix, '/') != NULL)
		*strrchr(prefix, '/') = '\0';
	return prefix;
}

static bool
is_below(const char *path, const char *prefix)
{
	size_t len = strlen(prefix);

	return strncmp(path, prefix, len) == 0 && (path[len] == '/' || path[len] == '\0');
}

/* Returns the common leading segments of all guarded routes' prefixes (see find_prefix()), or "". */
static const char *
find_common_prefix(const struct serve *serve)
{
	char *common = NULL;

	for (size_t i = 0; i < serve->routes.count; i++) {
		struct route route;

		if (route_read(serve->routes.all[i], &route) && !route.off) {
			char *prefix = find_prefix(route.pattern);

			if (common == NULL)
				common = prefix;
			while (!is_below(prefix, common) && strchr(common, '/') != NULL)
				*strrchr(common, '/') = '\0';
		}
		route_free(&route);
	}
	return common != NULL ? common : "";
}

/*
 * Accepts only 200 and 204, because another status, such as 201, suggests a handler that treats GET like
 * POST.  A slow path gets three tries, because the first request may be slow.
 */
static bool
is_usable(struct setup *setup, const char *path)
{
	for (int tries = 0; tries < 3; tries++) {
		uint64_t began_ms = serve_now_ms();
		struct probe_response response;

		if (!probe_try(&setup->serve, setup->host, path, &response) ||
		    (response.status != 200 && response.status != 204) || response.body.len > CHEAP_BYTES)
			return false;
		if (serve_now_ms() - began_ms > CHEAP_MS)
			continue;
		if (!probe_is_catch_all(&setup->serve, setup->host, &response))
			return true;
		setup->has_catch_all = true;
		return false;
	}
	return false;
}

/*
 * Tells whether the path may reach a guarded handler, which might run even for a GET.  A root such as "/api/"
 * is assumed to reach one, unless "route" lines define all guarded paths.
 */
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

/* Returns a usable path right below the prefix, or NULL. */
static const char *
find_below(struct setup *setup, const char *prefix, bool tries_root)
{
	for (size_t i = 0; i < sizeof usual_paths / sizeof *usual_paths; i++) {
		const char *path = pool_printf("%s%s", prefix, usual_paths[i]);
		bool is_root = usual_paths[i][1] == '\0';

		if ((tries_root || !is_root) && !may_be_guarded(&setup->serve, path, is_root) &&
		    is_usable(setup, path))
			return path;
	}
	return NULL;
}

/* Tries the prefixes of the guarded paths first, because a proxy may send other paths to another server. */
static const char *
find_path(struct setup *setup)
{
	char *mount = find_mount(&setup->serve);
	const char *common = find_common_prefix(&setup->serve), *path = NULL;
	size_t len = strlen(mount);

	if (setup->dropped_prefix != NULL)
		path = find_below(setup, setup->dropped_prefix, true);
	for (; path == NULL && mount[0] != '\0'; *strrchr(mount, '/') = '\0')
		path = find_below(setup, mount, true);
	/*
	 * These prefixes are only guesses, so only paths below them are tried.  The prefix itself may reach a
	 * handler that runs even for a GET.
	 */
	while (path == NULL && len < strlen(common)) {
		len += 1 + strcspn(common + len + 1, "/");
		path = find_below(setup, pool_copy(common, len), false);
	}
	return path != NULL ? path : find_below(setup, "", true);
}

void
setup_find_probe(struct setup *setup)
{
	const char *path;

	if (setup->no_check || !setup_needs_probe(setup))
		return;
	path = find_path(setup);
	if (path == NULL && setup->has_catch_all) {
		(void)puts(
			"\nFound no probe: a made-up path gets the same answer as the usual health checks.\n"
			"If a proxy answers unknown hosts like that, add \"host=NAME\" to the line "
			"\"probe\".\n"
			"Then remove its \"#\", or a restart of the API can block customers.");
		return;
	}
	if (path == NULL) {
		(void)puts("\nFound no path that the API answers quickly with 200.\n"
		           "Add one, such as /health, and name it in the line \"probe\".\n"
		           "Otherwise a restart of the API can block customers.");
		return;
	}
	found_ok(&setup->findings, "the API answers GET %s, so Idem holds requests while that fails", path);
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
