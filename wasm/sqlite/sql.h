/*
 * The SQL of the SQLite store.  These functions write the payload of an OUT_SQL_RUN message, and read its
 * result.
 */
#ifndef IDEM_WASM_SQLITE_SQL_H
#define IDEM_WASM_SQLITE_SQL_H

#include <idem/store.h>

#include "../../src/host/wire.h"

/*
 * The most compare-and-swap operations in a batch.  Even if each also writes a pin (engine/rider.h), a batch
 * stays below the limit of 999 parameters in old versions of SQLite.
 */
#define SQL_SWAPS_MAX 32
/*
 * A batch ends once its payloads exceed this many bytes in total.  Written and read payloads are counted
 * separately.
 */
#define SQL_BATCH_BYTES 1048576
#define SQL_PAGE_ROWS 100

/* The names of CHECK constraints.  When a check fails, SQLite's error message contains its name. */
#define SQL_OWN_FILE "idem_own_file"
#define SQL_KNOWN_FORMAT "idem_known_format"
#define SQL_NO_WAL "idem_no_wal"

/* The results of a compare-and-swap. */
#define SQL_CONFLICT 0
#define SQL_APPLIED 1
#define SQL_NO_ROOM 2

/* The number of statements that a new connection runs first.  Each of them is safe to repeat. */
extern const size_t sql_opening_steps;

void sql_write_opening(struct idem_writer *out, size_t step, uint64_t limit_bytes);

/*
 * Tells whether this step of opening a connection takes the file out of WAL mode.  If the file is in that
 * mode, the step fails while any other connection is open.
 */
bool sql_leaves_wal(size_t step);

/*
 * Writes the statement for a batch of compare-and-swap operations.  Its result has a row for each operation
 * that ran; the last operations may be left for another batch.  If an applied operation also writes a pin
 * (engine/rider.h), a row for the pin follows.
 */
void sql_write_swaps(struct idem_writer *out, const struct idem_io *const *ios, size_t count);

/*
 * Writes the statement that reads the next page of a scan.  Its result has up to SQL_PAGE_ROWS rows, ordered
 * by id.  An expired entry has the state IDEM_ABSENT.
 */
void sql_write_scan(struct idem_writer *out, const struct idem_scan *scan);

struct sql_row {
	uint64_t verdict;
	struct idem_id id;
	struct idem_cell cell; /* the caller frees its payload */
};

/* Reads the number at the start of a batch's result: how many bytes of the database file are in use. */
uint64_t sql_read_usage(struct idem_bytes *result);

/*
 * Reads the next row.  Returns IDEM_OK, IDEM_E_CORRUPT or IDEM_E_NOMEM.  After an error, *row is only partly
 * filled.
 */
int sql_read_row(struct idem_bytes *result, struct sql_row *row);

#endif
