/* idem doctor: runs "nginx -T" on a configuration, and passes on its messages and the module's report. */
#define _GNU_SOURCE /* memfd_create() */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "doctor/doctor.h"
#include "io/secrets.h"
#include "io/text.h"
#include "stores/address.h"

/* ---- nginx -T ---- */

/* What nginx writes to.  These files are in memory, because they get passwords. */
struct outputs {
	FILE *report, *dump, *errors;
};

static void
become_nginx(const char *nginx, const char *path, const struct outputs *outputs)
{
	/* A file has a standard descriptor's number if that was closed. */
	int report = fcntl(fileno(outputs->report), F_DUPFD, STDERR_FILENO + 1);
	int dump = fcntl(fileno(outputs->dump), F_DUPFD, STDERR_FILENO + 1);
	int errors = fcntl(fileno(outputs->errors), F_DUPFD, STDERR_FILENO + 1);
	char number[16];

	(void)snprintf(number, sizeof number, "%d", report);
	if (dup2(dump, STDOUT_FILENO) != -1 && dup2(errors, STDERR_FILENO) != -1 &&
	    setenv(DOCTOR_FD_VARIABLE, number, 1) == 0)
		(void)execlp(nginx, nginx, "-T", "-c", path, (char *)NULL);
	(void)dprintf(STDERR_FILENO, "nginx: [emerg] %s: %s\n", nginx, strerror(errno));
	_exit(127);
}

/* Returns nginx's exit code, or -1.  It writes to files, so nothing has to be read while it runs. */
static int
run_nginx(const char *nginx, const char *path, const struct outputs *outputs)
{
	int status;
	pid_t child = fork();

	if (child == 0)
		become_nginx(nginx, path, outputs);
	if (child == -1 || waitpid(child, &status, 0) == -1)
		return -1;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* ---- what it says ---- */

/* Who is not root may be refused what nginx is not: its pid file, its logs, its keys for TLS. */
static const char *
cure_of(const char *error)
{
	if (geteuid() != 0 && strstr(error, "Permission denied") != NULL)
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
	for (ssize_t len; good && (len = read_line_piece(&line, &cap, file)) != -1;)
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
		else if (doctor_is_start_warning(line))
			doctor_start_warning(findings, line);
	}
	findings->has_start_warnings = true;
}

/* ---- all ---- */

/* Returns all of the file and a null byte, for forget_text(); or NULL, and errno says why. */
static char *
read_text_of(FILE *file, size_t *ret_len)
{
	struct stat info;
	char *text = fstat(fileno(file), &info) == 0 ? malloc((size_t)info.st_size + 1) : NULL;
	ssize_t len = text != NULL ? pread(fileno(file), text, (size_t)info.st_size, 0) : -1;

	if (len == -1) {
		free(text);
		return NULL;
	}
	text[len] = '\0';
	*ret_len = (size_t)len;
	return text;
}

static void
forget_text(char *text, size_t len)
{
	if (text != NULL)
		explicit_bzero(text, len);
	free(text);
}

static void
take_report(struct findings *findings, const struct outputs *outputs, uint64_t timeout_ms)
{
	size_t len = 0, dump_len = 0;
	char *report = read_text_of(outputs->report, &len), *dump = NULL;

	if (report != NULL && len == 0) {
		free(report);
		dump = read_text_of(outputs->dump, &dump_len);
		report = dump != NULL && doctor_convert_dump(dump, outputs->report)
		                 ? read_text_of(outputs->report, &len)
		                 : NULL;
	}
	if (report == NULL)
		found_problem(findings, NULL, "cannot read the list of stores: %s", strerror(errno));
	else
		doctor_report(findings, report, len, timeout_ms);
	forget_text(dump, dump_len);
	forget_text(report, len);
}

static void
look(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms,
     const struct outputs *outputs)
{
	int code = run_nginx(nginx, path, outputs);

	take_errors(findings, outputs->errors);
	if (code == 0) {
		found_ok(findings, "nginx takes %s without errors", path);
		take_report(findings, outputs, timeout_ms);
	} else {
		findings->unusable++;
		found_problem(findings, "run nginx -t for details, or select another binary with --nginx",
		              "%s -T -c %s failed", nginx, path);
	}
}

/*
 * nginx would look for a relative path below its own prefix.  Links are not resolved, because includes start
 * at the directory that the path names.
 */
static void
look_at_path(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms,
             const struct outputs *outputs)
{
	char here[PATH_MAX] = "", whole[2 * PATH_MAX];

	if (access(path, F_OK) == -1 || (path[0] != '/' && getcwd(here, sizeof here) == NULL)) {
		findings->unusable++;
		found_problem(findings, "pass a store's URI, or the path of an idem.conf or an nginx.conf",
		              "%s: %s", PUBLIC_ADDRESS(path), strerror(errno));
		return;
	}
	(void)snprintf(whole, sizeof whole, "%s%s%s", here, path[0] != '/' ? "/" : "", path);
	look(findings, nginx, whole, timeout_ms, outputs);
}

FILE *
doctor_open_scratch(void)
{
	int fd = memfd_create("idem-doctor", MFD_CLOEXEC);
	FILE *file = fd != -1 ? fdopen(fd, "w+") : NULL;

	if (fd != -1 && file == NULL)
		(void)close(fd);
	return file;
}

static void
close_output(FILE *file)
{
	if (file != NULL)
		(void)fclose(file);
}

void
doctor_nginx(struct findings *findings, const char *nginx, const char *path, uint64_t timeout_ms)
{
	struct outputs outputs = {doctor_open_scratch(), doctor_open_scratch(), doctor_open_scratch()};

	if (outputs.report == NULL || outputs.dump == NULL || outputs.errors == NULL)
		found_problem(findings, NULL, "cannot create a temporary file: %s", strerror(errno));
	else
		look_at_path(findings, nginx, path, timeout_ms, &outputs);
	close_output(outputs.report);
	close_output(outputs.dump);
	close_output(outputs.errors);
}
