/*
 * Makes or prints the schema of a PostgreSQL store, and collects the output and the error messages in one
 * string.
 */
#include "task.h"

#include "../stores/open.h"
#include "init.h"

#define TIMEOUT_MS 10000

static void
complain(const struct init_options *options, const char *sentence)
{
	(void)fprintf(options->out, "%s\n", sentence);
}

void
run_schema_task(struct schema_task *task)
{
	struct init_options options = {
		.print = task->print, .upgrade = task->upgrade, .single_statement = task->single_statement};
	struct store_uri uri;
	char why[1024];
	size_t output_len;

	options.out = open_memstream(&task->output, &output_len);
	if (options.out == NULL)
		return;
	if (idem_uri_read(task->uri, &uri, why, sizeof why) == IDEM_OK) {
		options.uri = &uri;
		options.timeout_ms = uri.timeout_ms > TIMEOUT_MS ? uri.timeout_ms : TIMEOUT_MS;
		options.role = options.service = task->role[0] != '\0' ? task->role : NULL;
		options.complain = complain;
		task->is_done = init_postgres(&options) == INIT_DONE && ferror(options.out) == 0;
		idem_uri_free(&uri);
	} else {
		complain(&options, why);
	}
	task->is_done &= fclose(options.out) == 0;
}
