/*
 * The engine's side of the Node package.  It takes messages from JavaScript, drives a guard for each request,
 * and answers in messages (wire.h).  It knows neither Node-API nor threads, so the addon and the WebAssembly
 * module share it.  A host belongs to the thread of its loop.
 */
#ifndef IDEM_NODE_HOST_H
#define IDEM_NODE_HOST_H

#include <idem/guard.h>

#include "wire.h"

/* Its owner zeroes it, and sets the first four members. */
struct host {
	struct idem_guard_env *env;
	const char *name; /* of this process, in locks and doubts */

	/* Tells the version of the store's SQL schema.  NULL: it has none. */
	unsigned (*schema_version)(struct idem_store *store);

	/*
	 * Is called with the messages for JavaScript, and must free(3) them.  NULL bytes mean
	 * that messages were lost for lack of memory, and that the host must be stopped.
	 */
	void (*deliver)(struct host *host, void *bytes, size_t len);

	struct exchange **exchanges; /* by the numbers that JavaScript gives them */
	size_t capacity;
	size_t at_store, waiting; /* how many of them claim or settle, and how many are waiting duplicates */
	struct writer inbox, outbox;
	size_t obeyed; /* bytes of the inbox */
	struct idem_timer resume, overdue, flush;
};

/* Acts on whole messages from JavaScript.  It keeps no pointer to them. */
void host_receive(struct host *host, const void *bytes, size_t len);

/* Gives up all requests, and frees what the host has.  Run the loop until env->busy is 0 afterwards. */
void host_stop(struct host *host);

#endif
