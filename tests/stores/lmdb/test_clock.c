/*
 * The store's clock over boots, and what is left of a store that waited for no fsync.
 *
 * The test has the names of boots and the time since then: the linker sends the library's calls here.
 */
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

#define HOUR_MS 3600000

static unsigned boot = 1;
static uint64_t uptime_ms = HOUR_MS;

int __wrap_idem_lmdb_boot(char name[BOOT_MAX]);
uint64_t __wrap_idem_lmdb_uptime_ms(void);

int
__wrap_idem_lmdb_boot(char name[BOOT_MAX])
{
	memset(name, 0, BOOT_MAX);
	(void)snprintf(name, BOOT_MAX, "boot-%u", boot);
	return IDEM_OK;
}

uint64_t
__wrap_idem_lmdb_uptime_ms(void)
{
	return __atomic_load_n(&uptime_ms, __ATOMIC_SEQ_CST);
}

static void
pass(uint64_t ms)
{
	(void)__atomic_add_fetch(&uptime_ms, ms, __ATOMIC_SEQ_CST);
}

/* The machine is started again, and has counted for as long as it says. */
static void
reboot(uint64_t ms)
{
	boot++;
	__atomic_store_n(&uptime_ms, ms, __ATOMIC_SEQ_CST);
}

static void
open_with_own_clock(struct bench *bench)
{
	struct idem_lmdb_options options = lmdb_world_options(&bench->world, bench->crowd.actor.loop);

	options.clock_ms = NULL;
	if (idem_lmdb_open(&options, &bench->crowd.actor.store, bench->world.why, sizeof bench->world.why) !=
	    IDEM_OK)
		fail_msg("%s", bench->world.why);
}

static void
set_up(struct bench *bench, enum idem_lmdb_sync sync)
{
	bench_make(bench, (size_t)8 << 20, sync);
	open_with_own_clock(bench);
}

static struct request
execute(struct bench *bench, uint64_t key)
{
	struct request request = actor_request(key, 10000, HOUR_MS);
	struct claim claim;

	assert_int_equal(actor_claim(&bench->crowd.actor, &request, &claim), IDEM_EXECUTE);
	assert_int_equal(actor_complete(&bench->crowd.actor, &request, &claim, bytes_of("answer")),
	                 IDEM_RECORDED);
	return request;
}

TEST(time_goes_on_while_the_store_is_closed)
{
	struct bench bench;
	struct request request;

	set_up(&bench, IDEM_LMDB_SYNC_FULL);
	request = execute(&bench, 1);
	idem_store_close(bench.crowd.actor.store);
	pass(HOUR_MS - 2);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_REPLAY);
	idem_store_close(bench.crowd.actor.store);
	pass(2);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_EXECUTE);
	bench_free(&bench);
}

/* However long it was off, and whatever its clock says then. */
TEST(a_key_outlives_a_reboot_for_the_rest_of_its_time)
{
	static const uint64_t uptimes[] = {0, 1, HOUR_MS, (uint64_t)1 << 45};
	struct bench bench;
	struct request request, running;

	for (size_t i = 0; i < sizeof uptimes / sizeof *uptimes; i++) {
		set_up(&bench, IDEM_LMDB_SYNC_FULL);
		running = actor_request(2, 10000, HOUR_MS);
		request = execute(&bench, 1);
		assert_int_equal(actor_claim(&bench.crowd.actor, &running, NULL), IDEM_EXECUTE);
		idem_store_close(bench.crowd.actor.store);
		reboot(uptimes[i]);
		open_with_own_clock(&bench);
		pass(9000);
		assert_int_equal(actor_claim(&bench.crowd.actor, &running, NULL), IDEM_IN_PROGRESS);
		pass(2000);
		assert_int_equal(actor_claim(&bench.crowd.actor, &running, NULL), IDEM_IN_DOUBT);
		pass(HOUR_MS - 12000);
		assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_REPLAY);
		pass(2000);
		assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_EXECUTE);
		bench_free(&bench);
	}
}

/* A key that is over stays over: the time is kept in the file even if nobody writes. */
TEST(the_clock_does_not_go_back_over_a_reboot)
{
	struct bench bench;
	struct request request;
	struct idem_lmdb_usage usage = {.cells = 1};

	set_up(&bench, IDEM_LMDB_SYNC_FULL);
	request = execute(&bench, 1);
	pass(2 * HOUR_MS);
	for (int i = 0; i < 100 && usage.cells > 0; i++) {
		assert_int_equal(idem_poll_loop_run(bench.crowd.actor.loop, NULL, 50), IDEM_PENDING);
		assert_ok(idem_lmdb_usage(bench.crowd.actor.store, &usage));
	}
	assert_int_equal(usage.cells, 0);
	idem_store_close(bench.crowd.actor.store);
	reboot(0);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_EXECUTE);
	bench_free(&bench);
}

static off_t
file_len(struct bench *bench, const char *file, char *ret_name, size_t cap)
{
	struct stat st;

	(void)snprintf(ret_name, cap, "%s/%s", bench->world.path, file);
	assert_int_equal(stat(ret_name, &st), 0);
	return st.st_size;
}

/* No key is looked for in an index of which the disk has but the header, and no file is too short that had
 * begun to grow. */
TEST(what_was_not_synced_is_not_missed_after_a_power_cut)
{
	char data[128], run[128];
	struct bench bench;
	struct request request;
	struct idem_lmdb_usage usage;
	off_t data_len, run_len;

	set_up(&bench, IDEM_LMDB_SYNC_FULL);
	request = execute(&bench, 1);
	data_len = file_len(&bench, "data.mdb", data, sizeof data);
	run_len = file_len(&bench, "idem.run", run, sizeof run);
	assert_int_equal(truncate(data, data_len + (1 << 20)), 0);
	assert_ok(idem_lmdb_usage(bench.crowd.actor.store, &usage)); /* it is seen so */
	idem_store_close(bench.crowd.actor.store);
	assert_int_equal(truncate(data, data_len), 0);
	assert_int_equal(truncate(run, sizeof(struct run)), 0);
	assert_int_equal(truncate(run, run_len), 0);
	reboot(0);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_REPLAY);
	bench_free(&bench);
}

static bool
was_set_aside(struct bench *bench)
{
	return strstr(bench->world.report, "data.mdb.lost-") != NULL;
}

/* As if the power had been cut: the file that its last user would have marked as synced has its mark. */
static void
begin_without_goodbye(struct bench *bench, char *mark)
{
	char name[128];
	FILE *file;

	(void)snprintf(name, sizeof name, "%s/idem.run", bench->world.path);
	file = fopen(name, "r");
	assert_non_null(file);
	assert_int_equal(fread(mark, sizeof(struct run), 1, file), 1);
	(void)fclose(file);
}

static void
put_mark_back(struct bench *bench, const char *mark)
{
	char name[128];
	FILE *file;

	(void)snprintf(name, sizeof name, "%s/idem.run", bench->world.path);
	file = fopen(name, "r+");
	assert_non_null(file);
	assert_int_equal(fwrite(mark, sizeof(struct run), 1, file), 1);
	assert_int_equal(fclose(file), 0);
}

TEST(with_process_a_power_cut_leaves_an_empty_store_that_says_so)
{
	static char mark[sizeof(struct run)];
	struct bench bench;
	struct request request;

	set_up(&bench, IDEM_LMDB_SYNC_PROCESS);
	request = execute(&bench, 1);
	begin_without_goodbye(&bench, mark);
	idem_store_close(bench.crowd.actor.store);
	put_mark_back(&bench, mark);
	open_with_own_clock(&bench); /* the processes were killed, the machine was not: all is there */
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_REPLAY);
	assert_false(was_set_aside(&bench));
	idem_store_close(bench.crowd.actor.store);
	put_mark_back(&bench, mark);
	reboot(0);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_EXECUTE);
	assert_true(was_set_aside(&bench));
	bench_free(&bench);
}

TEST(with_process_a_store_that_was_closed_outlives_a_reboot)
{
	struct bench bench;
	struct request request;

	set_up(&bench, IDEM_LMDB_SYNC_PROCESS);
	request = execute(&bench, 1);
	idem_store_close(bench.crowd.actor.store);
	reboot(0);
	open_with_own_clock(&bench);
	assert_int_equal(actor_claim(&bench.crowd.actor, &request, NULL), IDEM_REPLAY);
	assert_false(was_set_aside(&bench));
	bench_free(&bench);
}
