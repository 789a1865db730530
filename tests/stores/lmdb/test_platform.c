/* Other platforms, imitated on this one.  tests/platforms/ has the real ones. */
#define _GNU_SOURCE /* F_OFD_SETLK */
#include <elf.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "../../../src/stores/lmdb/layout.h"
#include "bench.h"

/* A filled store that another process seems to use. */
struct scene {
	struct bench bench;
	struct run *run;
	int fd;
};

static void
begin(struct scene *scene)
{
	struct flock in_use = {.l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = 1, .l_len = 1};
	char name[128];

	bench_fill(&scene->bench);
	bench_close(&scene->bench);
	(void)snprintf(name, sizeof name, "%s/idem.run", scene->bench.world.path);
	scene->fd = open(name, O_RDWR | O_CLOEXEC);
	assert_true(scene->fd >= 0);
	assert_int_equal(fcntl(scene->fd, F_OFD_SETLK, &in_use), 0);
	scene->run = mmap(NULL, sizeof *scene->run, PROT_READ | PROT_WRITE, MAP_SHARED, scene->fd, 0);
	assert_true(scene->run != MAP_FAILED);
}

/* Once the other process has left, the store opens with all its keys. */
static void
end(struct scene *scene)
{
	assert_int_equal(munmap(scene->run, sizeof *scene->run), 0);
	assert_int_equal(close(scene->fd), 0);
	bench_open(&scene->bench);
	assert_whole(&scene->bench);
	bench_free(&scene->bench);
}

TEST(a_store_is_refused_while_another_c_library_uses_it)
{
	struct scene scene;

	begin(&scene);
	scene.run->platform.glibc = false;
	scene.run->version = 0;
	assert_refused(&scene.bench, IDEM_E_VERSION, "a process with musl on");
	end(&scene);
}

TEST(a_store_is_refused_while_another_architecture_uses_it)
{
	struct scene scene;

	begin(&scene);
	scene.run->platform.machine = EM_RISCV;
	scene.run->buckets = (uint64_t)1 << 50; /* what is there has another meaning */
	assert_refused(&scene.bench, IDEM_E_VERSION, "glibc on another architecture");
	end(&scene);
}

TEST(a_store_without_a_recorded_platform_opens_whole_once_it_is_unused)
{
	struct scene scene;

	begin(&scene);
	scene.run->platform = (struct platform){0};
	scene.run->unused = scene.run->index_next;
	scene.run->index_commit = 0;
	assert_refused(&scene.bench, IDEM_E_VERSION, "another version of Idem is using the store");
	end(&scene);
}
