/* The results of statements. */
#ifndef IDEM_WASM_LIBPQ_RESULT_H
#define IDEM_WASM_LIBPQ_RESULT_H

#include "../include/libpq-fe.h"

#include <idem/types.h>

/* These read what ../engine.h describes.  NULL: it is malformed, or there is no memory. */
PGresult *result_read(struct idem_bytes *in);
PGresult *result_read_report(struct idem_bytes *in);

#endif
