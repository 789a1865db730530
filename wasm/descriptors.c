/* The table of descriptors, and the system's calls that work on any of them. */
#include "descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../src/base/bytes.h"
#include "../src/base/grow.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

static struct descriptor **table;
static size_t table_len, table_capacity;

static int
fail(int error)
{
	errno = error;
	return -1;
}

static int
add_entry(struct descriptor *descriptor)
{
	size_t fd = 0;

	while (fd < table_len && table[fd] != NULL)
		fd++;
	if (fd == table_len) {
		struct descriptor **longer =
			idem_grow(table, &table_capacity, fd + 1, sizeof(struct descriptor *));

		if (longer == NULL)
			return fail(ENOMEM);
		table = longer;
		table_len++;
	}
	table[fd] = descriptor;
	descriptor->users++;
	return (int)fd;
}

int
descriptor_open(size_t size)
{
	struct descriptor *descriptor = calloc(1, size);
	int fd = descriptor != NULL ? add_entry(descriptor) : fail(ENOMEM);

	if (fd < 0)
		free(descriptor);
	return fd;
}

struct descriptor *
descriptor_find(int fd)
{
	return fd >= 0 && (size_t)fd < table_len ? table[fd] : NULL;
}

uint32_t
descriptor_renumber(struct descriptor *descriptor)
{
	static uint32_t last_number;

	descriptor->number = ++last_number;
	return descriptor->number;
}

size_t
descriptor_take(struct descriptor *descriptor, void *buf, size_t cap)
{
	size_t left = descriptor->received.len - descriptor->taken, len = left < cap ? left : cap;

	if (len > 0)
		memcpy(buf, descriptor->received.bytes + descriptor->taken, len);
	descriptor->taken += len;
	if (len == left)
		descriptor->taken = descriptor->received.len = 0;
	return len;
}

void
descriptors_hear(uint32_t type, uint32_t number, struct idem_bytes rest)
{
	for (size_t fd = 0; fd < table_len; fd++)
		if (table[fd] != NULL && table[fd]->number == number && table[fd]->hear != NULL) {
			table[fd]->hear(table[fd], type, rest);
			return;
		}
}

/* ---- as POSIX has them ---- */

int
close(int fd)
{
	struct descriptor *descriptor = descriptor_find(fd);

	if (descriptor == NULL)
		return fail(EBADF);
	table[fd] = NULL;
	if (--descriptor->users == 0) {
		free(descriptor->received.bytes);
		free(descriptor);
	}
	return 0;
}

int
fcntl(int fd, int command, ...)
{
	struct descriptor *descriptor = descriptor_find(fd);

	if (descriptor == NULL)
		return fail(EBADF);
	return command == F_DUPFD_CLOEXEC ? add_entry(descriptor) : fail(ENOSYS);
}

int
getsockopt(int fd, int level, int option, void *ret_value, socklen_t *len)
{
	const struct descriptor *descriptor = descriptor_find(fd);

	if (descriptor == NULL || option != SO_ERROR)
		return fail(ENOSYS);
	*(int *)ret_value = descriptor->error;
	return 0;
}
