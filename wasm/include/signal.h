/* WebAssembly has no signals to block, so these macros do nothing. */
#include <__typedef_sigset_t.h>

#define sigfillset(set) 0
#define pthread_sigmask(how, set, ret_before) ((void)(set), 0)
