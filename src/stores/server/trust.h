/* The certificate authorities that a host's language trusts.  They count if the URI names no file. */
#ifndef IDEM_STORES_SERVER_TRUST_H
#define IDEM_STORES_SERVER_TRUST_H

#include <stdbool.h>

struct host_trust {
	const char *file;    /* with PEM certificates, for the life of the process; NULL: the host has none */
	bool has_libpq_file; /* the user has ~/.postgresql/root.crt, which stays libpq's default */
};

/* A store takes this from the thread that opens it.  The public options of a store cannot grow. */
extern _Thread_local struct host_trust idem_host_trust;

#endif
