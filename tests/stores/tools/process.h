/* The process of a server that a test starts. */
#ifndef IDEM_TEST_PROCESS_H
#define IDEM_TEST_PROCESS_H

#include <stdbool.h>
#include <sys/types.h>

/* A port of 127.0.0.1 that nobody listens on. */
unsigned free_port(void);

/* In a child: runs the command in the directory, with its output in the file "log" there.  The process gets
 * last_signal when the test ends. */
_Noreturn void process_exec(const char *directory, const char *const *words, int last_signal);

/* Both set *pid to 0 when the process has ended. */
bool process_is_gone(pid_t *pid);
/* Sends the signal and waits for the end.  Does nothing if *pid is 0. */
void process_end(pid_t *pid, int signal);

#endif
