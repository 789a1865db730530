/* idem doctor: all stores of a configuration, as nginx itself reads it. */
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "doctor/doctor.h"
#include "io/secrets.h"
#include "stores/address.h"

/* ---- nginx -T ---- */

static void
become_nginx(const char *nginx, const char *path, int out, int errors)
{
	if (dup2(out, STDOUT_FILENO) != -1 && dup2(errors, STDERR_FILENO) != -1)
		(void)execlp(nginx, nginx, "-T", "-q", "-c", path, (char *)NULL);
	(void)dprintf(STDERR_FILENO, "nginx: [emerg] %s: %s\n", nginx, strerror(errno));
	_exit(127);
}

/* Its dump and what it says go to files, of which none has to be read while it runs.  -1: it did not run. */
static int
run_nginx(const char *nginx, const char *path, FILE *out, FILE *errors)
{
	int status;
	pid_t child = fork();

	if (child == 0)
		become_nginx(nginx, path, fileno(out), fileno(errors));
	if (child == -1 || waitpid(child, &status, 0) == -1)
		return -1;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* ---- what it says ---- */

/* Who is not root may be refused what nginx is not: its pid file, its logs, its keys for TLS. */
static const char *
cure_of(const char *error)
{
	if (geteuid() != 0 && strstr(error, "(13: Permission denied)") != NULL)
		return "run this as root, or pass a store's URI";
	return "correct this, or nginx will not start";
}

/* The next word, without its quotes; NULL: there is none before the ";". */
static char *
next_word(char **at)
{
	char *from = *at + strspn(*at, " \t"), *to;
	char quote = *from == '"' || *from == '\'' ? *from++ : '\0';
	char *word = from;

	if (*from == '\0' || (*from == ';' && quote == '\0'))
		return NULL;
	for (to = from; *from != '\0'; from++) {
		if (quote != '\0' ? *from == quote : *from == ';' || isspace((unsigned char)*from))
			break;
		if (*from == '\\' && from[1] != '\0')
			from++;
		*to++ = *from;
	}
	*at = quote != '\0' && *from != '\0' ? from + 1 : from;
	if (quote == '\0' && *from != '\0' && *from != ';')
		*at = from + 1;
	*to = '\0';
	return word;
}

/* nginx quotes the argument that it refuses, and ends its message with " in FILE:LINE". */
static bool
remember_secrets_of_file(const char *message)
{
	char path[PATH_MAX] = "", *line = NULL;
	size_t cap = 0;
	bool good = true;
	FILE *file;

	for (const char *in = message; (in = strstr(in, " in /")) != NULL; in++)
		(void)snprintf(path, sizeof path, "%.*s", (int)strcspn(in + 4, ":"), in + 4);
	file = fopen(path, "r");
	if (file == NULL)
		return true; /* the message is not about a line of a file */
	for (ssize_t len; good && (len = getline(&line, &cap, file)) != -1;)
		for (char *rest = line; good && rest < line + len;) {
			const char *word = next_word(&rest);

			if (word != NULL)
				good = secrets_remember(word);
			else
				rest++; /* another directive may follow on this line */
		}
	free(line);
	(void)fclose(file);
	return good;
}

static void
take_errors(struct findings *findings, FILE *errors)
{
	char line[4096];

	rewind(errors);
	while (fgets(line, sizeof line, errors) != NULL && remember_secrets_of_file(line)) {
		line[strcspn(line, "\n")] = '\0';
		if (strstr(line, "[emerg]") != NULL)
			found_problem(findings, cure_of(line), "%s", line);
		else if (strstr(line, "[warn]") != NULL)
			found_warning(findings, NULL, "%s", line);
	}
}

/* rest: the words behind the URI. */
static void
take_store(struct findings *findings, const char *text, char *rest, uint64_t timeout_ms)
{
	struct store_uri uri = {0};
	struct uri_fault fault;
	int rc = idem_uri_parse(text, &uri, &fault);

	for (const char *word; rc == IDEM_OK && (word = next_word(&rest)) != NULL;)
		rc = idem_uri_add_word(&uri, word, &fault);
	if (rc == IDEM_OK)
		doctor_store(findings, &uri, timeout_ms);
	else
		doctor_refused_uri(findings, &fault);
	idem_uri_free(&uri);
}

/* "idempotency_store NAME URI ...;" */
static bool
take_line(struct findings *findings, char *line, uint64_t timeout_ms)
{
	static const char directive[] = "idempotency_store";
	char *at = line + strspn(line, " \t"), *name, *uri;

	if (strncmp(at, directive, strlen(directive)) != 0 || !isspace((unsigned char)at[strlen(directive)]))
		return false;
	at += strlen(directive);
	name = next_word(&at);
	uri = name != NULL ? next_word(&at) : NULL;
	if (uri == NULL)
		return false;
	findings->name = name;
	take_store(findings, uri, at, timeout_ms);
	findings->name = NULL;
	return true;
}

static void
take_dump(struct findings *findings, FILE *out, uint64_t timeout_ms)
{
	size_t cap = 0;
	char *line = NULL;
	unsigned stores = 0;

	rewind(out);
	while (getline(&line, &cap, out) != -1)
		stores += take_line(findings, line, timeout_ms);
	free(line);
	if (stores == 0)
		found_problem(findings, "declare one: idempotency_store NAME URI;", "no store is declared");
}

/* "pid FILE;" leads to the nginx that runs with this configuration. */
static void
take_scopes(struct findings *findings, FILE *out)
{
	size_t cap = 0;
	char *line = NULL;
	const char *pid_file = NULL;

	rewind(out);
	while (pid_file == NULL && getline(&line, &cap, out) != -1) {
		char *at = line;
		const char *name = next_word(&at);

		if (name != NULL && strcmp(name, "pid") == 0)
			pid_file = next_word(&at);
	}
	if (pid_file != NULL && pid_file[0] == '/')
		doctor_scopes_of_master(findings, pid_file);
	else
		found_warning(
			findings, "pass the URL of the status page",
			"cannot read the running nginx's warnings: the configuration has no \"pid /PATH;\"");
	free(line);
}

/* ---- all ---- */

static void
count_workers(struct findings *findings, FILE *out)
{
	size_t cap = 0;
	char *line = NULL;

	findings->workers = 1;
	rewind(out);
	while (getline(&line, &cap, out) != -1) {
		char *at = line;
		const char *name = next_word(&at), *value = name != NULL ? next_word(&at) : NULL;

		if (value != NULL && strcmp(name, "worker_processes") == 0)
			findings->workers =
				(unsigned)(strcmp(value, "auto") == 0 ? sysconf(_SC_NPROCESSORS_ONLN)
			                                              : strtol(value, NULL, 10));
	}
	free(line);
}

static void
look(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms, FILE *out,
     FILE *errors)
{
	int code = run_nginx(nginx, path, out, errors);

	take_errors(findings, errors);
	if (code == 0) {
		found_ok(findings, "nginx takes %s without errors", path);
		take_scopes(findings, out);
		count_workers(findings, out);
		take_dump(findings, out, timeout_ms);
	} else {
		findings->unusable++;
		found_problem(findings, "run nginx -t for details, or select another binary with --nginx",
		              "%s -T -c %s failed", nginx, path);
	}
}

/* nginx takes a relative path for one below its own prefix. */
static void
look_at_path(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms, FILE *out,
             FILE *errors)
{
	char *whole = realpath(path, NULL);

	if (whole != NULL) {
		look(findings, nginx, whole, timeout_ms, out, errors);
	} else {
		findings->unusable++;
		found_problem(findings, "pass a store's URI, or the path of an nginx.conf", "%s: %s",
		              PUBLIC_ADDRESS(path), strerror(errno));
	}
	free(whole);
}

void
doctor_nginx(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms)
{
	FILE *out = tmpfile(), *errors = tmpfile();

	if (out == NULL || errors == NULL)
		found_problem(findings, NULL, "cannot create a temporary file: %s", strerror(errno));
	else
		look_at_path(findings, nginx, path, timeout_ms, out, errors);
	if (out != NULL)
		(void)fclose(out);
	if (errors != NULL)
		(void)fclose(errors);
}
