/* The build machine's header has only macros, which suit every target. */
#if __has_include("/usr/include/x86_64-linux-gnu/sys/queue.h")
#include "/usr/include/x86_64-linux-gnu/sys/queue.h"
#elif __has_include("/usr/include/aarch64-linux-gnu/sys/queue.h")
#include "/usr/include/aarch64-linux-gnu/sys/queue.h"
#else
#include "/usr/include/sys/queue.h"
#endif
