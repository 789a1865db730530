/*
 * How idem doctor reads the module's report, nginx's dump and its messages.  The input is each of them, and
 * also the URI in a sound report, which must get the parser's own verdict.  No store is opened, and every
 * file is the input.
 */
#define _GNU_SOURCE /* as nginx.c has it */
#include "fuzz.h"
#include "io/secrets.h"

static const char *input_path;

#define fopen(path, mode) ((void)(path), fopen(input_path, mode))
#define secrets_remember(word) (require_readable(word, strlen(word)), true)
#include "doctor/dump.c"   /* NOLINT(bugprone-suspicious-include) */
#include "doctor/nginx.c"  /* NOLINT(bugprone-suspicious-include) */
#include "doctor/report.c" /* NOLINT(bugprone-suspicious-include) */

static char *examined;
static unsigned refusals;

void
doctor_store(struct findings *findings, const struct store_uri *uri, uint64_t timeout_ms)
{
	(void)timeout_ms;
	require_readable(findings->name, strlen(findings->name));
	free(examined);
	examined = string_copy(uri->address, strlen(uri->address));
}

void
doctor_refused_uri(struct findings *findings, const struct uri_fault *fault)
{
	(void)findings;
	require(fault->type != URI_FAULT_NONE);
	refusals++;
}

void
doctor_warnings_of_master(struct findings *findings, const char *pid_file)
{
	(void)findings;
	require_readable(pid_file, strlen(pid_file));
}

bool
doctor_is_start_warning(const char *line)
{
	return strstr(line, "[warn]") != NULL;
}

void
doctor_start_warning(struct findings *findings, const char *line)
{
	found_warning(findings, NULL, "%s", line);
}

static void
read_report(struct findings *findings, const void *data, size_t size)
{
	char *report = exact_copy(data, size);

	free(examined);
	examined = NULL;
	refusals = 0;
	doctor_report(findings, report, size, 1);
	free(report);
}

static void
require_verdict_of_parser(const char *text)
{
	struct findings findings = {0};
	struct store_uri uri = {0};
	struct uri_fault fault;
	char *report;
	int len = asprintf(&report, "/pid%c2%c/prefix/%c1%ckeys%c1%c%s%c", 0, 0, 0, 0, 0, 0, text, 0);

	require(len > 0);
	read_report(&findings, report, (size_t)len);
	require(findings.problems == 0 && findings.workers == 2);
	if (idem_uri_parse(text, &uri, &fault) == IDEM_OK) {
		require(idem_uri_resolve(&uri, (struct idem_bytes){"/prefix/", 8}) == IDEM_OK);
		require(refusals == 0 && examined != NULL && strcmp(examined, uri.address) == 0);
	} else {
		require(refusals == 1 && examined == NULL);
	}
	/* A report that is cut short is a problem, and its last store is not opened. */
	read_report(&findings, report, (size_t)len - 1);
	require(findings.problems == 1 && refusals == 0 && examined == NULL);
	idem_uri_free(&uri);
	free(report);
}

static void
read_dump(const char *text)
{
	struct findings findings = {0};
	char *report;
	size_t len;
	FILE *file = open_memstream(&report, &len);

	require(file != NULL && doctor_convert_dump(text, file) && fclose(file) == 0);
	read_report(&findings, report, len);
	require(findings.problems > 0 || refusals > 0 || examined != NULL);
	free(report);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = string_copy(data, size);
	struct findings findings = {0};
	FILE *errors;

	require_verdict_of_parser(text);
	read_dump(text);
	read_report(&findings, data, size);
	require(findings.problems > 0 || refusals > 0 || examined != NULL);
	input_path = file_with(data, size);
	errors = fopen(input_path, "r");
	require(errors != NULL);
	take_errors(&findings, errors);
	require(fclose(errors) == 0);
	free(text);
	return 0;
}
