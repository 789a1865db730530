/* The table of descriptors: sockets, lookups, files and PostgreSQL's connections. */
#ifndef IDEM_WASM_DESCRIPTORS_H
#define IDEM_WASM_DESCRIPTORS_H

#include <netinet/in.h>

#include "../src/host/wire.h"

struct descriptor {
	bool is_readable, is_writable;
	int error; /* for SO_ERROR */
	char peer[INET6_ADDRSTRLEN];
	uint32_t mode; /* of a file */

	/* The bytes that have arrived, and how many of them have been read. */
	struct idem_writer received;
	size_t taken;

	/* The host's messages that carry this number are passed to hear(), if hear is not NULL. */
	uint32_t number;
	void (*hear)(struct descriptor *descriptor, uint32_t type, struct idem_bytes rest);

	unsigned users; /* how many file descriptor numbers refer to this structure */
};

/*
 * Allocates a zeroed structure of this size, whose first member is a struct descriptor. close(2) frees it
 * when no duplicate is left.  Returns its file descriptor number, or -1 and sets errno.
 */
int descriptor_open(size_t size);

/* NULL: fd is not open. */
struct descriptor *descriptor_find(int fd);

/* Gives the descriptor a new, unique number for the host's messages, and returns that number. */
uint32_t descriptor_renumber(struct descriptor *descriptor);

/* Moves up to cap of the received bytes to buf, and returns their number. */
size_t descriptor_take(struct descriptor *descriptor, void *buf, size_t cap);

void descriptors_hear(uint32_t type, uint32_t number, struct idem_bytes rest);

#endif
