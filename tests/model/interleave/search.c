/*
 * Every interleaving of a few requests, to its end: a depth-first search that enters no state twice.
 *
 *   interleave [-peuocC] [-r RENEWALS] [-f FAULTS] [-s STRAGGLERS] [-b PROMISE] CAST ...
 *
 * A cast has a letter for each request: "aa" is a request and its retry, "ab" a request and its correction,
 * "aA" the same request from two callers.  -r, -f and -s are the limits of struct setup.  With -b a fault was
 * planted: only that promise is watched, and the search fails if it holds.
 *
 * -p gives the requests a pin.  It can expire with -e, and be purged with -u.  With -o, the first request
 * goes to a gateway of 0.5.0.  With -c the store writes a pin with its claim, and with -C wrongly before it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../seen.h"
#include "scene.h"

#define DEPTH_MAX 20000

static const char *const ways[WAYS] = {"reject", "retry", "ask", "transaction"};
static const char *const events[EVENTS] = {
	[CALL_FAILS] = "the store refuses its call",
	[CALL_LOST_BEFORE] = "its call is lost on the way to the store",
	[CALL_LOST_AFTER] = "the store's answer is lost",
	[CALL_TIMES_OUT] = "its call times out",
	[CALL_ANSWERED] = "the store answers",
	[CANCELLED_CALL_LANDS] = "its cancelled call reaches the store",
	[ARRIVES] = "arrives",
	[TIMER_FIRES] = "its timer fires",
	[BACKEND_EXECUTES] = "the backend executes it",
	[BACKEND_SAYS_201] = "the backend answers 201",
	[BACKEND_SAYS_422] = "the backend answers 422",
	[BACKEND_SAYS_429] = "the backend answers 429",
	[BACKEND_IS_SILENT] = "the backend does not answer",
	[BACKEND_IS_ASKED] = "the backend is asked about the key",
	[CLIENT_LEAVES] = "the host frees its guard",
	[GATEWAY_CRASHES] = "its gateway crashes",
	[LEASES_RUN_OUT] = "all leases run out",
	[ERA_PASSES] = "most of the ttl passes",
	[PURGE_STEPS] = "a purge takes its next step",
};

/* The states that led here.  A move is a request and an event. */
static struct step {
	struct scene scene;
	unsigned next_move;
} path[DEPTH_MAX];
static size_t depth;
static unsigned to_break;

void
require(enum promise promise, bool holds, const char *what)
{
	if (holds || (to_break != 0 && to_break != promise))
		return;
	for (size_t i = 0; i < depth; i++) {
		unsigned move = path[i].next_move - 1;

		printf("request %u: %s\n", move / EVENTS + 1, events[move % EVENTS]);
	}
	printf("promise %d is broken under \"%s\": %s\n", (int)promise, ways[setup.way], what);
	exit(to_break != 0 ? 0 : 1);
}

static void
enter(void)
{
	if (!seen_is_new(scene_hash(), 0))
		return;
	if (depth == DEPTH_MAX) {
		(void)fprintf(stderr, "an interleaving does not end\n");
		exit(2);
	}
	path[depth].scene = scene;
	path[depth++].next_move = 0;
}

static size_t
search(const char *cast)
{
	scene_begin(cast);
	enter();
	while (depth > 0) {
		struct step *step = &path[depth - 1];
		unsigned move = step->next_move, moves = setup.requests * EVENTS;

		scene = step->scene;
		while (move < moves && !scene_allows(&scene.requests[move / EVENTS], move % EVENTS))
			move++;
		if (move == moves) {
			depth--;
			continue;
		}
		step->next_move = move + 1;
		scene_play(&scene.requests[move / EVENTS], move % EVENTS);
		enter();
	}
	return seen_forget();
}

static unsigned
number(const char *text)
{
	return (unsigned)strtoul(text, NULL, 10);
}

static int
usage(void)
{
	(void)fprintf(stderr,
	              "usage: interleave [-peuocC] [-r RENEWALS] [-f FAULTS] [-s STRAGGLERS] [-b PROMISE] "
	              "CAST ...\n");
	return 2;
}

int
main(int argc, char **argv)
{
	size_t total = 0;

	for (int option; (option = getopt(argc, argv, "peuocCr:f:s:b:")) != -1;) {
		if (option == 'r')
			setup.renewals = number(optarg);
		else if (option == 'p')
			setup.has_pins = true;
		else if (option == 'e')
			setup.has_eras = true;
		else if (option == 'u')
			setup.has_purge = true;
		else if (option == 'o')
			setup.has_old_gateway = true;
		else if (option == 'c')
			setup.riders = ATOMIC_RIDERS;
		else if (option == 'C')
			setup.riders = EARLY_RIDERS;
		else if (option == 'f')
			setup.faults = number(optarg);
		else if (option == 's')
			setup.stragglers = number(optarg);
		else if (option == 'b')
			to_break = number(optarg);
		else
			return usage();
	}
	for (int i = optind; i < argc; i++) {
		if (strlen(argv[i]) > REQUESTS_MAX)
			return usage();
		for (setup.way = REJECT; setup.way < WAYS; setup.way++) {
			size_t states = search(argv[i]);

			printf("%s, %s: %zu states\n", argv[i], ways[setup.way], states);
			(void)fflush(stdout);
			total += states;
		}
	}
	if (total == 0)
		return usage();
	printf("every promise holds in %zu states\n", total);
	return to_break != 0;
}
