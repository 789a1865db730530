/* Steps on many keys, many of them under way at once: a store commits together what comes together. */
#ifndef IDEM_CLI_BATCH_H
#define IDEM_CLI_BATCH_H

#include "client/client.h"

struct batch {
	struct client *client;
	/* Writes into *io, which is zeroed, what is to be done with the key of that number. */
	void (*prepare)(void *data, size_t number, struct idem_io *io);
	/* It has ended: io->status says how.  What io->seen leads to is gone afterwards.  False: begin no
	 * more of them. */
	bool (*ended)(void *data, size_t number, const struct idem_io *io);
	void *data;
};

/* For the keys from 0 to count - 1, in about that order.  Each that was begun has ended when it returns. */
void batch_run(const struct batch *batch, size_t count);

/* Collects the keys of a batch during a scan, when the store must not be called.  Zero it; free items. */
struct batch_list {
	void *items;
	size_t count, cap;
	bool failed;
};

/* Collect at least so many keys for a batch: a page of Redis can be small. */
#define BATCH_MIN 1024

/*
 * Ask for no further record while this many bytes are awaited.  Redis counts unsent replies as used memory,
 * so many large records at once could make it evict keys.
 */
#define BATCH_BYTES_MAX ((size_t)8 << 20)

/* Appends a copy of item.  False, said why, and failed is set: memory is short. */
bool batch_add(struct batch_list *list, const void *item, size_t size);

#endif
