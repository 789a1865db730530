/* Clocks, and a sleep that ends early when a signal arrives. */
#ifndef IDEM_CLI_CHECK_CLOCK_H
#define IDEM_CLI_CHECK_CLOCK_H

#include <stdint.h>

/* From now on SIGINT, SIGTERM and SIGHUP only set clock_interrupted(). */
void clock_catch_signals(void);
/* The signal that has arrived, or 0. */
int clock_interrupted(void);

uint64_t clock_ms(void);
const char *clock_http_date(void);
void clock_sleep(uint64_t ms);

#endif
