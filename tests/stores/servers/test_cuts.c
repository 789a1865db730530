/* Each operation of both stores, with the connection cut behind each byte: see cuts.h. */
#include "../../support/test.h"
#include "cuts.h"

/* The arguments of cuts_everywhere(), which depend on the protocol. */
struct span {
	uint64_t out, back;
	unsigned step;
};

static void
cut(const struct deed *deed, struct span redis, struct span postgres)
{
	struct span span = ON_REDIS ? redis : postgres;

	cuts_on_new_server(deed, span.out, span.back, span.step);
}

TEST(a_claim_that_is_asked_again_is_ones_own)
{
	cut(&cuts_claims, (struct span){370, 10, 0}, (struct span){350, 180, 0});
}

TEST(a_renewal_that_is_asked_again_keeps_the_lock)
{
	cut(&cuts_renewals, (struct span){400, 10, 0}, (struct span){650, 350, 5});
}

TEST(a_completion_whose_acknowledgement_was_lost_is_settled)
{
	cut(&cuts_completions, (struct span){400, 10, 0}, (struct span){350, 180, 0});
}

TEST(a_release_that_is_asked_again_sets_the_key_free)
{
	cut(&cuts_releases, (struct span){240, 10, 0}, (struct span){650, 350, 5});
}

TEST(a_doubt_that_is_told_again_stays_one)
{
	cut(&cuts_surrenders, (struct span){400, 10, 0}, (struct span){650, 350, 5});
}

TEST(an_answer_comes_whole_or_not_at_all)
{
	cut(&cuts_replays, (struct span){370, 220, 0}, (struct span){350, 270, 5});
}

TEST(who_waits_is_woken_though_the_connection_was_lost)
{
	cut(&cuts_watches, (struct span){840, 600, 0}, (struct span){1300, 700, 0});
}
