/*
 * A few requests with one key, each with a real guard, over a store and a backend that the search controls.
 *
 * A scene is plain memory, the guards included, so the search returns to a state by copying it.  It has
 * finitely many states: a timer may fire at any moment, and the clock only moves by a whole lease, which ends
 * every time limit, or twice by most of the ttl.  Pins can expire here, but keys cannot; the random schedules
 * of ../model.c cover that.
 */
#ifndef MODEL_SCENE_H
#define MODEL_SCENE_H

#include "guard_internal.h"

#define REQUESTS_MAX 3
#define LEASE_MS 3000
#define TTL_MS (UINT64_C(1) << 40)
/* A cell survives one era, but not two. */
#define ERA_MS (TTL_MS / 4 * 3)

/* The promises of docs/reference/guarantees.md, by their numbers. */
enum promise {
	AT_MOST_ONE_EXECUTION = 1,
	ONE_ANSWER,
	NOT_FOR_ANOTHER_REQUEST,
	NOT_FOR_ANOTHER_CALLER,
	EXECUTION_OUTLIVES_CLIENT,
	STALE_EXECUTION_NEVER_WINS,
	DOUBT_IS_NOT_HIDDEN,
	REFUSAL_DOES_NOT_BIND,
};

/* The four ways to deal with doubt. */
enum way { REJECT, RETRY, ASK, TRANSACTION, WAYS };

/* What can happen to a request.  The faults of a store call come first. */
enum event {
	CALL_FAILS,
	CALL_LOST_BEFORE,
	CALL_LOST_AFTER,
	CALL_TIMES_OUT,
	CALL_ANSWERED,
	CANCELLED_CALL_LANDS,
	ARRIVES,
	TIMER_FIRES,
	BACKEND_EXECUTES,
	BACKEND_SAYS_201,
	BACKEND_SAYS_422,
	BACKEND_SAYS_429,
	BACKEND_IS_SILENT,
	BACKEND_IS_ASKED,
	CLIENT_LEAVES,
	GATEWAY_CRASHES,
	LEASES_RUN_OUT,
	ERA_PASSES,
	PURGE_STEPS,
	EVENTS,
};

/* The payload of a record. */
struct response {
	uint64_t serial; /* 0: there is none */
	uint8_t body;    /* of the request that it answers */
	bool harmless;   /* a refusal, and no attempt before it may have been executed */
};

/* A compare-and-swap, with its own copy of the payload. */
struct call {
	struct idem_tag expect;
	struct idem_cell write;
	struct idem_cell rider; /* ABSENT: there is none, or the store ignores it */
	struct response response;
	struct key *key; /* the one whose cell it is for */
	bool settles;    /* it renews or ends a lock */
};

struct request {
	uint8_t body;    /* its fingerprint */
	unsigned caller; /* its scope: 0 or 1 */
	bool is_old;     /* its gateway is of version 0.5.0, which offers and removes no pin */
	enum { UNSENT, CLAIMING, DOUBTING, EXECUTING, SETTLING, GONE } at;
	enum { IDLE, WORKING, DONE } backend;
	struct idem_tag lock; /* the owner that it executes as */
	uint32_t attempt;
	struct response response;
	bool unoffered; /* its guard has the response, and no call to the store has ended since */
	unsigned renewals;
	bool has_cancelled, has_guard;
	struct call cancelled; /* the last call that its guard gave up; it may still land */
	struct idem_guard guard;
	uint8_t note[IDEM_DOUBT_PAYLOAD_MAX]; /* what the guard allocates for the cause of a doubt */
};

/* A cell, and what the rules have to remember of its key. */
struct key {
	struct idem_cell cell;
	struct response record;
	uint64_t written_ms;
	unsigned caller;        /* who wrote the cell */
	struct response effect; /* of the last execution */
	uint64_t shown;         /* the serial of the binding response that a client has seen */
	uint32_t fenced;        /* the backend was asked, and refuses attempts up to this one */
};

struct scene {
	uint64_t now_ms;
	unsigned faults; /* so far, if they are limited */
	struct key keys[2];
	struct key pin;     /* only its cell is used */
	bool may_leave_pin; /* a call has failed, or a gateway has crashed or is old */
	enum { PURGE_OVER, PURGE_READS_PIN, PURGE_READS_KEY, PURGE_REMOVES } purge;
	struct idem_cell purged; /* the pin as the purge has read it */
	struct request requests[REQUESTS_MAX];
};

/* What stays the same during one search. */
struct setup {
	enum way way;
	bool has_pins; /* the callers are two credentials of one client, who sends one request */
	enum { NO_RIDERS, ATOMIC_RIDERS, EARLY_RIDERS } riders; /* an early one lands before its claim */
	bool has_eras, has_purge, has_old_gateway;
	unsigned requests;
	unsigned renewals;   /* at most, for each request */
	unsigned faults;     /* of store calls, at most; 0: any number */
	unsigned stragglers; /* cancelled calls that may be on their way at once */
};

extern struct scene scene;
extern struct setup setup;

/* scene.c.  cast: a letter for the body of each request; a capital letter comes from another caller. */
void scene_begin(const char *cast);
bool scene_allows(const struct request *request, enum event event);
void scene_play(struct request *request, enum event event);
struct key *key_of(const struct request *request);

/* rules.c: called before the thing happens */
void check_access(const struct request *request);
void check_write(const struct request *request, const struct call *call);
void check_verdict(const struct request *request);
void check_execution(const struct request *request);
void check_settlement(const struct request *request);
void check_guard(const struct request *request); /* after each event */
void check_pin(void);                            /* likewise */

/* state.c: equal for two scenes in which the same can happen from now on; never 0 */
uint64_t scene_hash(void);

/* search.c: ends the program, with the events that led here, unless the rule holds or is not watched */
void require(enum promise promise, bool holds, const char *what);

#endif
