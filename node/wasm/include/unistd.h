/* Notes of doubts name no process: no other one could read them. */
#include_next <unistd.h>

#define gethostname(name, len) (-1)
#define getpid() 0
