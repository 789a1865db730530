/* What the fuzzers share: the entry point they define, and a check that stays on in every build. */
#ifndef IDEM_FUZZ_H
#define IDEM_FUZZ_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <idem/idem.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A broken promise ends the run, so that libFuzzer keeps the input. */
#define require(condition)                                                                                   \
	do {                                                                                                 \
		if (!(condition)) {                                                                          \
			(void)fprintf(stderr, "%s:%d: broken: %s\n", __FILE__, __LINE__, #condition);        \
			abort();                                                                             \
		}                                                                                            \
	} while (0)

/* A copy that ends where its bytes end, so that a sanitizer sees a read beyond. */
static inline char *
exact_copy(const void *data, size_t len)
{
	char *copy = malloc(len > 0 ? len : 1);

	require(copy != NULL);
	if (len > 0)
		memcpy(copy, data, len);
	return copy;
}

/* Reads each byte, so that a sanitizer sees it.  A compiler would drop a copy that is not used. */
static inline void
require_readable(const void *data, size_t len)
{
	for (size_t i = 0; i < len; i++)
		(void)((const volatile char *)data)[i];
}

/* The bytes up to their first NUL, as a string that the caller frees. */
static inline char *
string_copy(const void *data, size_t len)
{
	char *copy = strndup(len > 0 ? data : "", len);

	require(copy != NULL);
	return copy;
}

/* The path of a file in memory that has these bytes until the next call. */
static inline const char *
file_with(const void *data, size_t len)
{
	static char path[32];
	static int fd = -1;

	if (fd < 0)
		fd = (int)syscall(SYS_memfd_create, "input", 0);
	require(fd >= 0 && ftruncate(fd, 0) == 0 && pwrite(fd, data, len, 0) == (ssize_t)len);
	(void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	return path;
}

/* Stands in the middle of a password, and must be in no message. */
#define SECRET "Zq9Zq9"

/* In a password, such an option takes the rest, up to the host, for its value: that is another URI. */
static inline bool
has_own_option(const char *text)
{
	return strstr(text, "_file=") != NULL || strstr(text, "timeout=") != NULL ||
	       strstr(text, "schema=") != NULL || strstr(text, "connections=") != NULL;
}

static inline bool
has_any_of(struct idem_bytes text, const char *bytes, size_t count)
{
	for (size_t i = 0; i < count && text.len > 0; i++)
		if (memchr(text.data, bytes[i], text.len) != NULL)
			return true;
	return false;
}

#endif
