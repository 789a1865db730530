/* The gateway's file as it is now, which may differ from what the gateway ran with. */
#ifndef IDEM_CLI_REPORT_FILE_H
#define IDEM_CLI_REPORT_FILE_H

#include "report/options.h"
#include "serve/compare.h"
#include "serve/plan.h"

struct file {
	const char *path;
	/* the file's options as a gateway would log them, including those from its flags and environment */
	struct options options;
	struct serve serve;
	struct plan plan;
};

/*
 * Tells whether the log marks which options came from the configuration file, by listing them after "config".
 */
bool file_is_marked_in(const struct options *logged);
/* Reads the file as the gateway that has logged these options would.  Returns NULL after printing why. */
const struct file *file_read(const char *path, const struct options *logged);
/*
 * Compares logged options with the file.  Returns false after printing the reason.  Call comparison_free()
 * even after a failure.
 */
bool file_compare(const struct file *file, const struct options *logged, struct comparison *ret_comparison);
/*
 * If the configuration file requires a key for this request, returns the matching route or path.  Otherwise
 * returns NULL.
 */
const char *file_find_key_demand(const struct file *file, const char *method, const char *path);

#endif
