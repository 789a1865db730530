/*
 * Every schedule up to a number of turns, depth first.  A world that was met before
 * with as many turns to go is not entered again; that makes the difference between
 * four turns and a dozen.
 */
#include <stdio.h>

#include "choice.h"
#include "explore.h"
#include "seen.h"
#include "world.h"

#define TURNS_MAX 32

static unsigned actor_count, depth;
static struct choices path[TURNS_MAX + 1]; /* the beginning of the world, and each turn */

void
explore_say_where(void)
{
	printf("again: model play %u", actor_count);
	for (unsigned turn = 0; turn <= depth; turn++)
		for (unsigned i = 0; i < path[turn].used; i++)
			printf(" %u", path[turn].taken[i]);
	printf("\n");
}

static void
explore_from_here(unsigned turns_left)
{
	struct world here = world;
	struct choices *choices = &path[++depth];

	choices->count = 0;
	do {
		world = here;
		choices_by_list(choices);
		world_turn();
		if (turns_left > 1 && seen_is_new(world_hash(), turns_left - 1))
			explore_from_here(turns_left - 1);
	} while (choices_next(choices));
	depth--;
}

unsigned long
explore(unsigned actors, unsigned turns)
{
	actor_count = actors < ACTORS_MAX ? actors : ACTORS_MAX;
	depth = 0;
	path[0].count = 0;
	do {
		choices_by_list(&path[0]);
		world_begin(actor_count);
		explore_from_here(turns < TURNS_MAX ? turns : TURNS_MAX);
	} while (choices_next(&path[0]));
	return seen_forget();
}
