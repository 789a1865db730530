/* Before a reload, tests the store and the API if their lines in the file have changed. */
#define _GNU_SOURCE /* strcasestr() */
#include "doctor/changes.h"

#include <errno.h>
#include <pwd.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/trial.h"
#include "io/exit_code.h"
#include "io/libcurl.h"
#include "io/message.h"
#include "setup/probe.h"

#define TIMEOUT_MS 5000
/* The time limit for one check.  The gateway handles no signals while it waits for a check. */
#define LIMIT_S 20

/* ---- what has changed ---- */

static bool
texts_differ(const char *one, const char *other)
{
	if (one == NULL || other == NULL)
		return one != other;
	return strcmp(one, other) != 0;
}

static bool
has_store_changed(const struct serve *running, const struct serve *next)
{
	return texts_differ(running->store, next->store);
}

static bool
have_upstreams_changed(const struct serve *running, const struct serve *next)
{
	for (size_t i = 0; i < next->upstreams.count; i++)
		if (!words_have(&running->upstreams, next->upstreams.all[i]))
			return true;
	return running->upstreams.count != next->upstreams.count;
}

static bool
gets_https(const struct serve *serve)
{
	return serve->trusted.count > 0 || serve->tls_cert != NULL;
}

static bool
has_api_changed(const struct serve *running, const struct serve *next)
{
	return have_upstreams_changed(running, next) || gets_https(running) != gets_https(next) ||
	       texts_differ(running->upstream_ca, next->upstream_ca) ||
	       texts_differ(running->upstream_host, next->upstream_host) ||
	       texts_differ(running->upstream_name, next->upstream_name);
}

static bool
has_whoami_changed(const struct serve *running, const struct serve *next)
{
	for (size_t i = 0; i < next->routes.count; i++)
		if (strstr(next->routes.all[i], "whoami") != NULL &&
		    !words_have(&running->routes, next->routes.all[i]))
			return true;
	return texts_differ(running->whoami, next->whoami) || has_api_changed(running, next);
}

static bool
has_reuse_changed(const struct serve *running, const struct serve *next)
{
	return have_upstreams_changed(running, next) ||
	       texts_differ(running->upstream_idle, next->upstream_idle);
}

/* ---- the checks ---- */

static bool
takes_test_key(const struct store_uri *uri, char why[TRIAL_WHY_MAX])
{
	struct client client;
	int rc;

	if (!client_open(&client, uri, TIMEOUT_MS))
		return false;
	rc = trial_run(&client, why);
	client_close(&client);
	return rc == IDEM_OK;
}

/*
 * Switches from root to the user of nginx's workers.  Returns false if there is no other user to switch to,
 * or the switch fails.
 */
static bool
act_as_workers(const struct serve *serve)
{
	const struct passwd *user;

	if (geteuid() != 0 || serve->user == NULL)
		return false;
	user = getpwnam(serve->user);
	return user != NULL && user->pw_uid != 0 && setegid(user->pw_gid) == 0 && seteuid(user->pw_uid) == 0;
}

/*
 * Tests the store only with a test key.  Skips the doctor's durability checks, because requests succeed even
 * on a store that is not durable.
 */
static bool
try_store(struct findings *findings, const struct serve *running, const struct serve *next)
{
	char why[TRIAL_WHY_MAX] = "cannot open it; the reason is above";
	struct store_uri uri = {0};
	struct uri_fault fault;
	bool works = true;

	(void)running;
	/*
	 * Test only a store on a server, because nginx itself rejects an invalid URI or a local store that it
	 * cannot open.
	 */
	if (idem_uri_parse(next->store, &uri, &fault) == IDEM_OK && uri.kind->on_server)
		works = takes_test_key(&uri, why);
	/* On a Unix socket, PostgreSQL may admit only the workers' user. */
	if (!works && act_as_workers(next))
		works = takes_test_key(&uri, why);
	if (!works)
		found_problem(findings, NULL, "store: %s", why);
	idem_uri_free(&uri);
	return works;
}

static CURLcode
connect_to(const char *upstream)
{
	struct serve_server server = serve_server_of(upstream);
	bool is_socket = server.port[0] == '\0';
	const char *url = is_socket ? "http://localhost" : pool_printf("http://%s", server.text);
	const char *path = is_socket ? server.host + strlen("unix:") : NULL;
	CURL *curl = libcurl_open(NULL);
	CURLcode code = CURLE_FAILED_INIT;

	if (curl != NULL && curl_easy_setopt(curl, CURLOPT_URL, url) == CURLE_OK &&
	    curl_easy_setopt(curl, CURLOPT_UNIX_SOCKET_PATH, path) == CURLE_OK &&
	    curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK &&
	    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L) == CURLE_OK &&
	    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)TIMEOUT_MS) == CURLE_OK)
		code = curl_easy_perform(curl);
	curl_easy_cleanup(curl);
	return code;
}

/* One upstream is enough, because nginx passes over those that are down. */
static bool
try_connections(struct findings *findings, const struct serve *running, const struct serve *next)
{
	(void)running;
	for (size_t i = 0; i < next->upstreams.count; i++) {
		CURLcode code = connect_to(next->upstreams.all[i]);

		if (code == CURLE_OK)
			return true;
		found_problem(findings, NULL, "no connection to the API at %s: %s", next->upstreams.all[i],
		              curl_easy_strerror(code));
	}
	return false;
}

static bool
does_any_upstream_answer(struct findings *findings, const struct serve *serve)
{
	struct serve single = *serve;
	bool answers = false;

	for (size_t i = 0; i < serve->upstreams.count; i++) {
		single.upstreams = (struct words){.all = &serve->upstreams.all[i], .count = 1};
		if (probe_api_as(findings, &single, NULL, TIMEOUT_MS))
			answers = true;
	}
	return answers;
}

/*
 * Tells whether the doctor can send requests as the gateway would.  The doctor cannot apply raw nginx
 * directives, such as one that sets a client certificate.
 */
static bool
can_imitate_gateway(const struct serve *serve)
{
	for (size_t i = 0; i < serve->sets.count; i++)
		if (strstr(serve->sets.all[i], "_ssl_") != NULL ||
		    strcasestr(serve->sets.all[i], "X-Forwarded-Proto") != NULL)
			return false;
	return true;
}

/*
 * Even a working API may close the connection on the doctor's request.  So a failure counts only if the same
 * request succeeds with the running settings.
 */
static bool
try_api(struct findings *findings, const struct serve *running, const struct serve *next)
{
	if (!can_imitate_gateway(next) || does_any_upstream_answer(findings, next))
		return true;
	findings->name = "before the change";
	return !does_any_upstream_answer(findings, running);
}

/* A failure is only a warning, because an API may hide its whoami route from requests without a login. */
static bool
try_whoami(struct findings *findings, const struct serve *running, const struct serve *next)
{
	(void)running;
	if (can_imitate_gateway(next))
		doctor_callers(findings, next, TIMEOUT_MS);
	return true;
}

/*
 * A failed health probe is only a warning, because a wrong probe makes the gateway hold requests only once.
 * After a held request has been sent as a trial and has succeeded, the gateway ignores the probe until it
 * passes again.
 */
static bool
try_probes(struct findings *findings, const struct serve *running, const struct serve *next)
{
	(void)running;
	if (can_imitate_gateway(next))
		doctor_probes(findings, next);
	return true;
}

/*
 * Checks with the configured probes that the upstream is still the same API.  A request for "/" cannot show
 * that, because any server answers it somehow.
 */
static bool
try_same_api(struct findings *findings, const struct serve *running, const struct serve *next)
{
	return !can_imitate_gateway(next) || doctor_keeps_probes(findings, running, next);
}

/*
 * Tests whether connections to the API can be reused.  A failure is only a warning, because most requests
 * succeed anyway.
 */
static bool
try_reuse(struct findings *findings, const struct serve *running, const struct serve *next)
{
	(void)running;
	if (can_imitate_gateway(next))
		doctor_connections(findings, next, TIMEOUT_MS);
	return true;
}

enum server { STORE, API, SERVERS };

static const struct check {
	enum server server; /* after one check has failed, the others of its server are left out */
	bool (*has_changed)(const struct serve *running, const struct serve *next);
	bool (*passes)(struct findings *findings, const struct serve *running, const struct serve *next);
	const char *risk, *cure; /* NULL if a failure is only a warning */
} checks[] = {
	{STORE, has_store_changed, try_store, "the store cannot be used, so no request can be guarded",
         "correct the line \"store\", or make that store ready first"},
	{API, have_upstreams_changed, try_connections, "the API cannot be reached, so all requests fail",
         "correct the line \"upstream\", or start the API there first"},
	{API, has_api_changed, try_api, "the API no longer answers as it should, so requests fail",
         "correct the problem above"},
	{API, has_api_changed, try_same_api,
         "requests may reach the wrong API, whose answers are recorded and replayed",
         "correct the line \"upstream\", \"upstream-host\" or \"probe\""},
	{API, has_reuse_changed, try_reuse, NULL, NULL},
	{API, has_whoami_changed, try_whoami, NULL, NULL},
	{API, doctor_has_new_probe, try_probes, NULL, NULL},
};

/* ---- running them ---- */

static _Noreturn void
run_in_child(const struct check *check, const struct serve *running, const struct serve *next)
{
	struct findings findings = {.is_of_gateway = true};

	stdout = stderr; /* stderr masks secrets, and is forwarded to "idem reload" */
	(void)signal(SIGALRM, SIG_DFL);
	(void)alarm(LIMIT_S);
	_exit(check->passes(&findings, running, next) ? EXIT_DONE : EXIT_NO);
}

/*
 * Runs a check in a child process, because the doctor's code never frees its memory, and may change the
 * process's user.  A check that cannot finish counts as failed, so that the operator decides whether to
 * reload.
 */
static bool
fails(const struct check *check, const struct serve *running, const struct serve *next)
{
	pid_t child;
	int status;

	(void)fflush(NULL);
	child = fork();
	if (child == 0)
		run_in_child(check, running, next);
	if (child == -1 || TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) == -1) {
		say("cannot try the changed lines: %s; run \"idem doctor\"", strerror(errno));
		return true;
	}
	if (!WIFEXITED(status))
		say("the check of the changed lines ended before it had finished; run \"idem doctor\"");
	return status != 0;
}

bool
doctor_try_changes(const struct serve *running, const struct serve *next, struct comparison *comparison)
{
	bool has_failed[SERVERS] = {false};

	for (const struct check *check = checks; check < checks + sizeof checks / sizeof *checks; check++) {
		if (has_failed[check->server] || !check->has_changed(running, next))
			continue;
		has_failed[check->server] = fails(check, running, next);
		if (!has_failed[check->server] || check->risk == NULL)
			continue;
		if (!words_add(&comparison->risks, "%s", check->risk) ||
		    !words_add(&comparison->cures, "%s", check->cure))
			return false;
	}
	return true;
}
