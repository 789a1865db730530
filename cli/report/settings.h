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

/*
 * One version of the gateway's settings, identified by the log's member "settings".  All lines without that
 * member share one struct.
 */
struct settings {
	const char *id;
	struct span span;
	struct run *runs;
	size_t run_count;
	size_t returns;       /* the number of seconds in which a gateway switched back to these settings */
	uint32_t last_return; /* the last of those */
	enum idem_level level;
	bool lacks_level;            /* a request was served without a level */
	bool guards;                 /* it has guarded a request */
	uint64_t watched, succeeded; /* of the requests that it has observed or guarded */
	struct options options;      /* empty while they are unknown */
	const char **pieces;         /* of the member "options" */
	size_t piece_count, pieces_seen;

	/*
	 * The member removed lists the options that the newest settings no longer have, and added lists those
	 * that only the newest have.  Both are empty if the options of either side are unknown.
	 */
	struct options removed, added;
	const struct assignment *lost, *gained; /* like removed and added, but for single assignments */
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
	struct table gateways; /* each row holds the newest struct run, by machine and file */
	const struct settings *newest;
	bool has_server; /* one of the stores is on a server, so there may be replicas */
};

/* Notes a line, and returns its settings. */
const struct settings *history_note(struct history *history, const struct entry *entry, uint32_t file);
/* Compares all settings with the newest ones.  Call it after the last line. */
void history_compare(struct history *history);

/*
 * Tells whether a later change may have cured a problem that was found on path under these settings.  The
 * list cures names the assignments that could cure it, separated by spaces.  Returns false if settings is
 * NULL.
 */
bool settings_changed(const struct settings *settings, const char *path, const char *cures);

/*
 * Like settings_changed(), but counts only a new value that contains text, or a variable that the user may
 * have derived from text.
 */
bool settings_added(const struct settings *settings, const char *path, const char *cures, const char *text);

/* These tell whether two settings, or two stores, were in use at once for longer than a changeover takes. */
bool settings_overlap(const struct settings *one, const struct settings *other);
bool stores_overlap(const struct store_log *one, const struct store_log *other);

#endif
