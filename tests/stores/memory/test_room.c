/* How much memory a region can be given is read from /proc and /sys: here from some that were made up. */
#include <sys/stat.h>
#include <unistd.h>

#include "../../../src/stores/memory/room.h"
#include "../../support/test.h"

#define MB(n) ((uint64_t)(n) << 20)

static char root[64];

/* With the directories above it. */
static void
put(const char *name, const char *text)
{
	char path[256];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s%s", root, name);
	for (char *slash = path + strlen(root) + 1; (slash = strchr(slash, '/')) != NULL; slash++) {
		*slash = '\0';
		(void)mkdir(path, 0700); /* it may be there */
		*slash = '/';
	}
	file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static int
set_up(void **state)
{
	(void)state;
	(void)strcpy(root, "/tmp/idem-room-XXXXXX");
	return mkdtemp(root) != NULL ? 0 : -1;
}

static int
tear_down(void **state)
{
	char command[128];

	(void)state;
	(void)snprintf(command, sizeof command, "rm -r %s", root);
	return system(command);
}

static void
assert_room(uint64_t total, uint64_t free_now)
{
	struct idem_memory_room room;

	idem_memory_room_at(root, &room);
	assert_int_equal(room.bytes_total, total);
	assert_int_equal(room.bytes_free, free_now);
}

#define MACHINE "MemTotal: 8388608 kB\nMemFree: 1 kB\nMemAvailable:  4194304 kB\n"

TEST_F(a_system_that_does_not_tell_sets_no_limit)
{
	assert_room(UINT64_MAX, UINT64_MAX);
	put("/proc/meminfo", "MemTotal: many\n");
	assert_room(UINT64_MAX, UINT64_MAX);
}

TEST_F(the_machine_has_memory_and_swap)
{
	put("/proc/meminfo", MACHINE);
	assert_room(MB(8192), MB(4096));
	put("/proc/meminfo", MACHINE "SwapCached: 5 kB\nSwapTotal: 1048576 kB\nSwapFree: 524288 kB\n");
	assert_room(MB(9216), MB(4608));
}

TEST_F(a_control_group_may_have_less)
{
	put("/proc/meminfo", MACHINE);
	put("/proc/self/cgroup", "0::/system.slice/nginx.service\n");
	put("/sys/fs/cgroup/system.slice/nginx.service/memory.max", "max\n");
	assert_room(MB(8192), MB(4096));
	put("/sys/fs/cgroup/system.slice/nginx.service/memory.max", "1073741824\n");
	put("/sys/fs/cgroup/system.slice/nginx.service/memory.current", "536870912\n");
	assert_room(MB(1024), MB(512));
	/* What files have in the page cache makes room. */
	put("/sys/fs/cgroup/system.slice/nginx.service/memory.stat",
	    "anon 1\ninactive_file 104857600\nactive_file 104857600\n");
	assert_room(MB(1024), MB(712));
	/* So may one above it. */
	put("/sys/fs/cgroup/system.slice/memory.max", "268435456\n");
	put("/sys/fs/cgroup/system.slice/memory.current", "536870912\n");
	assert_room(MB(256), 0);
}

/* It sees its own group as the root. */
TEST_F(a_container_may_have_less)
{
	put("/proc/meminfo", MACHINE);
	put("/proc/self/cgroup", "0::/\n");
	put("/sys/fs/cgroup/memory.max", "1073741824\n");
	assert_room(MB(1024), MB(1024));
}

TEST_F(so_may_a_group_of_the_first_version)
{
	put("/proc/meminfo", MACHINE);
	put("/proc/self/cgroup", "8:pids:/a\n4:memory:/a/b\n0::/\n");
	put("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
	assert_room(MB(8192), MB(4096));
	put("/sys/fs/cgroup/memory/a/b/memory.limit_in_bytes", "1073741824\n");
	put("/sys/fs/cgroup/memory/a/b/memory.usage_in_bytes", "536870912\n");
	assert_room(MB(1024), MB(512));
}

TEST(this_machine_has_some)
{
	struct idem_memory_room room;

	idem_memory_room(&room);
	assert_in_range(room.bytes_free, 1, room.bytes_total);
	assert_true(room.bytes_total < UINT64_MAX);
}
