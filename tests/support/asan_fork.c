/*
 * Unlike glibc's malloc(), gcc 12's AddressSanitizer does not lock its allocator around fork().  If another
 * thread is allocating at that moment, the child inherits a held lock and hangs.  An LMDB store's writer
 * thread often is, right after the store was opened.  So in such a build, fork() first waits for the other
 * threads to sleep.  A thread that wakes at the very moment of the fork can still be missed.
 */
#ifdef __SANITIZE_ADDRESS__

#include <dirent.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A thread may stay busy, so the wait is limited. */
#define POLLS_MAX 1000
#define POLL_US 1000

static bool
is_running(const char *thread)
{
	char path[320], line[128];
	const char *name_end = NULL;
	FILE *file;

	(void)snprintf(path, sizeof path, "/proc/self/task/%s/stat", thread);
	file = fopen(path, "re");
	if (file == NULL)
		return false; /* it has ended */
	if (fgets(line, sizeof line, file) != NULL)
		name_end = strrchr(line, ')');
	(void)fclose(file);
	/* "D" is the state of a thread that waits inside mmap(). */
	return name_end != NULL && (name_end[2] == 'R' || name_end[2] == 'D');
}

static bool
other_threads_run(void)
{
	DIR *threads = opendir("/proc/self/task");
	const struct dirent *entry;
	unsigned running = 0;

	if (threads == NULL)
		return false; /* the test has used up the descriptors */
	while ((entry = readdir(threads)) != NULL)
		running += entry->d_name[0] != '.' && is_running(entry->d_name);
	(void)closedir(threads);
	return running > 1; /* the caller is one of them */
}

static void
wait_for_other_threads(void)
{
	for (unsigned i = 0; i < POLLS_MAX && other_threads_run(); i++)
		(void)usleep(POLL_US);
}

__attribute__((constructor)) static void
register_wait(void)
{
	if (pthread_atfork(wait_for_other_threads, NULL, NULL) != 0)
		abort();
}

#endif
