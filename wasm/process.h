/*
 * What the host has reported about its process: the clocks, the process's identity, and its PostgreSQL
 * driver.
 */
#ifndef IDEM_WASM_PROCESS_H
#define IDEM_WASM_PROCESS_H

#include "../src/host/wire.h"
#include "engine.h"

/* engine.h describes these.  Before IN_OPEN or IN_INIT, the texts are empty. */
struct process {
	const char *machine;
	uint32_t id, user;
	const char *directory;
	struct idem_fields variables;
	const char *default_host, *driver_options, *why_no_option;
};

extern struct process process;

/* Reads the description of the host's process from a message into the global "process". */
void process_read(struct idem_bytes *in);

/* Reads a text from a message, and keeps it for good.  Without memory it traps. */
char *process_read_text(struct idem_bytes *in);

void process_set_clocks(const struct input_head *head);

/* Reads the monotonic clock, which never goes back, and is far from 0. */
double now_ms(void);

#endif
