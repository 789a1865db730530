/* Gives Node's certificate authorities to the stores, as a file in memory, because libpq needs a file. */
#define _GNU_SOURCE /* memfd_create() */
#include <limits.h>
#include <pthread.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "addon.h"

/*
 * A list of in-memory files that hold the certificates of trusted authorities.  The files are never closed,
 * because a thread may still be connecting after its store was closed.
 */
struct list {
	struct list *next;
	char path[sizeof "/proc/self/fd/2147483647"];
	char text[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list *lists;

/* Writes the text to a new file in memory.  Returns NULL if that fails, as on a system without such files. */
static struct list *
add_list(const char *text)
{
	size_t len = strlen(text);
	struct list *list = malloc(sizeof *list + len + 1);
	int fd = list != NULL ? memfd_create("idem-authorities", MFD_CLOEXEC) : -1;

	if (fd >= 0) {
		(void)snprintf(list->path, sizeof list->path, "/proc/self/fd/%d", fd);
		if (write(fd, text, len) == (ssize_t)len && access(list->path, R_OK) == 0) {
			memcpy(list->text, text, len + 1);
			list->next = lists;
			return lists = list;
		}
		(void)close(fd);
	}
	free(list);
	return NULL;
}

static const char *
find_file(const char *text)
{
	struct list *list;

	(void)pthread_mutex_lock(&lock);
	for (list = lists; list != NULL && strcmp(list->text, text) != 0;)
		list = list->next;
	if (list == NULL)
		list = add_list(text);
	(void)pthread_mutex_unlock(&lock);
	return list != NULL ? list->path : NULL;
}

/* Returns whether libpq's default file of authorities, ~/.postgresql/root.crt, exists. */
static bool
has_libpq_file(void)
{
	const char *home = getenv("HOME");
	char path[PATH_MAX], texts[4096];
	struct passwd user, *found = NULL;

	if (home == NULL || home[0] == '\0') {
		if (getpwuid_r(geteuid(), &user, texts, sizeof texts, &found) != 0 || found == NULL)
			return false;
		home = found->pw_dir;
	}
	(void)snprintf(path, sizeof path, "%s/.postgresql/root.crt", home);
	return access(path, F_OK) == 0;
}

bool
read_trust(napi_env env, napi_value authorities, struct host_trust *ret_trust)
{
	char *text = NULL;
	bool is_read = copy_text(env, authorities, &text);

	if (is_read && text[0] != '\0')
		*ret_trust = (struct host_trust){.file = find_file(text), .has_libpq_file = has_libpq_file()};
	free(text);
	return is_read;
}
