/* The fixture of the guard's tests: a simulated store and loop in virtual time, with one key. */
#ifndef IDEM_GUARD_WORLD_H
#define IDEM_GUARD_WORLD_H

#include "sim.h"

struct world {
	struct sim_loop loop;
	struct sim_store store;
	struct idem_guard_env env;
	unsigned seed;
	struct idem_policy policy;
	uint64_t wait_ms;
};

/* Counts the callbacks that a host has received. */
struct host {
	int decided, settled, lost;
	bool leave; /* free the guard from inside the callback */
};

/* Counts each callback in the guard's struct host. */
extern const struct idem_guard_events events;

/* Declares a world with an empty store, a lease of 3 s, a ttl of 60 s and a store timeout of 500 ms. */
#define WORLD(name)                                                                                          \
	struct world name;                                                                                   \
	init_world(&name)
void init_world(struct world *world);

/* Asserts that no guard, timer or watch is left, and that each finished io was released. */
void assert_quiet(struct world *world);

/* Makes a guard for the key make_id(7).  Its fingerprint consists of the letter `request`. */
struct idem_guard *make_guard(struct world *world, char request, struct host *host);

/* Completes the execution with a copy of the text as its response. */
int complete(struct idem_guard *guard, const char *text);

/* Returns the verdict that request 'a' gets now, without waiting.  Releases the key if it was claimed. */
enum idem_verdict probe_verdict(struct world *world);

/* Resolves a doubt with a copy of the text as its response. */
int resolve_done(struct idem_guard *guard, const char *text);

/* Makes a guard for a request that version 0.1 may have recorded with the fingerprint 'z' or 'a'. */
struct idem_guard *make_guard_with_former_fingerprints(struct world *world, char request, struct host *host);

/* Replaces the key's cell, as another gateway would.  Its payload is the letter of its request. */
const struct idem_cell *plant_cell(struct world *world, enum idem_state state, char request);

/* Returns the verdict expected for a cell of that state and request.  Only request 'x' is a mismatch. */
enum idem_verdict predict_verdict(enum idem_state state, char request, bool retry);

/* Returns an id that consists of the letter.  The next call overwrites it. */
const struct idem_id *make_id(char letter);

#endif
