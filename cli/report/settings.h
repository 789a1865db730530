/* The settings and the stores under which the lines were written.  A log can have several of each. */
#ifndef IDEM_CLI_REPORT_SETTINGS_H
#define IDEM_CLI_REPORT_SETTINGS_H

#include "http/defaults.h"
#include "report/entry.h"
#include "report/options.h"
#include "report/table.h"

/* When something was in use. */
struct span {
	uint32_t first, last;
	uint64_t lines;
};

/* One value of the member "settings".  All lines that lack it share one. */
struct settings {
	const char *id;
	struct span span;
	enum idem_level level;
	bool lacks_level;            /* a request was served without one */
	bool guards;                 /* it has guarded a request */
	uint64_t watched, succeeded; /* of the requests that it has observed or guarded */
	struct options options;      /* empty while they are unknown */
	const char **pieces;         /* of the member "options" */
	size_t piece_count, pieces_seen;

	/* Its options that the newest settings lack, and the reverse.  Empty if either are unknown. */
	struct options removed, added;
	const struct assignment *lost, *gained; /* the same, for what those options set */
	const struct options *newest_options;
};

struct history {
	struct table settings; /* of struct settings, by id */
	struct table stores;   /* of struct span, by address, owner and route */
	const struct settings *newest;
	bool has_server; /* one of the stores is on a server, so there may be replicas */
};

/* Notes a line, and returns its settings. */
const struct settings *history_note(struct history *history, const struct entry *entry);
/* Compares all settings with the newest ones.  Call it after the last line. */
void history_compare(struct history *history);

/*
 * Tells whether a later change may have cured what was found on this path under these settings, which may be
 * NULL.  cures has the names of the assignments that could, with spaces between them.
 */
bool settings_changed(const struct settings *settings, const char *path, const char *cures);

/* The same, but only a new value counts that has this text, or a variable that the user may have made of it.
 */
bool settings_added(const struct settings *settings, const char *path, const char *cures, const char *text);

/* Tells whether both were in use at once, for longer than one takes to replace the other. */
bool spans_overlap(const struct span *one, const struct span *other);

#endif
