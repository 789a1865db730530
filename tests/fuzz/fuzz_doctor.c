/*
 * How idem doctor reads nginx's configuration and messages.  Input: their text, and also the URI within a
 * line.  The doctor gets the URI that nginx would get.  No store is opened, and every file is the input.
 */
#define _GNU_SOURCE /* as nginx.c has it */
#include "fuzz.h"
#include "io/secrets.h"
#include "serve/serve.h"

static const char *input_path;

#define fopen(path, mode) ((void)(path), fopen(input_path, mode))
#define secrets_remember(word) (require_readable(word, strlen(word)), true)
#include "doctor/nginx.c" /* NOLINT(bugprone-suspicious-include) */

static char *examined;

void
doctor_store(struct findings *findings, const char *uri, uint64_t timeout_ms)
{
	(void)findings;
	(void)timeout_ms;
	free(examined);
	examined = string_copy(uri, strlen(uri));
}

void
doctor_scopes_of_master(struct findings *findings, const char *pid_file)
{
	(void)findings;
	require(pid_file[0] == '/');
}

static void
require_uri(char *line, const char *uri)
{
	struct findings findings = {0};

	free(examined);
	examined = NULL;
	require(take_line(&findings, line, 1) && examined != NULL && strcmp(examined, uri) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = string_copy(data, size), *line = NULL;
	struct findings findings = {0};
	size_t len;
	FILE *out = open_memstream(&line, &len);

	require(out != NULL && fputs("idempotency_store keys ", out) >= 0);
	put_quoted(out, text, strlen(text));
	require(fputs(" size=1g;\n", out) >= 0 && fclose(out) == 0);
	require_uri(line, text);
	input_path = file_with(data, size);
	out = fopen(input_path, "r");
	require(out != NULL);
	take_errors(&findings, out);
	count_workers(&findings, out);
	take_dump(&findings, out, 1);
	take_scopes(&findings, out);
	require(fclose(out) == 0);
	free(line);
	free(text);
	return 0;
}
