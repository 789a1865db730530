/* idem doctor: tries each probe of an idem.conf, as the gateway would send it. */
#include <string.h>

#include "doctor/doctor.h"
#include "serve/plan.h"
#include "setup/probe.h"

#define CURE                                                                                                 \
	"name a path that the API itself answers with 2xx, and add host=NAME if the API accepts only its "   \
	"public host name"

struct probe {
	const char *target;
	const char *path; /* for messages: the target without its query, which may be secret */
	const char *host; /* or NULL */
};

/* value: "PATH [host=NAME]" */
static struct probe
read_probe(const char *value)
{
	const char *target = pool_copy(value, strcspn(value, " \t"));
	const char *host = strstr(value + strlen(target), "host=");

	return (struct probe){.target = target,
	                      .path = pool_copy(target, strcspn(target, "?")),
	                      .host = host != NULL ? host + strlen("host=") : NULL};
}

static void
try_probe(struct findings *findings, const struct plan *plan, const char *value)
{
	struct probe probe = read_probe(value);
	const char *path = probe.path;
	struct block location = plan_match(plan, "GET", path);
	struct probe_response response;

	if (plan_names_a_route(plan->serve, path))
		found_warning(findings, "name a path such as /health",
		              "the probe %s is a guarded route, whose handler may ignore the method and do "
		              "its work for each probe",
		              path);
	else if (plan_has_own_backend(&location))
		found_ok(findings, "the probe %s is not tried, because it does not go to the upstream", path);
	else if (!probe_try(plan->serve, probe.host, probe.target, &response))
		found_warning(findings, CURE, "the probe %s gets no answer in time", path);
	else if (response.status / 100 != 2)
		found_warning(findings, CURE, "the probe %s gets %ld", path, response.status);
	else if (probe_is_catch_all(plan->serve, probe.host, &response))
		found_warning(findings, CURE,
		              "the probe %s gets the same answer as a made-up path, so that answer may come "
		              "from a proxy instead of the API",
		              path);
	else
		found_ok(findings, "the probe %s gets %ld", path, response.status);
}

static bool
add_probes(const struct words *sets, struct words *values)
{
	for (size_t i = 0; i < sets->count; i++) {
		struct directive set = serve_parse_directive(sets->all[i]);

		if (strcmp(set.name, "idempotency_probe") != 0 || set.value[0] != '/' ||
		    words_have(values, set.value))
			continue;
		if (!words_add(values, "%s", set.value))
			return false;
	}
	return true;
}

static bool
list_probes(const struct serve *serve, struct words *values)
{
	bool good = add_probes(&serve->sets, values);

	for (size_t i = 0; good && i < serve->routes.count; i++)
		good = add_probes(&serve->sorted_routes[i].sets, values);
	return good;
}

bool
doctor_has_new_probe(const struct serve *running, const struct serve *next)
{
	struct words values = {0};
	bool good = list_probes(running, &values), found;
	size_t known = values.count;

	found = good && list_probes(next, &values) && values.count > known;
	words_free(&values);
	return found;
}

/* Does nothing if plan_make() fails or the upstream uses gRPC.  doctor_start() reports those cases. */
void
doctor_probes(struct findings *findings, const struct serve *serve)
{
	struct words values = {0};

	if (list_probes(serve, &values) && values.count > 0) {
		struct plan plan;
		bool can_probe = plan_make(&plan, serve) && !plan.upstream.grpc;

		for (size_t i = 0; can_probe && i < values.count; i++)
			try_probe(findings, &plan, values.all[i]);
		plan_free(&plan);
	}
	words_free(&values);
}

/*
 * get_status() returns these in place of an HTTP status.  CATCH_ALL means that the probe got the same answer
 * as a made-up path.
 */
enum { NO_ANSWER, CATCH_ALL };

static long
get_status(const struct serve *serve, size_t upstream, struct probe probe)
{
	struct serve single = *serve;
	struct probe_response response;

	single.upstreams = (struct words){.all = &serve->upstreams.all[upstream], .count = 1};
	if (!probe_try(&single, probe.host, probe.target, &response))
		return NO_ANSWER;
	if (response.status == 200 && probe_is_catch_all(&single, probe.host, &response))
		return CATCH_ALL;
	return response.status;
}

static bool
is_down(long status)
{
	return status == NO_ANSWER || (status >= 502 && status <= 504);
}

/* Returns what the first upstream that is up answers. */
static long
get_former_status(const struct serve *running, struct probe probe)
{
	long status = NO_ANSWER;

	for (size_t i = 0; is_down(status) && i < running->upstreams.count; i++)
		status = get_status(running, i, probe);
	return status;
}

/*
 * Tells whether the probe's new status suggests a wrong API.  NO_ANSWER is no such sign, because the upstream
 * may be down or busy.  If the former API has already stopped, only a 404 counts.
 */
static bool
is_worse(long status, long former)
{
	if (status == NO_ANSWER || status / 100 == 2)
		return false;
	if (is_down(former))
		return status == 404;
	return former / 100 == 2 || (former == CATCH_ALL && status != CATCH_ALL);
}

/*
 * Tells whether the correct API could give this status too.  The API may still be starting.  Or it may reject
 * the probe's Host header, which holds the upstream's address, unlike that of real clients.
 */
static bool
is_excused(long status, const struct serve *next, struct probe probe)
{
	return is_down(status) || (next->upstream_host == NULL && probe.host == NULL &&
	                           probe_may_need_host(&(struct probe_response){.status = status}));
}

static bool
has_same_host(const struct serve *running, const struct serve *next)
{
	if (running->upstream_host == NULL || next->upstream_host == NULL)
		return running->upstream_host == next->upstream_host;
	return strcmp(running->upstream_host, next->upstream_host) == 0;
}

/*
 * Returns false if even one changed upstream answers the probe wrongly, because nginx would still send
 * requests to that upstream.
 */
static bool
keeps_probe(struct findings *findings, const struct plan *next, struct probe probe,
            const struct serve *running, struct probe former_probe)
{
	struct block location = plan_match(next, "GET", probe.path);
	bool keeps_host = has_same_host(running, next->serve);
	long former;

	if (plan_names_a_route(next->serve, probe.path) || plan_names_a_route(running, former_probe.path) ||
	    plan_has_own_backend(&location))
		return true;
	former = get_former_status(running, former_probe);
	for (size_t i = 0; i < next->serve->upstreams.count; i++) {
		long status;

		if (keeps_host && words_have(&running->upstreams, next->serve->upstreams.all[i]))
			continue;
		status = get_status(next->serve, i, probe);
		if (!is_worse(status, former) || (keeps_host && is_excused(status, next->serve, probe)))
			continue;
		found_problem(findings, NULL, "the probe %s gets %s from %s", probe.path,
		              status == CATCH_ALL ? "the same answer as a made-up path"
		                                  : pool_printf("%ld", status),
		              next->serve->upstreams.all[i]);
		return false;
	}
	return true;
}

bool
doctor_keeps_probes(struct findings *findings, const struct serve *running, const struct serve *next)
{
	struct words formers = {0}, values = {0};
	struct plan plan;
	bool can_probe = plan_make(&plan, next) && !plan.upstream.grpc;
	bool good = list_probes(running, &formers) && list_probes(next, &values);

	for (size_t i = 0; good && can_probe && i < values.count; i++) {
		const char *former = values.all[i];

		/*
		 * If the probe itself is new, compare its answer with that of the running gateway's first
		 * probe.
		 */
		if (formers.count > 0 && !words_have(&formers, former))
			former = formers.all[0];
		good = keeps_probe(findings, &plan, read_probe(values.all[i]), running, read_probe(former));
	}
	plan_free(&plan);
	words_free(&formers);
	words_free(&values);
	return good;
}
