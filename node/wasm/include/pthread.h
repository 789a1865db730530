/* The module has one thread, and never forks. */
#pragma once
#include <sys/types.h>

#define PTHREAD_ONCE_INIT 0
#define pthread_once(once, run) (*(once) ? 0 : (*(once) = 1, (run)(), 0))
#define pthread_atfork(before, in_parent, in_child) ((void)(in_child), 0)
