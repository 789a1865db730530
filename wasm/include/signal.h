/* There are no signals to block. */
#include <__typedef_sigset_t.h>

#define sigfillset(set) 0
#define pthread_sigmask(how, set, ret_before) ((void)(set), 0)
