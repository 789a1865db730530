/* Defines struct sockaddr_un with sun_path, a member that WASI's version lacks. */
#pragma once
#include <sys/socket.h>

struct sockaddr_un {
	_Alignas(struct sockaddr) sa_family_t sun_family;
	char sun_path[108];
};
