/* Adds SO_ERROR and getpeername(), which the stores use. */
#pragma once
#include_next <sys/socket.h>

#define SO_ERROR 4

int getpeername(int fd, struct sockaddr *ret_address, socklen_t *len);
