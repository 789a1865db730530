/* A store that belongs to another user.  Only root can set that up. */
#include <sys/stat.h>
#include <unistd.h>

#include "bench.h"

/* Advice to change the owner would shut out whoever uses the store. */
TEST(the_error_says_to_run_as_the_owner)
{
	struct idem_lmdb_options options;
	struct idem_store *store;
	struct bench bench;
	char why[512] = "";

	if (geteuid() != 0)
		fail_msg("%s", "this test needs root: run make with sudo");
	bench_fill(&bench);
	bench_close(&bench);
	options = lmdb_world_options(&bench.world, bench.crowd.actor.loop);
	assert_int_equal(chmod(bench.world.parent, 0711), 0);
	assert_int_equal(chown(options.path, 33, 33), 0);

	assert_int_equal(seteuid(65534), 0);
	assert_int_equal(idem_lmdb_open(&options, &store, why, sizeof why), IDEM_E_UNAVAILABLE);
	assert_int_equal(seteuid(0), 0);
	assert_non_null(strstr(why, "user id 33 owns the directory: run as that user"));
	assert_null(strstr(why, "chown"));

	bench_open(&bench);
	assert_whole(&bench);
	bench_free(&bench);
}
