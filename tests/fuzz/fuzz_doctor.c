/*
 * How idem doctor reads nginx's configuration.  Input: a line, and also the URI within one.  The doctor gets
 * the URI that nginx would get, and no store is opened.
 */
#include "doctor/nginx.c" /* NOLINT(bugprone-suspicious-include) */

#include "fuzz.h"
#include "serve/serve.h"

static char *examined;

void
doctor_store(struct findings *findings, const char *uri, uint64_t timeout_ms)
{
	(void)findings;
	(void)timeout_ms;
	free(examined);
	examined = string_copy(uri, strlen(uri));
}

static void
require_uri(char *line, const char *uri)
{
	struct findings findings = {0};

	require(take_line(&findings, line, 1) && strcmp(examined, uri) == 0);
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
	(void)take_line(&findings, text, 1);
	free(line);
	free(text);
	return 0;
}
