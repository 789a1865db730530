/* Every allocation of both stores fails once: see nomem.h. */
#include "../../support/test.h"
#include "nomem.h"

TEST(every_allocation_for_a_request_may_fail)
{
	struct nomem *nomem = nomem_new(ON_REDIS, NULL, "");

	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_nothing, nomem_claim, 3);
	nomem_fail_each(nomem, nomem_claim, nomem_renew, 3);
	nomem_fail_each(nomem, nomem_claim, nomem_complete, 3);
	nomem_fail_each(nomem, nomem_claim, nomem_release, 3);
	nomem_fail_each(nomem, nomem_claim_and_complete, nomem_replay, 4);
	nomem_free(nomem);
}

TEST(every_allocation_of_the_beginning_may_fail)
{
	struct nomem *nomem =
		nomem_new(ON_REDIS, NULL, ON_REDIS ? "&db=3&prefix=x:" : "&options=-c%20work_mem%3D8MB");

	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_close, nomem_open_and_claim, ON_REDIS ? 10 : 50);
	nomem_fail_each(nomem, nomem_close, nomem_open_and_watch, ON_REDIS ? 15 : 80);
	nomem_free(nomem);
}

TEST(every_allocation_for_a_watch_may_fail)
{
	struct nomem *nomem = nomem_new(ON_REDIS, NULL, "");

	nomem_open(nomem);
	nomem_fail_each(nomem, nomem_claim, nomem_watch_its_end, 8);
	nomem_free(nomem);
}
