/* Runs the command of --count. */
#ifndef IDEM_CLI_CHECK_COUNT_H
#define IDEM_CLI_CHECK_COUNT_H

#include <stdint.h>

/* Runs the command with /bin/sh, and reads the number that it prints.  Returns NULL, or an error message. */
const char *count_run(const char *command, uint64_t timeout_ms, long long *ret_count);

#endif
