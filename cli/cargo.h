/* Cells on their way from one store to another. */
#ifndef IDEM_CLI_CARGO_H
#define IDEM_CLI_CARGO_H

#include "filter.h"
#include "progress.h"
#include "session.h"

struct cargo_counts {
	uint64_t looked_at;
	uint64_t copied;      /* it was not there */
	uint64_t updated;     /* an older copy was there */
	uint64_t replaced;    /* another one was there, and that was wanted */
	uint64_t present;     /* it was there already, or a newer one of the same owner */
	uint64_t undecrypted; /* of those that were written: still under their old encryption key, despite a
	                         key_file */

	/* What is left to do. */
	uint64_t running;    /* left out */
	uint64_t changed;    /* while it was copied */
	uint64_t conflicts;  /* another one is there */
	uint64_t unreadable; /* its record is damaged */
};

struct cargo_options {
	const struct filter *filter; /* only those that it takes */
	bool dry_run;                /* looks, and writes nothing */
	bool running;                /* those too whose requests are being executed */
	bool replace;                /* where the two differ, the first is right */
};

/*
 * The cells of from that the filter takes, to to: both are opened on one loop.  What is in the way is said,
 * by its id.  IDEM_OK, or what ended it, which was said too; the counts are of what was done until then.
 */
int cargo_carry(struct session *from, struct session *to, const struct cargo_options *options,
                struct progress *progress, struct cargo_counts *ret_counts);

#endif
