/*
 * Removes orphans, the pins whose keys no longer exist, while gateways go on writing.
 *
 * The order of the steps makes that safe: read the pin, see that its key is absent, and then remove exactly
 * that version of the pin.  If a request claims the key meanwhile, it rewrites the pin before it executes.
 * Before a gateway restores a lost key, or moves a key to a new id, it marks the pin so that this code never
 * removes it.
 *
 * Only a scan of all keys can show that a pin's key is absent.  A pin for a host name does not reveal its
 * key's id, and looks the same as a pin for a caller.
 */
#include "client/orphans.h"

#include <stdlib.h>

#include "client/selection.h"
#include "engine/cells.h"
#include "io/message.h"

/*
 * The store is scanned twice, because one scan can miss a key that is being rewritten, as when its ttl is
 * shortened.
 */
#define SCANS 2

struct candidate {
	struct idem_id id;
	struct idem_fingerprint owner;
	struct idem_tag tag;
};

/*
 * An id that may link a pin to a key.  Each pin has two: its own id, and the id in its member "owner".  The
 * pin is no orphan if either is the id of an existing key, or of such a key's host-name pin.
 */
struct reference {
	struct idem_id id; /* first, for compare_ids() */
	bool has_key;
};

bool
orphans_add_candidate(struct batch_list *candidates, const struct idem_id *id, const struct idem_cell *pin)
{
	const struct candidate candidate = {*id, pin->fingerprint, pin->tag};

	return !idem_cell_may_be_orphan(id, pin) || batch_add(candidates, &candidate, sizeof candidate);
}

static int
compare_ids(const void *one, const void *other)
{
	return memcmp(one, other, IDEM_ID_LEN);
}

static bool
add_reference(struct batch_list *references, const uint8_t id[IDEM_ID_LEN])
{
	struct reference reference = {0};

	memcpy(reference.id.b, id, IDEM_ID_LEN);
	return batch_add(references, &reference, sizeof reference);
}

/*
 * If several references have this id, bsearch() returns the same one each time, so marking that one is
 * enough.
 */
static struct reference *
find_reference(const struct batch_list *references, const uint8_t id[IDEM_ID_LEN])
{
	return bsearch(id, references->items, references->count, sizeof(struct reference), compare_ids);
}

static void
mark_reference(const struct batch_list *references, const struct idem_id *id)
{
	struct reference *reference = find_reference(references, id->b);

	if (reference != NULL)
		reference->has_key = true;
}

static bool
note_key(void *data, const struct idem_id *id, const struct idem_cell *cell)
{
	struct batch_list *references = data;
	struct idem_id host_pin;

	(void)cell;
	if (!idem_pin_name_for_host(id, &host_pin)) {
		references->failed = true;
		return out_of_memory();
	}
	mark_reference(references, id);
	mark_reference(references, &host_pin);
	return true;
}

/* Scans the store, and drops the candidates whose keys it finds.  Returns an exit code. */
static int
drop_used(struct batch_list *candidates, struct batch_list *references, struct client *client)
{
	struct candidate *all = candidates->items;
	size_t kept = 0;
	int rc;

	references->count = 0;
	for (size_t i = 0; i < candidates->count; i++)
		if (!add_reference(references, all[i].id.b) || !add_reference(references, all[i].owner.b))
			return EXIT_STORE;
	qsort(references->items, references->count, sizeof(struct reference), compare_ids);
	rc = client_scan(client, "checked for pins", note_key, references);
	if (rc != IDEM_OK)
		return client_complain(client, rc);
	for (size_t i = 0; i < candidates->count; i++)
		if (!find_reference(references, all[i].id.b)->has_key &&
		    !find_reference(references, all[i].owner.b)->has_key)
			all[kept++] = all[i];
	candidates->count = kept;
	return references->failed ? EXIT_STORE : EXIT_DONE;
}

static int
remove_all(const struct batch_list *candidates, struct client *client, size_t *ret_count)
{
	const struct candidate *all = candidates->items;
	struct batch_list selected = {0};
	int code;

	for (size_t i = 0; i < candidates->count; i++)
		if (!selection_add(&selected, &all[i].id,
		                   &(struct idem_cell){.tag = all[i].tag, .state = IDEM_STORED}))
			break;
	code = selected.failed ? EXIT_STORE : selection_delete(&selected, client, "cleaned up", ret_count);
	free(selected.items);
	return code;
}

int
orphans_remove(struct batch_list *candidates, struct client *client, size_t *ret_count)
{
	struct batch_list references = {0};
	int code = EXIT_DONE;

	*ret_count = 0;
	client->scans_pins = client->scans_labels = false;
	client->skips_pins = true;
	for (int i = 0; i < SCANS && code == EXIT_DONE && candidates->count > 0 && client->unreadable == 0;
	     i++)
		code = drop_used(candidates, &references, client);
	free(references.items);
	if (code != EXIT_DONE || candidates->count == 0)
		return code;
	if (client->unreadable == 0)
		return remove_all(candidates, client, ret_count);
	say("no pin was removed, because some keys cannot be read: run \"idem verify\"");
	return EXIT_DONE;
}
