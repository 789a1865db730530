/* How far long work has come, as people see it: by a clock that the test sets. */
#include "test.h"

#include <pty.h>
#include <time.h>
#include <unistd.h>

#include "io/progress.h"

static uint64_t now_ms;

/* The linker puts it in the place of clock_gettime(). */
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_now);

int
__wrap_clock_gettime(clockid_t clock, struct timespec *ret_now)
{
	(void)clock;
	*ret_now = (struct timespec){.tv_sec = (time_t)(now_ms / 1000),
	                             .tv_nsec = (long)(now_ms % 1000) * 1000000};
	return 0;
}

/* All that was written to the other end, which is closed: a terminal hands it on in pieces, and ends with an
 * error. */
static void
read_all(int fd, char *text, size_t cap)
{
	size_t len = 0;
	ssize_t got;

	while ((got = read(fd, text + len, cap - 1 - len)) > 0)
		len += (size_t)got;
	text[len] = '\0';
}

/* 250 of them in 25 seconds, so many at a time.  text gets what stderr gets, which is theirs meanwhile. */
static void
work(uint64_t total, uint64_t at_a_time, int theirs, int ours, char *text, size_t cap)
{
	int before = dup(STDERR_FILENO);
	struct progress progress;

	assert_true(before >= 0 && dup2(theirs, STDERR_FILENO) >= 0);
	progress_begin(&progress, "copied", total);
	for (uint64_t done = at_a_time; done <= 250; done += at_a_time) {
		now_ms += 100 * at_a_time;
		progress_show(&progress, done);
	}
	progress_end(&progress);
	(void)fflush(stderr);
	assert_true(dup2(before, STDERR_FILENO) >= 0);
	(void)close(before);
	(void)close(theirs);
	read_all(ours, text, cap);
	(void)close(ours);
}

TEST(a_terminal_has_a_bar_with_rate_and_time_left)
{
	char text[1024];
	int ours, theirs;

	assert_int_equal(openpty(&ours, &theirs, NULL, NULL, NULL), 0);
	work(1000, 125, theirs, ours, text, sizeof text);
	assert_string_equal(text,
	                    "\r[###                     ] copied: 125 of 1000, 10 a second, 1 min left\033[K"
	                    "\r[######                  ] copied: 250 of 1000, 10 a second, 1 min left\033[K"
	                    "\r\033[K");
}

TEST(elsewhere_there_is_a_plain_line_now_and_then)
{
	char text[1024];
	int ends[2];

	assert_int_equal(pipe(ends), 0);
	work(0, 1, ends[1], ends[0], text, sizeof text);
	assert_string_equal(text, "idem: copied: 100, 10 a second\nidem: copied: 200, 10 a second\n");
}
