/* A store around another one: it encrypts the payloads that are written, and decrypts those that are found.
 */
#include <stdlib.h>
#include <sys/queue.h>

#include <idem/key.h>

#include "../../engine/pin.h"
#include "../../engine/rider.h"
#include "../report.h"
#include "cipher.h"

enum trouble { TROUBLE_NO_KEY, TROUBLE_CHANGED, TROUBLE_NOMEM };

/* One cas() on the inner store.  It lives until the caller's io is released or cancelled. */
struct swap {
	struct idem_offer offer; /* first, see inner_done() */
	struct idem_io *outer;
	struct encrypting_store *store;
	void *encrypted, *decrypted; /* the payloads of offer.io.write and outer->seen, or NULL */
	bool finished;
	LIST_ENTRY(swap) link;
};

struct encrypting_store {
	struct idem_store base;
	struct idem_store_ops ops; /* with those of the optional ones that the inner store has */
	struct idem_store *inner;
	struct idem_cipher *cipher;
	bool decrypt_only, encrypts_labels;
	struct reporter reporter;
	LIST_HEAD(swap_list, swap) swaps;
};

static struct encrypting_store *
store_of(struct idem_store *base)
{
	return (struct encrypting_store *)base;
}

/* ---- payloads ---- */

/*
 * Locks are encrypted too, even without a label: "idem resolve" learns from a key in doubt that its response
 * must be encrypted.  A payload that is encrypted already is being copied without its key.  All pins have
 * the same payload, so they have nothing to hide.
 */
static int
encrypt_write(struct swap *swap)
{
	struct idem_cell *write = &swap->offer.io.write;
	size_t len;
	int rc;

	if (write->state == IDEM_ABSENT || swap->store->decrypt_only || idem_id_is_pin(&swap->offer.io.id) ||
	    idem_payload_key_name(write->payload) != NULL)
		return IDEM_OK;
	rc = idem_cipher_encrypt(swap->store->cipher, &swap->offer.io.id, write, &swap->encrypted, &len);
	if (rc == IDEM_OK)
		write->payload = (struct idem_bytes){swap->encrypted, len};
	return rc;
}

static void
report_undecrypted(struct reporter *reporter, const struct idem_io *io, int status)
{
	char id[IDEM_ID_TEXT_LEN];

	idem_id_text(&io->id, id);
	if (status == IDEM_E_ENCRYPTED)
		idem_report(
			reporter, TROUBLE_NO_KEY,
			"the record of key %s cannot be decrypted: add the encryption key %.*s to key_file",
			id, IDEM_KEY_NAME_LEN, idem_payload_key_name(io->seen.payload));
	else if (status == IDEM_E_CORRUPT)
		idem_report(reporter, TROUBLE_CHANGED,
		            "the record of key %s cannot be decrypted: it was changed or moved in the store",
		            id);
	else
		idem_report(reporter, TROUBLE_NOMEM, "the record of key %s cannot be decrypted: %s", id,
		            idem_strerror(status));
}

/*
 * A payload that cannot be decrypted is passed on as it is.  An error would look like an outage of the store,
 * during which a host may be configured to execute requests unguarded.
 */
static void
decrypt_seen(struct swap *swap)
{
	struct idem_cell *seen = &swap->outer->seen;
	size_t len;
	int rc = idem_cipher_decrypt(swap->store->cipher, &swap->offer.io.id, seen, &swap->decrypted, &len);

	if (rc == IDEM_OK)
		seen->payload = (struct idem_bytes){len > 0 ? swap->decrypted : NULL, len};
	else if (rc != IDEM_E_INVALID && seen->state == IDEM_STORED)
		report_undecrypted(&swap->store->reporter, &swap->offer.io, rc);
}

/* ---- swaps ---- */

static void
take_result(struct swap *swap)
{
	struct idem_io *outer = swap->outer;

	swap->finished = true;
	free(swap->encrypted);
	swap->encrypted = NULL;
	outer->status = swap->offer.io.status;
	outer->applied = swap->offer.io.applied;
	outer->seen = swap->offer.io.seen;
	if (swap->offer.is_confirmed)
		idem_io_confirm_rider(outer);
	if (outer->status == IDEM_OK && !outer->applied)
		decrypt_seen(swap);
}

static void
inner_done(struct idem_io *io)
{
	struct swap *swap = (struct swap *)io;

	take_result(swap);
	swap->outer->done(swap->outer);
}

static int
refuse(struct idem_io *io, int status)
{
	io->status = status;
	io->applied = false;
	io->seen = (struct idem_cell){0};
	io->store_data = NULL;
	return IDEM_OK;
}

static int
encrypting_cas(struct idem_store *base, struct idem_io *io)
{
	struct encrypting_store *store = store_of(base);
	const struct idem_rider *rider = idem_io_rider(io);
	struct swap *swap = malloc(sizeof *swap);
	int rc;

	if (swap == NULL)
		return refuse(io, IDEM_E_NOMEM);
	*swap = (struct swap){
		.offer.io = {.id = io->id,
	                     .expect = io->expect,
	                     .write = io->write,
	                     .want_payload = io->want_payload,
	                     .done = inner_done},
		.outer = io,
		.store = store,
	};
	rc = encrypt_write(swap);
	if (rc != IDEM_OK) {
		free(swap);
		return refuse(io, rc);
	}
	/* Any other rider would have to be encrypted, and has no room for that. */
	if (rider != NULL && idem_id_is_pin(&rider->id))
		idem_offer_rider(&swap->offer, rider);
	io->store_data = swap;
	LIST_INSERT_HEAD(&store->swaps, swap, link);
	rc = store->inner->ops->cas(store->inner, &swap->offer.io);
	if (rc != IDEM_PENDING)
		take_result(swap);
	return rc;
}

static void
end_swap(struct swap *swap)
{
	struct idem_store *inner = swap->store->inner;

	if (swap->finished)
		inner->ops->release(inner, &swap->offer.io);
	else
		inner->ops->cancel(inner, &swap->offer.io);
	LIST_REMOVE(swap, link);
	free(swap->encrypted);
	free(swap->decrypted);
	free(swap);
}

/* Both cancel() and release(). */
static void
encrypting_end(struct idem_store *base, struct idem_io *io)
{
	(void)base;
	if (io->store_data != NULL)
		end_swap(io->store_data);
	io->store_data = NULL;
	io->seen.payload = (struct idem_bytes){NULL, 0};
}

/* ---- what passes through ---- */

static void
encrypting_prefetch(struct idem_store *base, const struct idem_id *id)
{
	idem_store_prefetch(store_of(base)->inner, id);
}

static int
encrypting_watch(struct idem_store *base, struct idem_watch *watch)
{
	struct idem_store *inner = store_of(base)->inner;

	return inner->ops->watch(inner, watch);
}

static void
encrypting_unwatch(struct idem_store *base, struct idem_watch *watch)
{
	struct idem_store *inner = store_of(base)->inner;

	inner->ops->unwatch(inner, watch);
}

static int
encrypting_scan(struct idem_store *base, struct idem_scan *scan)
{
	struct idem_store *inner = store_of(base)->inner;

	return inner->ops->scan(inner, scan);
}

static void
encrypting_scan_cancel(struct idem_store *base, struct idem_scan *scan)
{
	struct idem_store *inner = store_of(base)->inner;

	inner->ops->scan_cancel(inner, scan);
}

/* ---- opening and closing ---- */

static void
encrypting_close(struct idem_store *base)
{
	struct encrypting_store *store = store_of(base);

	for (struct swap *swap = LIST_FIRST(&store->swaps), *next; swap != NULL; swap = next) {
		next = LIST_NEXT(swap, link);
		end_swap(swap);
	}
	idem_store_close(store->inner);
	idem_cipher_free(store->cipher);
	free(store);
}

static struct idem_store_ops
ops_around(const struct idem_store_ops *inner)
{
	return (struct idem_store_ops){
		.name = "encrypting",
		.cas = encrypting_cas,
		.cancel = encrypting_end,
		.release = encrypting_end,
		.prefetch = encrypting_prefetch,
		.watch = inner->watch != NULL ? encrypting_watch : NULL,
		.unwatch = inner->unwatch != NULL ? encrypting_unwatch : NULL,
		.close = encrypting_close,
		.scan = inner->scan != NULL ? encrypting_scan : NULL,
		.scan_cancel = inner->scan_cancel != NULL ? encrypting_scan_cancel : NULL,
	};
}

static int
wrap(struct idem_store *inner, const struct idem_encryption_options *options, struct idem_store **ret_store)
{
	struct encrypting_store *store;

	if (inner == NULL || options->keyring == NULL || options->loop == NULL)
		return IDEM_E_INVALID;
	store = calloc(1, sizeof *store);
	if (store == NULL || idem_cipher_new(options->keyring, &store->cipher) != IDEM_OK) {
		free(store);
		return IDEM_E_NOMEM;
	}
	store->ops = ops_around(inner->ops);
	store->base.ops = &store->ops;
	store->inner = inner;
	store->decrypt_only = options->keyring->decrypt_only;
	store->encrypts_labels = !options->keyring->plain_labels && !options->keyring->decrypt_only;
	store->reporter = (struct reporter){
		.loop = options->loop, .report = options->report, .report_data = options->report_data};
	LIST_INIT(&store->swaps);
	*ret_store = &store->base;
	return IDEM_OK;
}

int
idem_store_encrypt(struct idem_store **store, const struct idem_encryption_options *options)
{
	int rc = wrap(*store, options, store);

	if (rc != IDEM_OK) {
		idem_store_close(*store);
		*store = NULL;
	}
	return rc;
}

struct idem_store *
idem_store_unwrap(struct idem_store *store)
{
	return store->ops->cas == encrypting_cas ? store_of(store)->inner : store;
}

bool
idem_store_encrypts_labels(struct idem_store *store)
{
	return store->ops->cas == encrypting_cas && store_of(store)->encrypts_labels;
}

size_t
idem_store_peek_label(struct idem_store *store, struct idem_bytes payload, uint8_t out[IDEM_SCAN_PAYLOAD])
{
	return store->ops->cas == encrypting_cas
	               ? idem_cipher_peek_label(store_of(store)->cipher, payload, out)
	               : 0;
}
