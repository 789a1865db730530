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

/* What a host has heard. */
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

/* Everything has ended: no guard, no timer, no watch, each finished io released. */
void assert_quiet(struct world *world);

struct idem_guard *guard_make(struct world *world, char request, struct host *host);

int complete(struct idem_guard *guard, const char *text);

/* What a new request is told now; its guard is freed, released if it was to execute. */
enum idem_verdict ask(struct world *world);

int resolve_done(struct idem_guard *guard, const char *text);

/* A request for which version 0.1 may have recorded the fingerprint 'z' or 'a'. */
struct idem_guard *guard_with_former(struct world *world, char request, struct host *host);

/* Replaces the key's cell, as another gateway would.  Its payload is the letter of its request. */
const struct idem_cell *plant(struct world *world, enum idem_state state, char request);

enum idem_verdict verdict_for(enum idem_state state, char request, bool retry);

const struct idem_id *id_of(char letter);

#endif
