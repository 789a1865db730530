/* idem doctor: the keys in doubt, by cause.  They are warnings, because they are no fault of the store. */
#include <stdlib.h>
#include <string.h>

#include "admin/causes.h"
#include "client/selection.h"
#include "doctor/doctor.h"
#include "engine/guard_submit.h"
#include "stores/doubts.h"

#define SEARCH_MS 3000
#define LIST_THEM "\"idem list --state in_doubt --wide\" reads all keys"

static void
found_doubts(struct findings *findings, const char *cause, const struct idem_cause_advice *advice,
             size_t count, bool complete)
{
	found_warning(findings, advice->cure, "%s%zu %s in doubt with cause %s: %s",
	              complete ? "" : "at least ", count, count == 1 ? "key is" : "keys are", cause,
	              advice->meaning);
}

static bool
collect(void *keys, const struct idem_id *id, const struct idem_cell *cell)
{
	return !idem_cell_is_in_doubt(cell) || idem_cell_is_fleeting(cell) || selection_add(keys, id, cell);
}

static int
search(struct client *client, struct client_walk *walk, uint64_t start_ms)
{
	int rc;

	do
		rc = client_walk_on(client, walk);
	while (rc == IDEM_OK && !client_walk_is_over(walk) && idem_unix_ms() - start_ms < SEARCH_MS);
	return rc;
}

void
doctor_doubts(struct findings *findings, struct client *client)
{
	struct batch_list keys = {0};
	struct client_walk walk = {.found = collect, .data = &keys};
	struct idem_scan *scan = &walk.listing.scan;
	const struct selected *all;
	uint64_t start_ms = idem_unix_ms();
	const char *advice;
	bool indexed;
	int rc;

	idem_scan_select_doubts(client->store, scan);
	rc = search(client, &walk, start_ms);
	indexed = rc == IDEM_OK && scan->end;
	/*
	 * Scan all keys if the index of doubts cannot be used.  For a store on a server, do so even if it
	 * can: the index lacks a crashed gateway's keys until another gateway has searched for them.
	 */
	if (rc == IDEM_E_INVALID || (indexed && client->uri->kind->on_server)) {
		scan->end = false;
		memset(scan->cursor, 0, sizeof scan->cursor);
		rc = search(client, &walk, start_ms);
	}
	if (keys.failed)
		rc = IDEM_E_NOMEM;
	selection_sort(&keys);
	all = keys.items;
	for (size_t i = 0, count; i < keys.count; i += count) {
		struct idem_cause_advice words = idem_cause_explain_for(findings->host, all[i].cause);

		count = selection_count_cause(&keys, i);
		found_doubts(findings, all[i].cause, &words, count, rc == IDEM_OK && scan->end);
	}
	advice = idem_doubt_index_advice(client->store);
	if (rc != IDEM_OK || (!scan->end && (!indexed || advice != NULL)))
		found_warning(findings, LIST_THEM, "the search for keys in doubt is incomplete: %s%s%s",
		              rc == IDEM_OK ? "it takes too long" : idem_strerror(rc),
		              advice != NULL ? ", and " : "", advice != NULL ? advice : "");
	free(keys.items);
}

/* Skips a store whose status has no JSON members about doubts. */
void
doctor_doubts_of_status(struct findings *findings, const json_t *status)
{
	const json_t *stores = json_object_get(status, "stores");

	for (size_t i = 0; i < json_array_size(stores); i++) {
		struct idem_cause_advice words;
		json_t *causes, *advice;
		const char *cause;
		json_int_t count;
		int exact;

		if (json_unpack(json_array_get(stores, i), "{s:s, s:{s:b, s:o, s:o}}", "store",
		                &findings->name, "doubts", "exact", &exact, "advice", &advice, "causes",
		                &causes) != 0)
			continue;
		for (size_t j = 0; j < json_array_size(causes); j++)
			if (json_unpack(json_array_get(causes, j), "{s:s, s:I, s:s, s:s}", "cause", &cause,
			                "count", &count, "meaning", &words.meaning, "cure", &words.cure) == 0)
				found_doubts(findings, cause, &words, (size_t)count, exact);
		if (!exact)
			found_warning(findings, json_string_value(advice),
			              "the count of keys in doubt may be incomplete");
	}
	findings->name = NULL;
}
