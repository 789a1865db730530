/* Passes the host program's answers about SQLite to the SQLite store. */
#ifndef IDEM_WASM_SQLITE_OPEN_H
#define IDEM_WASM_SQLITE_OPEN_H

#include <idem/types.h>

/* Handles one of the host's IN_SQL_ messages. */
void sqlite_hear(uint32_t type, struct idem_bytes rest);

#endif
