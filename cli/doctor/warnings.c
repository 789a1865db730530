/* idem doctor: the warnings of a running nginx. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "doctor/master.h"
#include "doctor/tokens.h"

#define ALL_WELL "the running nginx has no warnings about scopes"

static void
take_warning(struct findings *findings, json_t *warning)
{
	const char *code, *server, *location, *problem, *cure;

	if (json_unpack(warning, "{s:s, s:s, s:s, s:s, s:s}", "code", &code, "server", &server, "location",
	                &location, "problem", &problem, "cure", &cure) != 0)
		found_problem(findings, "see nginx's error log, and upgrade idem",
		              "nginx reports a warning in an unknown format");
	else if (strcmp(code, "no-record") == 0 || strcmp(code, "key-not-found") == 0 ||
	         strcmp(code, "body-varies") == 0)
		found_warning(findings, cure,
		              "location \"%s\" of server \"%s\" can execute a request twice: %s", location,
		              server, problem);
	else
		found_problem(findings, cure,
		              "the scope of location \"%s\" of server \"%s\" will not hold: %s", location,
		              server, problem);
}

/* ---- from the master process ---- */

/* 0: errno says why. */
static long
read_pid(const char *path)
{
	char line[32];
	FILE *file = fopen(path, "r");
	long pid;

	if (file == NULL)
		return 0;
	pid = fgets(line, sizeof line, file) != NULL ? strtol(line, NULL, 10) : 0;
	(void)fclose(file);
	errno = ENOENT; /* "nginx -t" leaves an empty file */
	return pid;
}

static void
remove_equal(json_t *array, const json_t *value)
{
	for (size_t i = 0; i < json_array_size(array); i++)
		if (json_equal(json_array_get(array, i), value)) {
			(void)json_array_remove(array, i);
			return;
		}
}

/* The memfd of nginx/counters/warnings.c. */
static void
take_warnings(struct findings *findings, int fd)
{
	json_t *warning, *current = json_array();

	while ((warning = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL)) != NULL) {
		if (json_object_del(warning, "withdrawn") == 0)
			remove_equal(current, warning);
		else if (json_array_append(current, warning) != 0)
			take_warning(findings, warning);
		json_decref(warning);
	}
	for (size_t i = 0; i < json_array_size(current); i++)
		take_warning(findings, json_array_get(current, i));
	json_decref(current);
}

void
doctor_warnings_of_master(struct findings *findings, const char *pid_file)
{
	long pid = read_pid(pid_file);
	unsigned before = findings->problems;

	if (pid <= 0 || !doctor_read_memfds(findings, pid, "idempotency-scopes", take_warnings)) {
		if (errno == ENOENT)
			found_ok(findings,
			         "%s names no running nginx with a guarded location, so scopes were not "
			         "checked",
			         pid_file);
		else
			found_warning(findings, "run this as root, or pass the URL of the status page",
			              "cannot read the running nginx's warnings: %s", strerror(errno));
		return;
	}
	if (findings->problems == before)
		found_ok(findings, ALL_WELL);
	doctor_tokens_of_master(findings, pid);
}

/* ---- from the status page ---- */

void
doctor_warnings_of_status(struct findings *findings, const json_t *status)
{
	const json_t *warnings = json_object_get(status, "scope_warnings");

	if (json_array_size(warnings) == 0)
		found_ok(findings, ALL_WELL);
	for (size_t i = 0; i < json_array_size(warnings); i++)
		take_warning(findings, json_array_get(warnings, i));
}
