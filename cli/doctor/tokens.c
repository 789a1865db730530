/* idem doctor: what a running nginx reports about its files of token keys (nginx/token/report.c). */
#include "doctor/tokens.h"

#include "doctor/master.h"

static void
take_file(struct findings *findings, json_t *file)
{
	const char *path, *problem, *cure;
	json_t *troubles;

	if (json_unpack(file, "{s:s, s:o}", "file", &path, "troubles", &troubles) != 0) {
		found_warning(findings, "try again, or see its error log",
		              "cannot read nginx's report about its token keys");
		return;
	}
	if (json_array_size(troubles) == 0)
		found_ok(findings, "the running %s has no trouble with the token keys in %s",
		         doctor_name_program(findings), path);
	for (size_t i = 0; i < json_array_size(troubles); i++) {
		if (json_unpack(json_array_get(troubles, i), "{s:s, s:s}", "problem", &problem, "cure",
		                &cure) == 0)
			found_problem(findings, cure, "the token key file %s: %s", path, problem);
		else
			found_problem(findings, "see nginx's error log",
			              "nginx reports a problem with the token key file %s", path);
	}
}

static void
take_memfd(struct findings *findings, int fd)
{
	json_t *file = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL);

	take_file(findings, file);
	json_decref(file);
}

/* Finding no report is not an error: an nginx without idempotency_token has none. */
void
doctor_tokens_of_master(struct findings *findings, long pid)
{
	(void)doctor_read_memfds(findings, pid, "idempotency-token-keys", take_memfd);
}

void
doctor_tokens_of_status(struct findings *findings, const json_t *status)
{
	const json_t *files = json_object_get(status, "token_keys");

	for (size_t i = 0; i < json_array_size(files); i++)
		take_file(findings, json_array_get(files, i));
}
