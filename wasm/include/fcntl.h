/* Adds F_DUPFD_CLOEXEC, the only command that the fcntl() of wasm/descriptors.c supports. */
#include_next <fcntl.h>

#define F_DUPFD_CLOEXEC 1030
