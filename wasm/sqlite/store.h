/* How the SQLite store talks to its host.  engine.h describes the messages. */
#ifndef IDEM_WASM_SQLITE_STORE_H
#define IDEM_WASM_SQLITE_STORE_H

#include "../../src/stores/sqlite.h"
#include "../engine.h"

/* The link to the host program's SQLite connection. */
struct sqlite_link {
	struct idem_store *store; /* is set while the store is open */
	void (*send)(struct sqlite_link *link, enum output_type type, struct idem_bytes rest);
};

/* Sets link->store, whose first operation opens the file.  Returns IDEM_OK or IDEM_E_NOMEM. */
int sqlite_store_open(const struct store_uri *uri, const struct store_host *host, struct sqlite_link *link);

/* Takes the answer to the last message.  It may be called from inside send(). */
void sqlite_store_hear(struct sqlite_link *link, uint32_t type, struct idem_bytes rest);

#endif
