/* idem doctor: checks what the module reports under "nginx -t".  nginx/stores/doctor.c defines the format. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "doctor/doctor.h"

struct reader {
	const char *at, *end;
	bool failed; /* a field was missing or malformed */
};

/* Returns the next field, or "" after a failure. */
static const char *
read_text(struct reader *reader)
{
	const char *text = reader->at, *nul = memchr(text, '\0', (size_t)(reader->end - text));

	if (nul == NULL)
		reader->failed = true;
	if (reader->failed)
		return "";
	reader->at = nul + 1;
	return text;
}

static unsigned
read_number(struct reader *reader)
{
	const char *text = read_text(reader);
	char *end;
	unsigned long number = strtoul(text, &end, 10);

	if (end == text || *end != '\0' || number > INT_MAX)
		reader->failed = true;
	return reader->failed ? 0 : (unsigned)number;
}

static bool
has_relative_path(const struct store_uri *uri)
{
	return (uri->kind->in_directory && uri->address[0] != '/') ||
	       (uri->key_file != NULL && uri->key_file[0] != '/');
}

/* Parses a store's URI and the arguments after it as the module did, and checks that store. */
static void
check_store(struct findings *findings, struct reader *reader, const char *prefix, uint64_t timeout_ms)
{
	const char *name = read_text(reader);
	unsigned words = read_number(reader);
	struct store_uri uri = {0};
	struct uri_fault fault = {.type = URI_FAULT_NO_MEMORY};
	int rc = idem_uri_parse(read_text(reader), &uri, &fault);

	for (unsigned i = 1; i < words && !reader->failed; i++) {
		const char *word = read_text(reader);

		if (rc == IDEM_OK)
			rc = idem_uri_add_word(&uri, word, &fault);
	}
	if (rc == IDEM_OK && prefix[0] != '\0')
		rc = idem_uri_resolve(&uri, (struct idem_bytes){prefix, strlen(prefix)});
	if (!reader->failed) {
		findings->name = name;
		if (rc == IDEM_OK && prefix[0] == '\0' && has_relative_path(&uri))
			found_warning(findings,
			              "run this command in nginx's prefix directory, or write absolute paths",
			              "nginx's prefix is not known, so the store's relative path is resolved "
			              "from the current directory");
		if (rc == IDEM_OK)
			doctor_store(findings, &uri, timeout_ms);
		else
			doctor_refused_uri(findings, &fault);
		findings->name = NULL;
	}
	idem_uri_free(&uri);
}

static void
check_all(struct findings *findings, struct reader *reader, uint64_t timeout_ms)
{
	const char *pid_file = read_text(reader);
	unsigned workers = read_number(reader);
	const char *prefix = read_text(reader);
	unsigned stores = read_number(reader);

	if (reader->failed)
		return;
	findings->workers = workers;
	if (prefix[0] != '\0' || pid_file[0] == '/')
		doctor_warnings_of_master(findings, pid_file);
	else
		found_warning(
			findings, "pass the URL of the status page",
			"cannot read the running nginx's warnings: the configuration has no \"pid /PATH;\"");
	if (stores == 0)
		found_problem(findings, "declare one: idempotency_store NAME URI;", "no store is declared");
	for (unsigned i = 0; i < stores && !reader->failed; i++)
		check_store(findings, reader, prefix, timeout_ms);
}

void
doctor_report(struct findings *findings, const char *report, size_t len, uint64_t timeout_ms)
{
	struct reader reader = {.at = report, .end = report + len};

	check_all(findings, &reader, timeout_ms);
	if (reader.failed || reader.at != reader.end)
		found_problem(findings, "use a module and a command of one version, or pass the store's URI",
		              "the module's list of stores cannot be read");
}
