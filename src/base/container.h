/* Converts a pointer to a struct's member, such as a timer, into a pointer to the struct. */
#ifndef IDEM_CONTAINER_H
#define IDEM_CONTAINER_H

#include <stddef.h>

#define CONTAINER_OF(pointer, type, member) ((type *)(void *)((char *)(pointer)-offsetof(type, member)))

#endif
