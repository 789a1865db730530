/* Adds the one command that fcntl() has here. */
#include_next <fcntl.h>

#define F_DUPFD_CLOEXEC 1030
