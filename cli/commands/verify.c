/* idem verify: is each record whole? */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <idem/lmdb.h>

#include "client/batch.h"
#include "client/key_census.h"
#include "engine/record.h"
#include "io/progress.h"
#include "runner/command.h"

struct found {
	struct idem_id id;
	struct idem_fingerprint fingerprint; /* a record is shown only to who brings it */
	size_t len;                          /* the record's estimated length */
};

struct check {
	struct client *client;
	struct key_census census;
	struct batch_list found;  /* of struct found */
	const struct found *part; /* the first of those that batch_run() is reading */
	uint64_t keys, responses, faults;
	int status;
	struct progress progress;
};

static bool
collect(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct check *check = data;
	const struct found found = {*id, cell->fingerprint, idem_record_estimate_len(cell->payload)};

	check->keys++;
	return cell->state != IDEM_STORED || batch_add(&check->found, &found, sizeof found);
}

static void
complain(struct check *check, const struct idem_id *id, int status)
{
	char text[IDEM_ID_TEXT_LEN];

	idem_id_text(id, text);
	(void)printf("%s  %s\n", text, idem_strerror(status));
	check->faults++;
}

static void
prepare(void *data, size_t number, struct idem_io *io)
{
	const struct check *check = data;
	const struct found *found = check->part + number;

	idem_prepare_read(&found->id, &found->fingerprint, io);
}

/* One that has gone meanwhile, or is another one by now, is whole: it was written since. */
static bool
is_as_found(const struct found *found, const struct idem_cell *seen)
{
	return seen->state == IDEM_STORED &&
	       memcmp(&found->fingerprint, &seen->fingerprint, sizeof found->fingerprint) == 0;
}

static bool
ended(void *data, size_t number, const struct idem_io *io)
{
	struct check *check = data;
	const struct found *found = check->part + number;
	int rc = io->status;

	if (rc == IDEM_OK && is_as_found(found, &io->seen)) {
		check->responses++;
		rc = key_census_add(&check->census, &found->id, &io->seen);
	}
	if (rc == IDEM_E_ENCRYPTED)
		check->faults++; /* told once for each encryption key */
	else if (rc == IDEM_E_CORRUPT || rc == IDEM_E_VERSION)
		complain(check, &found->id, rc);
	else if (rc != IDEM_OK && check->status == IDEM_OK)
		check->status = rc;
	return check->status == IDEM_OK;
}

/* Reads the collected records, in parts of about BATCH_BYTES_MAX. */
static void
read_found(struct check *check)
{
	const struct batch batch = {&check->census.raw, prepare, ended, check};
	const struct found *all = check->found.items;

	for (size_t first = 0, end = 0; first < check->found.count && check->status == IDEM_OK; first = end) {
		for (size_t bytes = 0; end < check->found.count && bytes < BATCH_BYTES_MAX; end++)
			bytes += all[end].len;
		check->part = all + first;
		batch_run(&batch, end - first);
	}
	check->found.count = 0;
}

/* Page by page: a store may have more keys than there is memory. */
static int
check_all(struct check *check)
{
	struct client_walk walk = {.found = collect, .data = check};

	while (check->status == IDEM_OK && !check->found.failed && !client_walk_is_over(&walk)) {
		check->status = client_walk_on(check->client, &walk);
		if (check->found.count < BATCH_MIN && check->status == IDEM_OK && !client_walk_is_over(&walk))
			continue;
		read_found(check);
		progress_show(&check->progress, check->keys);
	}
	if (check->status != IDEM_OK)
		client_complain(check->client, check->status);
	return check->status == IDEM_OK && !check->found.failed ? EXIT_DONE : EXIT_STORE;
}

static int
verify(struct check *check)
{
	static const struct idem_filter all;
	char why[REASON_MAX] = "";
	uint64_t total;
	int rc;

	if (store_is(check->client->uri, "lmdb")) {
		progress_begin(&check->progress, "checked", 0);
		rc = idem_lmdb_verify(check->census.raw.store, progress_told, &check->progress, why,
		                      sizeof why);
		progress_end(&check->progress);
		if (rc != IDEM_OK) {
			(void)printf("%s%s\n", why,
			             rc == IDEM_E_CORRUPT ? " — restore a backup, or start with an empty "
			                                    "directory"
			                                  : "");
			return rc == IDEM_E_CORRUPT ? EXIT_NO : EXIT_STORE;
		}
	}
	rc = filter_count(&all, check->client, &total);
	if (rc != IDEM_OK)
		return EXIT_STORE;
	progress_begin(&check->progress, "read", total);
	rc = check_all(check);
	progress_end(&check->progress);
	if (rc != EXIT_DONE)
		return rc;
	key_census_print(&check->census);
	check->faults += check->client->unreadable;
	(void)printf("%" PRIu64 " keys, %" PRIu64 " responses, %" PRIu64 " cannot be read\n", check->keys,
	             check->responses, check->faults);
	return check->faults == 0 ? EXIT_DONE : EXIT_NO;
}

static int
run(struct context *context)
{
	struct check check = {.client = &context->client};
	int code = key_census_begin(&check.census, check.client) ? verify(&check) : EXIT_STORE;

	key_census_end(&check.census);
	free(check.found.items);
	return code;
}

const struct command command_verify = {
	.name = "verify",
	.summary = "check that every record can be read",
	.usage = "[STORE]",
	.help = "Reads every entry of a store, and reports the unreadable ones. In an LMDB store, it also "
		"checks the file's structure. In an encrypted store, it counts how many entries use each "
		"encryption key.\v"
		"Exits with 1 if it finds damage, and 3 if the store cannot be used.\n\n"
		"Example:\n"
		"  idem verify lmdb:/var/lib/idem",
	.groups = {&store_place_argp},
	.opens_store = true,
	.run = run,
};
