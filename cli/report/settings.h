/*
 * The settings and stores that the gateways were using when they wrote each log line.  A log can have several
 * of each.
 */
#ifndef IDEM_CLI_REPORT_SETTINGS_H
#define IDEM_CLI_REPORT_SETTINGS_H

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
	/* how often a gateway switched back to these settings, counted at most once per second */
	size_t returns;
	uint32_t last_return; /* the Unix time of the last switch back to these settings */
	bool guards;          /* a request was guarded under these settings */
	/* the number of observed or guarded requests, and how many of them may have succeeded */
	uint64_t watched, succeeded;
	struct options options; /* empty until the log has shown all options */
	/* the parts of the log field "options", which may be split over several lines */
	const char **pieces;
	size_t piece_count, pieces_seen;

	/*
	 * "removed" lists the options that the newest settings no longer have, and "added" those that only
	 * the newest have.  Both lists are empty if the options of these or of the newest settings are
	 * unknown.
	 */
	struct options removed, added;
	/*
	 * the individual values that the newest settings have dropped (lost) or added (gained), compared with
	 * these settings
	 */
	const struct assignment *lost, *gained;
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
	bool has_server; /* one of the stores is on a server, which replicas of the gateway may share */
};

/* Adds a log line to the history, and returns the settings under which it was written. */
const struct settings *history_note(struct history *history, const struct entry *entry, uint32_t file);
/* Compares all settings with the newest ones.  Call it after the last line. */
void history_compare(struct history *history);

/*
 * Tells whether a later change of the settings may have fixed a problem that was found on this path.  "cures"
 * is a space-separated list of the settings that could fix it.  Returns false if "settings" is NULL.
 */
bool settings_changed(const struct settings *settings, const char *path, const char *cures);

/*
 * Tells whether a later change gave a setting in the list "cures" a new value for this path.  The new value
 * must contain the string "text", or a variable that the user may have derived from that string.
 */
bool settings_added(const struct settings *settings, const char *path, const char *cures, const char *text);

/* These tell whether two settings, or two stores, were in use at once for longer than a changeover takes. */
bool settings_overlap(const struct settings *one, const struct settings *other);
bool stores_overlap(const struct store_log *one, const struct store_log *other);

#endif
