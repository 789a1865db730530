/* Name lookups and socket addresses.  The host program passes addresses as text. */
#include <arpa/inet.h>
#include <netdb.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "descriptors.h"
#include "fault.h"
#include "output.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

#define ADDRESSES_MAX 64 /* of one name */

struct entry {
	struct addrinfo info;
	struct sockaddr_storage address;
};

static bool
parse_address(const char *text, uint16_t port, struct sockaddr *ret_address)
{
	struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
	struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};

	if (inet_pton(AF_INET, text, &v4.sin_addr) == 1)
		*(struct sockaddr_in *)ret_address = v4;
	else if (inet_pton(AF_INET6, text, &v6.sin6_addr) == 1)
		*(struct sockaddr_in6 *)ret_address = v6;
	else
		return false;
	return true;
}

static int
append(struct addrinfo **list, const char *text, const char *port)
{
	struct entry *entry = malloc(sizeof *entry);

	if (entry == NULL)
		return EAI_MEMORY;
	entry->info = (struct addrinfo){.ai_addr = (struct sockaddr *)&entry->address,
	                                .ai_addrlen = sizeof entry->address};
	if (!parse_address(text, (uint16_t)strtoul(port, NULL, 10), entry->info.ai_addr)) {
		free(entry);
		return EAI_NONAME;
	}
	while (*list != NULL)
		list = &(*list)->ai_next;
	*list = &entry->info;
	return 0;
}

static void
hear_addresses(struct descriptor *lookup, uint32_t type, struct idem_bytes rest)
{
	if (type != IN_FOUND)
		return;
	idem_wire_write_raw(&lookup->received, rest.data, rest.len);
	lookup->is_readable = true;
	lookup->hear = NULL;
}

/*
 * Asks the embedding program to resolve the host name, and appends the addresses to *list.  Returns an EAI_
 * error if the list stays empty.
 */
static int
ask_host(struct addrinfo **list, const char *host, const char *port, bool only_configured)
{
	int fd = descriptor_open(sizeof(struct descriptor)), rc = EAI_NONAME;
	struct descriptor *lookup = descriptor_find(fd);
	char text[INET6_ADDRSTRLEN];
	struct idem_bytes found;
	size_t start;

	if (lookup == NULL)
		return EAI_MEMORY;
	lookup->hear = hear_addresses;
	start = idem_wire_begin_message(&output, OUT_LOOKUP, descriptor_renumber(lookup));
	idem_wire_write_number(&output, only_configured);
	idem_wire_write_bytes(&output, idem_bytes_of(host));
	idem_wire_end_message(&output, start);
	(void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1);
	found = (struct idem_bytes){lookup->received.bytes, lookup->received.len};
	for (int i = 0; i < ADDRESSES_MAX && found.len > 0; i++) {
		copy_text(idem_wire_read_bytes(&found), text, sizeof text);
		rc = append(list, text, port);
	}
	(void)close(fd);
	return rc;
}

int
getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret_found)
{
	struct addrinfo *found = NULL;
	int rc = append(&found, host, port);

	if (rc == EAI_NONAME && !(hints->ai_flags & AI_NUMERICHOST))
		rc = ask_host(&found, host, port, hints->ai_flags & AI_ADDRCONFIG);
	if (found == NULL)
		return rc;
	*ret_found = found;
	return 0;
}

void
freeaddrinfo(struct addrinfo *found)
{
	for (struct addrinfo *next; found != NULL; found = next) {
		next = found->ai_next;
		free(found);
	}
}

const char *
gai_strerror(int error)
{
	return error == EAI_MEMORY ? "out of memory" : "the name is unknown, or DNS does not answer";
}

int
getnameinfo(const struct sockaddr *address, socklen_t len, char *host, socklen_t host_cap, char *port,
            socklen_t port_cap, int flags)
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
	bool is_v4 = address->sa_family == AF_INET;
	const void *bytes = is_v4 ? (const void *)&v4->sin_addr : &v6->sin6_addr;

	(void)snprintf(port, port_cap, "%d", ntohs(is_v4 ? v4->sin_port : v6->sin6_port));
	return inet_ntop(address->sa_family, bytes, host, host_cap) != NULL ? 0 : EAI_MEMORY;
}

/* The port in the result is always 0. */
int
getpeername(int fd, struct sockaddr *ret_address, socklen_t *len)
{
	const struct descriptor *socket = descriptor_find(fd);

	return socket != NULL && parse_address(socket->peer, 0, ret_address) ? 0 : -1;
}
