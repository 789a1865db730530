/* Resolves names, through the host. */
#pragma once
#include <sys/socket.h>

#define NI_MAXHOST 1025

enum { AI_NUMERICHOST = 1, AI_ADDRCONFIG = 2 };
enum { NI_NUMERICHOST = 1 };
enum { EAI_NONAME = 1, EAI_MEMORY };

struct addrinfo {
	int ai_flags, ai_socktype;
	socklen_t ai_addrlen;
	struct sockaddr *ai_addr;
	struct addrinfo *ai_next;
};

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_found);
void freeaddrinfo(struct addrinfo *found);
const char *gai_strerror(int error);
/* Always writes the address and the port in numeric form. */
int getnameinfo(const struct sockaddr *address, socklen_t len, char *host, socklen_t host_cap, char *port,
                socklen_t port_cap, int flags);
