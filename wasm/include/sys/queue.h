/*
 * Only the linter uses this file.  The build replaces it with Zig's <sys/queue.h>, because the system headers
 * included below may be missing.
 */
#if __has_include("/usr/include/x86_64-linux-gnu/sys/queue.h")
#include "/usr/include/x86_64-linux-gnu/sys/queue.h"
#elif __has_include("/usr/include/aarch64-linux-gnu/sys/queue.h")
#include "/usr/include/aarch64-linux-gnu/sys/queue.h"
#else
#include "/usr/include/sys/queue.h"
#endif
