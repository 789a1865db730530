/*
 * Runs one store operation per key, for many keys.  The operations run concurrently, because a store commits
 * those together that arrive together.
 */
#include "client/batch.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/grow.h"
#include "io/message.h"

#define SLOTS 256

struct slot {
	struct idem_io io;
	struct window *window;
	size_t number;
	bool pending;
};

struct window {
	const struct batch *batch;
	struct slot slots[SLOTS];
	size_t count, next, taken;
	bool wake, enough;
};

static void stepped(struct idem_io *io);

static bool
begin(struct slot *slot)
{
	struct window *window = slot->window;
	const struct batch *batch = window->batch;
	struct idem_store *store = batch->client->store;

	slot->number = window->next++;
	slot->io = (struct idem_io){0};
	batch->prepare(batch->data, slot->number, &slot->io);
	slot->io.done = stepped;
	slot->pending = store->ops->cas(store, &slot->io) == IDEM_PENDING;
	return slot->pending;
}

static void
end(struct slot *slot)
{
	const struct batch *batch = slot->window->batch;
	struct idem_store *store = batch->client->store;

	if (!batch->ended(batch->data, slot->number, &slot->io))
		slot->window->enough = true;
	store->ops->release(store, &slot->io);
}

/* Runs the next operations in this slot until one stays pending.  Frees the slot if none is left to run. */
static void
fill(struct slot *slot)
{
	struct window *window = slot->window;

	while (window->next < window->count && !window->enough) {
		if (begin(slot))
			return;
		end(slot);
	}
	window->taken--;
}

static void
stepped(struct idem_io *io)
{
	struct slot *slot = (struct slot *)(void *)((char *)io - offsetof(struct slot, io));

	slot->pending = false;
	slot->window->wake = true;
	end(slot);
	fill(slot);
}

/* Cancels the operations that the store has not answered in time.  Their outcome is unknown. */
static void
abandon(struct window *window)
{
	struct idem_store *store = window->batch->client->store;

	window->enough = true;
	for (size_t i = 0; i < SLOTS; i++) {
		struct slot *slot = &window->slots[i];

		if (!slot->pending)
			continue;
		store->ops->cancel(store, &slot->io);
		slot->pending = false;
		slot->io.status = IDEM_E_INDOUBT;
		end(slot);
		window->taken--;
	}
}

void
batch_run(const struct batch *batch, size_t count)
{
	struct window window = {.batch = batch, .count = count};

	for (size_t i = 0; i < SLOTS && window.next < count && !window.enough; i++) {
		window.slots[i].window = &window;
		window.taken++;
		fill(&window.slots[i]);
	}
	while (window.taken > 0) {
		window.wake = false;
		if (idem_poll_loop_run(batch->client->loop, &window.wake, PATIENCE_MS) != IDEM_OK)
			abandon(&window);
	}
}

bool
batch_add(struct batch_list *list, const void *item, size_t size)
{
	void *items = idem_grow(list->items, &list->cap, list->count + 1, size);

	list->failed |= items == NULL;
	if (items == NULL)
		return out_of_memory();
	list->items = items;
	memcpy((char *)list->items + list->count++ * size, item, size);
	return true;
}
