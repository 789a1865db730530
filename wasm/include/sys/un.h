/* The address of a Unix socket, which has no path in WASI. */
#pragma once
#include <sys/socket.h>

struct sockaddr_un {
	_Alignas(struct sockaddr) sa_family_t sun_family;
	char sun_path[108];
};
