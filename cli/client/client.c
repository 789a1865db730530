/* A store, opened for one command: each step is made, and its answer awaited. */
#include "client/client.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/pins.h"
#include "client/crash.h"
#include "io/home.h"
#include "io/message.h"
#include "io/progress.h"
#include "io/text.h"
#include "stores/encryption/keyring.h"

static void
hear(void *data, const char *sentence)
{
	struct client *client = data;

	(void)snprintf(client->reason, sizeof client->reason, "%s", sentence);
}

/* ---- LMDB ---- */

bool
client_restore_user(void)
{
	if (seteuid(getuid()) == 0 && setegid(getgid()) == 0)
		return true;
	say("cannot switch back to root: %s", strerror(errno));
	return false;
}

/* Root acts as the one whose files these are: what it makes must be theirs. */
static bool
become_owner(const char *path)
{
	struct stat st;

	/* Of two stores, the first may have made us somebody who may not see the second. */
	if (!client_restore_user())
		return false;
	if (stat(path, &st) == -1) {
		say("%s: %s: %s", path, strerror(errno),
		    errno == EACCES ? "run idem as the store's owner or as root"
		                    : "no LMDB store found; create one with \"idem init\"");
		return false;
	}
	if (geteuid() != 0 || st.st_uid == 0)
		return true;
	if (setegid(st.st_gid) == 0 && seteuid(st.st_uid) == 0)
		return true;
	say("%s: cannot switch to the store's owner: %s", path, strerror(errno));
	return false;
}

/* Opening would make one where there is none. */
static bool
lmdb_is_there(const char *path)
{
	char data[4200];

	(void)snprintf(data, sizeof data, "%s/data.mdb", path);
	if (!become_owner(data))
		return false;
	crash_blame(data);
	return true;
}

/* ---- any store ---- */

bool
client_read_uri(const char *text, struct store_uri *ret_uri)
{
	struct uri_fault fault;
	char *expanded = NULL;
	bool good = set_text(&expanded, "%s", text) && home_expand_store(&expanded);

	if (good && idem_uri_parse(expanded, ret_uri, &fault) != IDEM_OK) {
		client_explain(&fault);
		good = false;
	}
	free(expanded);
	return good;
}

void
client_explain(const struct uri_fault *fault)
{
	char why[REASON_MAX];

	idem_uri_explain(fault, why, sizeof why);
	say("%s", why);
}

bool
store_is(const struct store_uri *uri, const char *kind)
{
	return uri->kind != NULL && strcmp(uri->kind->name, kind) == 0;
}

/* False: it is said why not. */
static bool
can_be_looked_into(struct client *client, const struct store_host *host)
{
	const struct store_uri *uri = client->uri;
	int rc;

	if (uri->kind->in_region) {
		say("%s: a %s store exists only inside the nginx that uses it, so this command cannot open "
		    "it; use the status page to inspect it",
		    uri->kind->name, uri->kind->name);
		return false;
	}
	rc = idem_uri_check(uri, host, client->reason, sizeof client->reason);
	if (rc != IDEM_OK) {
		client_complain(client, rc);
		return false;
	}
	return !store_is(uri, "lmdb") || lmdb_is_there(uri->address);
}

/* With the rights of the user who ran the command, even if an earlier store made us its owner. */
bool
client_read_keyring(const struct store_uri *uri, struct idem_keyring **ret_keyring)
{
	char why[REASON_MAX];
	uid_t acting = geteuid();
	int rc;

	if (seteuid(getuid()) == -1) {
		say("cannot switch back to root: %s", strerror(errno));
		return false;
	}
	rc = idem_uri_read_keyring(uri, ret_keyring, why, sizeof why);
	if (rc != IDEM_OK)
		say("%s", why);
	if (seteuid(acting) == 0)
		return rc == IDEM_OK;
	say("cannot switch back to user %u: %s", (unsigned)acting, strerror(errno));
	return false;
}

static bool
open_store(struct client *client, uint64_t timeout_ms)
{
	const struct store_host host = {
		.loop = client->loop, .timeout_ms = timeout_ms, .report = hear, .report_data = client};
	const struct idem_encryption_options encryption = {.keyring = client->keyring, .loop = client->loop};
	int rc;

	if (!can_be_looked_into(client, &host))
		return false;
	rc = idem_uri_open(client->uri, &host, NULL, &client->store, client->reason, sizeof client->reason);
	if (rc == IDEM_OK && client->keyring != NULL)
		rc = idem_store_encrypt(&client->store, &encryption);
	if (rc != IDEM_OK)
		client_complain(client, rc);
	return rc == IDEM_OK;
}

/* The key file is read first: the owner of an LMDB store may have no right to read it. */
static bool
open_on_loop(struct client *client, uint64_t timeout_ms)
{
	bool opened = client_read_keyring(client->uri, &client->keyring) && open_store(client, timeout_ms);

	if (!opened)
		client_close(client);
	return opened;
}

bool
client_open(struct client *client, const struct store_uri *uri, uint64_t timeout_ms)
{
	*client = (struct client){.uri = uri};
	if (idem_poll_loop_new(&client->loop) != IDEM_OK)
		return out_of_memory();
	return open_on_loop(client, timeout_ms);
}

bool
client_open_beside(struct client *client, const struct client *host, const struct store_uri *uri,
                   uint64_t timeout_ms)
{
	*client = (struct client){.uri = uri, .loop = host->loop, .guest = true};
	return open_on_loop(client, timeout_ms);
}

void
client_close(struct client *client)
{
	idem_store_close(client->store);
	client->store = NULL;
	idem_keyring_free(client->keyring);
	client->keyring = NULL;
	crash_blame_nothing();
	if (!client->guest)
		idem_poll_loop_free(client->loop);
	client->loop = NULL;
}

int
client_complain(const struct client *client, int status)
{
	if (client->reason[0] != '\0')
		say("%s", client->reason);
	else
		say("%s%s: %s", client->uri->kind->on_server ? "" : client->uri->kind->schemes[0],
		    PUBLIC_ADDRESS(client->uri->address), idem_strerror(status));
	return EXIT_STORE;
}

bool
client_tell_encrypted(const struct client *client, const struct idem_cell *cell)
{
	const char *name = idem_payload_key_name(cell->payload);

	if (name == NULL)
		return false;
	if (client->keyring == NULL)
		say("the record is encrypted with key %.*s: add key_file=FILE to the store's URI",
		    IDEM_KEY_NAME_LEN, name);
	else if (idem_keyring_find(client->keyring, name) == NULL)
		say("the record is encrypted with key %.*s, which is not in key_file", IDEM_KEY_NAME_LEN,
		    name);
	else
		say("the record cannot be decrypted: it was changed or moved in the store");
	return true;
}

/* ---- one cell ---- */

static _Thread_local bool step_done;

static void
stepped(struct idem_io *io)
{
	(void)io;
	step_done = true;
}

int
client_run(struct client *client, struct idem_io *io)
{
	io->done = stepped;
	step_done = false;
	if (client->store->ops->cas(client->store, io) == IDEM_PENDING &&
	    idem_poll_loop_run(client->loop, &step_done, PATIENCE_MS) != IDEM_OK) {
		client->store->ops->cancel(client->store, io);
		io->status = IDEM_E_INDOUBT;
	}
	return io->status;
}

static int
look(struct client *client, const struct idem_id *id, const struct idem_fingerprint *fingerprint,
     struct idem_io *io)
{
	*io = (struct idem_io){0};
	idem_prepare_read(id, fingerprint, io);
	return client_run(client, io);
}

int
client_look(struct client *client, const struct idem_id *id, bool want_payload, struct idem_io *io)
{
	int rc = look(client, id, NULL, io);
	struct idem_fingerprint fingerprint = io->seen.fingerprint;

	/* A payload is shown only to who brings the fingerprint, and by now we know it. */
	if (rc != IDEM_OK || !want_payload || io->seen.state == IDEM_ABSENT)
		return rc;
	client_forget(client, io);
	return look(client, id, &fingerprint, io);
}

void
client_forget(struct client *client, struct idem_io *io)
{
	client->store->ops->release(client->store, io);
}

static void
note_renewal(struct idem_pin_renewal *renewal)
{
	(void)renewal;
	step_done = true;
}

static int
renew_pins(struct client *client, const struct idem_id *id, const struct idem_cell *seen, uint64_t ttl_ms)
{
	struct idem_pin_renewal renewal = {.loop = client->loop,
	                                   .store = client->store,
	                                   .timeout_ms = PATIENCE_MS,
	                                   .done = note_renewal};
	int rc;

	step_done = false;
	idem_pin_renewal_start(&renewal, id, seen, ttl_ms);
	rc = idem_poll_loop_run(client->loop, &step_done, -1);
	idem_pin_renewal_deinit(&renewal);
	if (renewal.search_failed && renewal.status == IDEM_OK)
		say(IDEM_PINS_NOT_SEARCHED);
	return rc != IDEM_OK ? rc : renewal.status;
}

int
client_swap(struct client *client, const struct idem_id *id, const struct idem_cell *seen,
            const struct idem_cell *write, bool *ret_applied)
{
	struct idem_io io = {0};
	int rc = idem_prepare_write(id, seen, write, &io);

	*ret_applied = false;
	if (rc == IDEM_OK && write->state == IDEM_STORED)
		rc = renew_pins(client, id, seen, write->retain_ms);
	if (rc != IDEM_OK)
		return rc;
	rc = client_run(client, &io);
	*ret_applied = rc == IDEM_OK && io.applied;
	client_forget(client, &io);
	return rc;
}

/* ---- all cells ---- */

static struct client_walk *
walk_of(struct idem_scan *scan)
{
	return (struct client_walk *)(void *)((char *)scan - offsetof(struct client_walk, listing.scan));
}

static void
found_one(struct idem_listing *listing, const struct idem_id *id, const struct idem_cell *cell)
{
	struct client_walk *walk = walk_of(&listing->scan);

	walk->count++;
	if (!walk->enough)
		walk->enough = !walk->found(walk->data, id, cell);
}

/* Of more than these it is told how many they are. */
#define UNREADABLE_NAMED 20

static void
found_unreadable(struct idem_scan *scan, const struct idem_id *id, int status)
{
	struct client *client = walk_of(scan)->client;
	char text[IDEM_ID_TEXT_LEN];

	if (client->unreadable++ >= UNREADABLE_NAMED)
		return;
	idem_id_text(id, text);
	say("the key %s cannot be read: %s", text, idem_strerror(status));
}

static void
walked(struct idem_listing *listing)
{
	walk_of(&listing->scan)->done = true;
}

int
client_walk_on(struct client *client, struct client_walk *walk)
{
	walk->client = client;
	walk->listing.found = found_one;
	walk->listing.scan.unreadable = found_unreadable;
	walk->listing.done = walked;
	walk->listing.show_labels = client->scans_labels;
	walk->done = false;
	if (idem_listing_next(&walk->listing, client->store) == IDEM_PENDING &&
	    idem_poll_loop_run(client->loop, &walk->done, PATIENCE_MS) != IDEM_OK) {
		idem_listing_cancel(&walk->listing);
		return IDEM_E_UNAVAILABLE;
	}
	/* Going on would print and count keys twice, and hide that the new server may lack some. */
	if (idem_listing_has_restarted(&walk->listing)) {
		hear(client, "the store's server changed while its keys were read, so the result is "
		             "incomplete: run the command again");
		return IDEM_E_UNAVAILABLE;
	}
	return walk->listing.scan.status;
}

bool
client_tell_unreadable(const struct client *client)
{
	if (client->unreadable > 0)
		say("%" PRIu64 " keys cannot be read and were skipped: run \"idem verify\"",
		    client->unreadable);
	return client->unreadable > 0;
}

bool
client_walk_is_over(const struct client_walk *walk)
{
	return walk->listing.scan.end || walk->enough;
}

int
client_scan(struct client *client, const char *what,
            bool (*found)(void *data, const struct idem_id *id, const struct idem_cell *cell), void *data)
{
	struct client_walk walk = {.found = found,
	                           .data = data,
	                           .listing.show_pins = client->scans_pins,
	                           .listing.skips_pins = client->skips_pins,
	                           .listing.filter = client->scan_filter};
	struct progress progress;
	int rc;

	progress_begin(&progress, what, 0);
	do {
		rc = client_walk_on(client, &walk);
		if (what != NULL)
			progress_show(&progress, walk.count);
	} while (rc == IDEM_OK && !client_walk_is_over(&walk));
	progress_end(&progress);
	return rc;
}
