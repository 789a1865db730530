/* idem doctor: the scopes that a running nginx has warned of. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>
#include <openssl/err.h>
#include <openssl/http.h>

#include "doctor/master.h"
#include "doctor/tokens.h"

#define ALL_WELL "the running nginx has no warnings about scopes"
#define STATUS_MAX_BYTES ((size_t)16 << 20)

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
doctor_scopes_of_master(struct findings *findings, const char *pid_file)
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

struct download {
	BIO *body;
	time_t deadline;
};

static size_t
read_body(void *buffer, size_t cap, void *data)
{
	const struct download *download = data;
	size_t len;

	while (!BIO_read_ex(download->body, buffer, cap, &len))
		if (!BIO_should_retry(download->body) ||
		    BIO_wait(download->body, download->deadline, 10) != 1)
			return 0;
	return len;
}

/* NULL: OpenSSL's error queue may say why. */
static json_t *
get_status(const char *url, uint64_t timeout_ms)
{
	int seconds = timeout_ms < 3600000 ? (int)(timeout_ms / 1000) + 1 : 3600;
	struct download download = {.deadline = time(NULL) + seconds};
	CONF_VALUE accept = {.name = "Accept", .value = "application/json"};
	STACK_OF(CONF_VALUE) *fields = sk_CONF_VALUE_new_null();
	json_t *status = NULL;

	/* The empty proxy overrides http_proxy of the environment. */
	if (fields != NULL && sk_CONF_VALUE_push(fields, &accept) > 0)
		download.body = OSSL_HTTP_get(url, "", NULL, NULL, NULL, NULL, NULL, 0, fields, NULL, 0,
		                              STATUS_MAX_BYTES, seconds);
	if (download.body != NULL)
		status = json_load_callback(read_body, &download, JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL,
		                            NULL);
	BIO_free_all(download.body);
	sk_CONF_VALUE_free(fields);
	return status;
}

static const char *
why_no_status(const json_t *body)
{
	const char *detail = "";
	unsigned long error = ERR_peek_error_data(&detail, NULL);
	const char *reason =
		ERR_SYSTEM_ERROR(error) ? strerror(ERR_GET_REASON(error)) : ERR_reason_error_string(error);

	/* OpenSSL repeats a refused connection until the deadline, and then reports only a timeout. */
	if (ERR_GET_LIB(error) == ERR_LIB_BIO && ERR_GET_REASON(error) == BIO_R_CONNECT_TIMEOUT)
		return "the connection was refused or timed out";
	/* OpenSSL 3.0 fails at a 401, whereas 3.5 returns its body. */
	if (strncmp(detail, "code=401", 8) == 0 || json_integer_value(json_object_get(body, "status")) == 401)
		return "it asks for a credential, as the admin API does, and the doctor sends none";
	return error != 0 && reason != NULL ? reason : "the response is not Idem's status in JSON";
}

void
doctor_scopes_of_page(struct findings *findings, const char *url, uint64_t timeout_ms)
{
	json_t *status = get_status(url, timeout_ms);
	json_t *warnings = json_object_get(status, "scope_warnings");

	if (!json_is_array(warnings)) {
		findings->unusable++;
		found_problem(findings,
		              "pass the http:// address of idempotency_status, or of idem serve --status",
		              "the status page cannot be read: %s", why_no_status(status));
	} else if (json_array_size(warnings) == 0) {
		found_ok(findings, ALL_WELL);
	}
	for (size_t i = 0; i < json_array_size(warnings); i++)
		take_warning(findings, json_array_get(warnings, i));
	doctor_doubts_of_status(findings, status);
	doctor_tokens_of_status(findings, status);
	json_decref(status);
}
