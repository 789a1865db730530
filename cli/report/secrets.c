/* Keeps the secrets in paths out of the report. */
#include "report/secrets.h"

#include <sys/stat.h>

#include "base/bytes.h"
#include "io/secrets.h"
#include "report/report.h"

static void
remember_options(const struct options *options)
{
	for (const struct serve_option *each = options->first; each != NULL; each = each->next)
		if (!serve_remember_paths(each->name, each->value))
			exit_without_memory();
}

void
report_hide_secrets(const struct report *report)
{
	const struct table *logged = &report->history.settings;

	remember_options(&report->options);
	/* An older log has the options with the secrets in their paths, and looks like any other. */
	for (size_t i = 0; i < logged->count; i++)
		remember_options(&((const struct settings *)logged->rows[i]->data)->options);
	for (size_t i = 0; i < report->places.count; i++)
		if (!secrets_remember_path(idem_bytes_of(path_of_place(report->places.rows[i]->names[0]))))
			exit_without_memory();
	if (!secrets_filter(&stdout))
		exit_without_memory();
	/* The file of --write-config has the paths in full. */
	if (secrets_are_in_paths())
		(void)umask(S_IRWXG | S_IRWXO);
}

const char *
without_secrets(const char *text)
{
	char *copy = pool_printf("%s", text);

	copy[secrets_mask_paths(copy, strlen(copy))] = '\0';
	return copy;
}

const char *
value_like(const char *logged, const char *value)
{
	return strstr(logged, WITHHELD) != NULL ? without_secrets(value) : value;
}
