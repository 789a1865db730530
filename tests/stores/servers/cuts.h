/*
 * The connection between a store and its server is cut behind each byte of each operation, in each direction:
 * every answer comes once, what is asked again is recognised as one's own, and there is one execution.
 *
 * The store's own clock runs fast, so that it connects again soon.
 */
#ifndef IDEM_TEST_CUTS_H
#define IDEM_TEST_CUTS_H

#include "../tools/actor.h"
#include "../tools/hasty_loop.h"
#include "../tools/proxy.h"

#define CUTS_TIMES 250
/* The timeout of a store behind the proxy. */
#define CUTS_TIMEOUT_MS (3000 * CUTS_TIMES)
#define CUTS_PATIENCE_MS 10000

struct cuts {
	/* Opens a store behind the proxy, and fails the test if it cannot. */
	struct idem_store *(*open)(void *data, struct idem_loop *loop);
	void *data;
	unsigned tries;     /* at most, until there is an answer */
	const char *report; /* what the stores said, for those who read of a failure */
	struct idem_loop *loop;
	struct hasty_loop hasty;
	struct proxy *proxy;
	struct actor actor; /* behind the proxy */
	struct actor other; /* not behind it */
	uint64_t next_key, begun, answered, unknown;
	struct request request;
	struct claim claim;
	struct idem_watch watch;
	bool changed;
};

/* What is done to a new key. */
struct deed {
	void (*before)(struct cuts *cuts);
	void (*during)(struct cuts *cuts); /* the connection is cut in it */
	void (*after)(struct cuts *cuts);
	bool asks; /* an answer to a request may be lost */
};

/* One request on a connection that is there. */
extern const struct deed cuts_claims, cuts_renewals, cuts_completions, cuts_releases, cuts_surrenders,
	cuts_replays;
/* Somebody waits for another one's answer. */
extern const struct deed cuts_watches;
/* From the first byte of a connection on. */
extern const struct deed cuts_openings, cuts_beginnings;

/* The proxy and the other's store are the caller's to make, on cuts->loop. */
void cuts_make(struct cuts *cuts);
void cuts_open(struct cuts *cuts);
/* With all stores and the proxy. */
void cuts_free(struct cuts *cuts);

/*
 * Once for each byte, until nothing is left to be cut; it must take at least so many bytes, to the server and
 * back.  step: only every so manieth of those behind the first few; 0: each one.
 */
void cuts_everywhere(struct cuts *cuts, const struct deed *deed, uint64_t out, uint64_t back, unsigned step);

/* For deeds of a store's own. */
void cuts_nothing(struct cuts *cuts);
void cuts_claim(struct cuts *cuts);

/* Each store's test_cuts.c defines this: cuts_everywhere() with a plain server of its own. */
void cuts_on_new_server(const struct deed *deed, uint64_t out, uint64_t back, unsigned step);

#endif
