/* Every allocation of a store on a server fails once: each request has its answer, what was asked is settled
 * as soon as there is memory, and nothing leaks. */
#ifndef IDEM_TEST_NOMEM_H
#define IDEM_TEST_NOMEM_H

#include "../tools/actor.h"
#include "../tools/hasty_loop.h"

#define NOMEM_TIMES 100
/* The timeout of the store. */
#define NOMEM_TIMEOUT_MS (2000 * NOMEM_TIMES)

struct nomem {
	/* IDEM_OK, or IDEM_E_NOMEM and another call follows. */
	int (*open)(void *data, struct idem_loop *loop, struct idem_store **ret);
	void *data;
	struct idem_loop *loop;
	struct hasty_loop hasty;
	struct idem_store *store;
	struct request request;
	struct claim claim;
	struct idem_watch watch;
	uint64_t next_key;
	bool answered, changed;
};

/* Of a function that is called before a sanitizer has begun. */
#define NOMEM_EARLY __attribute__((no_sanitize("address", "undefined", "thread")))

/* Is it the allocation that fails?  For whatever stands for malloc(3) and its like; on any thread. */
NOMEM_EARLY bool nomem_fails_now(void);

void nomem_make(struct nomem *nomem);
void nomem_open(struct nomem *nomem);
void nomem_close(struct nomem *nomem);
/* With the store. */
void nomem_free(struct nomem *nomem);

typedef void nomem_deed(struct nomem *nomem);

/* Does it again and again, each time with a new key, until there is a run in which no allocation failed. */
void nomem_fail_each(struct nomem *nomem, nomem_deed *before, nomem_deed *during, unsigned long at_least);

nomem_deed nomem_nothing, nomem_claim, nomem_renew, nomem_complete, nomem_release, nomem_replay;
nomem_deed nomem_claim_and_complete, nomem_open_and_claim;
/* Of a lock that was there when it was asked for. */
nomem_deed nomem_watch_its_end, nomem_open_and_watch;

#endif
