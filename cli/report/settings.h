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

/* A time during which one gateway kept the same settings. */
struct run {
	struct run *next; /* an earlier one with these settings */
	const struct settings *settings;
	struct span span;
};

/* One value of the member "settings".  All lines that lack it share one. */
struct settings {
	const char *id;
	struct span span;
	struct run *runs;
	size_t run_count;
	size_t returns; /* the seconds in which a gateway changed to these settings after they had been in use
	                 */
	uint32_t last_return; /* the last of those */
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

/* The settings under which a store has served a route. */
struct store_use {
	struct store_use *next;
	const struct settings *settings;
};

struct store_log {
	struct span span;
	struct store_use *uses;
};

struct history {
	struct table settings; /* of struct settings, by id */
	struct table stores;   /* of struct store_log, by address, owner and route */
	struct table gateways; /* of the newest struct run, by machine and file */
	const struct settings *newest;
	bool has_server; /* one of the stores is on a server, so there may be replicas */
};

/* Notes a line, and returns its settings. */
const struct settings *history_note(struct history *history, const struct entry *entry, uint32_t file);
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

/* These tell whether both were in use at once, for longer than one takes to replace the other. */
bool settings_overlap(const struct settings *one, const struct settings *other);
bool stores_overlap(const struct store_log *one, const struct store_log *other);

#endif
