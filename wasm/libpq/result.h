/* The results of statements. */
#ifndef IDEM_WASM_LIBPQ_RESULT_H
#define IDEM_WASM_LIBPQ_RESULT_H

#include "../include/libpq-fe.h"

#include <idem/types.h>

/*
 * These parse a result or a report, in the format that ../engine.h describes.  They return NULL if the input
 * is malformed or memory runs out.
 */
PGresult *result_read(struct idem_bytes *in);
PGresult *result_read_report(struct idem_bytes *in);

#endif
