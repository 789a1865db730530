/* The SQL of the SQLite store.  These functions write the rest of an OUT_SQL_RUN, and read its result. */
#ifndef IDEM_WASM_SQLITE_SQL_H
#define IDEM_WASM_SQLITE_SQL_H

#include <idem/store.h>

#include "../../src/host/wire.h"

/*
 * The most swaps in a batch.  Even if each has a rider (engine/rider.h), a batch stays below the limit of 999
 * parameters in old versions of SQLite.
 */
#define SQL_SWAPS_MAX 32
/*
 * A batch ends once its payloads exceed this many bytes in total.  Written and read payloads are counted
 * separately.
 */
#define SQL_BATCH_BYTES 1048576
#define SQL_PAGE_ROWS 100

/* The names of constraints.  SQLite's error contains the one that the file does not meet. */
#define SQL_OWN_FILE "idem_own_file"
#define SQL_KNOWN_FORMAT "idem_known_format"
#define SQL_NO_WAL "idem_no_wal"

/* What has become of a swap. */
#define SQL_CONFLICT 0
#define SQL_APPLIED 1
#define SQL_NO_ROOM 2

/* The number of statements that a new connection runs first.  Each of them is safe to repeat. */
extern const size_t sql_opening_steps;

void sql_write_opening(struct idem_writer *out, size_t step, uint64_t limit_bytes);

/*
 * Tells whether this is the step that takes the file out of WAL mode.  If the file is in that mode, the step
 * fails while any other connection is open.
 */
bool sql_leaves_wal(size_t step);

/*
 * The result has a row for each swap, except for trailing swaps that were left for another batch.  If a swap
 * was applied and has a rider (engine/rider.h), the rider's row follows the swap's row.
 */
void sql_write_swaps(struct idem_writer *out, const struct idem_io *const *ios, size_t count);

/* The result has up to SQL_PAGE_ROWS rows, in the order of their ids.  An expired cell is absent. */
void sql_write_scan(struct idem_writer *out, const struct idem_scan *scan);

struct sql_row {
	uint64_t verdict;
	struct idem_id id;
	struct idem_cell cell; /* the caller frees its payload */
};

/* A result begins with the bytes in use. */
uint64_t sql_read_usage(struct idem_bytes *result);

/* Takes the next row.  Returns IDEM_OK, or IDEM_E_CORRUPT or IDEM_E_NOMEM with a part of the row. */
int sql_read_row(struct idem_bytes *result, struct sql_row *row);

#endif
