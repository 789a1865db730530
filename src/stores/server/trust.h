/*
 * The certificate authorities that the hosting program's runtime, such as Node, trusts.  They apply if the
 * URI names no CA file.
 */
#ifndef IDEM_STORES_SERVER_TRUST_H
#define IDEM_STORES_SERVER_TRUST_H

#include <stdbool.h>

struct host_trust {
	const char *file; /* with PEM certificates, for the life of the process; NULL: the host has none */
	/* the user has ~/.postgresql/root.crt, which libpq then uses by default instead of "file" */
	bool has_libpq_file;
};

/*
 * Set this on the thread that opens a store.  It is not a store option, because the public structs of options
 * cannot grow.
 */
extern _Thread_local struct host_trust idem_host_trust;

#endif
