/* What idem report has learnt from the logs.  Its memory is from check/pool.h. */
#ifndef IDEM_CLI_REPORT_H
#define IDEM_CLI_REPORT_H

#include <inttypes.h>

#include "check/pool.h"
#include "report/entry.h"
#include "report/table.h"
#include "serve/serve.h"

#define PERIODS 120
#define PATH_SIZE 200

struct report {
	uint32_t window_s;
	uint64_t lines, skipped, repeated, reads, old, rerouted, counts[FACTS];
	struct table routes, clients, callers, refusals, outside, doubts, secrets;
	struct table folders, places; /* of path.c and rules.c */
	bool forgot_keys, forgot_requests, folded_names;

	/* The counts of a second are at second / period_s % PERIODS. */
	uint32_t first, last, period_s;
	uint64_t periods[PERIODS][FACTS];

	/* The recommendation.  command is NULL if there is none. */
	struct words warnings, unguarded, sets, directives;
	uint64_t keys_guarded, preventable;
	uint64_t outages, changed_callers, held_back, turned_away; /* the refusals that remain */
	const char *command, *instruction;
};

struct path {
	char normal[PATH_SIZE];     /* as nginx matches it, but unusual bytes are percent-encoded */
	char folded[3 * PATH_SIZE]; /* with {id} */
	size_t prefix_len;          /* of normal: what a rule for this route can name */
	size_t location_len;        /* of normal: the location that served it */
};

/* Adds a line to one of the report's lists. */
#define ADD(words, ...) (words_add(words, __VA_ARGS__) ? (void)0 : exit_without_memory())

/* input.c: counts the requests of all files, in the order of time.  Returns false after printing why. */
bool report_read(struct report *report, const struct words *files);
/* tally.c */
void report_count(struct report *report, const struct entry *entry, uint32_t file);
/* duplicates.c: whether this line was read before, and the facts that earlier requests add to it. */
void report_prefetch(const struct report *report, const struct entry *entry);
bool report_has_line(struct report *report, const struct entry *entry, uint32_t file);
unsigned report_compare(struct report *report, const struct entry *entry, unsigned facts);
/* path.c */
void report_read_path(struct report *report, const struct entry *entry, struct path *path);
/* rules.c: notes what a request needs in order to pass, and in the end makes sets and directives of it. */
void report_note_need(struct report *report, const struct entry *entry, const struct path *path,
                      const struct row *client, unsigned facts);
void report_make_rules(struct report *report);
/* advice.c: observed is the user's command, and may be empty. */
void report_advise(struct report *report, const struct words *observed, bool for_nginx);
/* print.c, plot.c and json.c write to stdout. */
void report_print(const struct report *report, bool as_html, bool for_nginx);
void report_plot(const struct report *report);
bool report_print_json(const struct report *report);

#endif
