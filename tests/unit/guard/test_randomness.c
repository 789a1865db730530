/* A guard writes only tags that are random and its own. */
#include <sys/wait.h>
#include <unistd.h>

#include "world.h"

static int
fail_random(void *data, void *buf, size_t len)
{
	(void)data;
	(void)buf;
	(void)len;
	return IDEM_E_RANDOM;
}

TEST(without_randomness_nothing_is_executed_or_written)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	world.env.random = fail_random;
	assert_ok(idem_guard_begin(guard));
	assert_int_equal(idem_guard_status(guard), IDEM_E_RANDOM);
	idem_guard_free(guard);
	assert_int_equal(world.store.calls, 0);
	assert_quiet(&world);
}

TEST(a_completion_waits_for_randomness)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host);

	assert_ok(idem_guard_begin(guard));
	world.env.random = fail_random;
	world.env.spare_random_len = 0;
	assert_ok(complete(guard, "x"));
	assert_int_equal(idem_guard_settled_status(guard), IDEM_E_RANDOM);
	idem_guard_free(guard);
	sim_pass(&world.loop, 1500);
	world.env.random = sim_random;
	sim_pass(&world.loop, 1000);
	assert_int_equal(probe_verdict(&world), IDEM_REPLAY);
	assert_quiet(&world);
}

TEST(a_child_of_fork_shares_no_tag_with_its_parent)
{
	WORLD(world);
	struct host host = {0};
	struct idem_guard *guard = make_guard(&world, 'a', &host), *second;
	struct idem_tag of_child;
	const struct idem_tag *tag;
	struct idem_id id;
	int pipes[2];
	pid_t child;

	world.env.random = NULL;
	assert_ok(idem_guard_begin(guard)); /* leaves spare random bytes in the environment */
	assert_ok(idem_guard_release(guard));
	idem_guard_free(guard);
	assert_int_equal(pipe(pipes), 0);
	child = fork();
	second = make_guard(&world, 'a', &host);
	assert_ok(idem_guard_begin(second));
	memset(id.b, 7, sizeof id.b);
	tag = &sim_find(&world.store, &id)->cell.tag;
	if (child == 0)
		_exit(write(pipes[1], tag, sizeof *tag) != sizeof *tag);
	assert_true(child > 0);
	assert_int_equal(read(pipes[0], &of_child, sizeof of_child), sizeof of_child);
	assert_int_equal(waitpid(child, NULL, 0), child);
	assert_false(idem_tag_is_zero(&of_child));
	assert_false(idem_tag_same_owner(&of_child, tag));
	assert_ok(idem_guard_release(second));
	idem_guard_free(second);
	assert_int_equal(close(pipes[0]) + close(pipes[1]), 0);
	assert_quiet(&world);
}
