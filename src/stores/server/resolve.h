/* Resolves a host's name to addresses, without blocking. */
#ifndef IDEM_STORES_SERVER_RESOLVE_H
#define IDEM_STORES_SERVER_RESOLVE_H

#include <idem/loop.h>

/* The longest name of a host, or path of a socket. */
#define HOST_MAX 255

struct addrinfo;
struct resolution;

/*
 * Starts to resolve host, with the flags of getaddrinfo(3).  If it returns a resolution, the loop calls
 * then() later, with addresses or an error.
 *
 * It returns NULL if host is an address already, and *ret_found then holds that address.  If both are NULL,
 * it has run out of memory, file descriptors or threads.  The caller frees addresses with freeaddrinfo(3).
 */
struct resolution *idem_resolve(struct idem_loop *loop, const char *host, unsigned port, int flags,
                                void (*then)(void *data, struct addrinfo *found, const char *error),
                                void *data, struct addrinfo **ret_found);
/* Cancels a resolution, so that then() is not called. */
void idem_resolve_cancel(struct resolution *resolution);

#endif
