/* Every allocation of a store on a server fails once: each request has its answer, what was asked is settled
 * as soon as there is memory, and nothing leaks. */
#ifndef IDEM_TEST_NOMEM_H
#define IDEM_TEST_NOMEM_H

#include "../../support/allocations.h"
#include "../tools/actor.h"
#include "../tools/hasty_loop.h"
#include "../tools/server_world.h"

struct nomem {
	struct server_world world;
	struct idem_loop *loop;
	struct hasty_loop hasty;
	struct idem_store *store;
	struct request request;
	struct claim claim;
	struct idem_watch watch;
	struct idem_bytes response; /* what a completion records; a test may set another one */
	uint64_t next_key;
	bool answered, changed;
};

/* Starts a server; more: see server_world.h.  The store gets one connection, and these options from "&" on.
 */
struct nomem *nomem_new(bool on_redis, const char *const *more, const char *options);
void nomem_open(struct nomem *nomem);
void nomem_close(struct nomem *nomem);
/* With the store and the server. */
void nomem_free(struct nomem *nomem);

typedef void nomem_deed(struct nomem *nomem);

/* Does it again and again, each time with a new key, until there is a run in which no allocation failed. */
void nomem_fail_each(struct nomem *nomem, nomem_deed *before, nomem_deed *during, unsigned long at_least);

nomem_deed nomem_nothing, nomem_claim, nomem_renew, nomem_complete, nomem_release, nomem_replay;
nomem_deed nomem_claim_and_complete, nomem_open_and_claim;
/* Of a lock that was there when it was asked for. */
nomem_deed nomem_watch_its_end, nomem_open_and_watch;

#endif
