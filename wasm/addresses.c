/* The addresses of hosts and sockets, which JavaScript has as text. */
#include <arpa/inet.h>
#include <imported.h>
#include <netdb.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#pragma clang diagnostic ignored "-Wunused-parameter"

/* Returns a descriptor that becomes readable when the lookup has ended. */
int IMPORTED(lookup_start)(const char *host, bool only_configured);
/* Takes the last of its addresses.  False: none is left. */
bool IMPORTED(lookup_take)(int fd, char *address, size_t cap);
void IMPORTED(socket_peer)(int fd, char *address, size_t cap);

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
prepend(struct addrinfo **list, const char *text, const char *port)
{
	struct entry *entry = malloc(sizeof *entry);

	if (entry == NULL)
		return EAI_MEMORY;
	entry->info = (struct addrinfo){.ai_addr = (struct sockaddr *)&entry->address,
	                                .ai_addrlen = sizeof entry->address,
	                                .ai_next = *list};
	if (!parse_address(text, (uint16_t)strtoul(port, NULL, 10), entry->info.ai_addr)) {
		free(entry);
		return EAI_NONAME;
	}
	*list = &entry->info;
	return 0;
}

int
getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret_found)
{
	struct addrinfo *found = NULL;
	int rc = prepend(&found, host, port);

	if (rc == EAI_NONAME && !(hints->ai_flags & AI_NUMERICHOST)) {
		struct pollfd lookup = {.fd = lookup_start(host, hints->ai_flags & AI_ADDRCONFIG),
		                        .events = POLLIN};
		char text[INET6_ADDRSTRLEN];

		(void)poll(&lookup, 1, -1);
		while (lookup_take(lookup.fd, text, sizeof text))
			rc = prepend(&found, text, port);
		(void)close(lookup.fd);
	}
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

/* It leaves out the port. */
int
getpeername(int fd, struct sockaddr *ret_address, socklen_t *len)
{
	char text[INET6_ADDRSTRLEN];

	socket_peer(fd, text, sizeof text);
	return parse_address(text, 0, ret_address) ? 0 : -1;
}
