/* Collects the messages that step() returns to the host program. */
#ifndef IDEM_WASM_OUTPUT_H
#define IDEM_WASM_OUTPUT_H

#include "../src/base/bytes.h"
#include "../src/host/wire.h"
#include "engine.h"

/*
 * The output buffer, which begins with room for a struct output_head.  Once output.failed is set, every later
 * step fails.
 */
extern struct idem_writer output;

/* Adds a message to the output.  "rest" is its payload. */
void output_post(enum output_type type, uint32_t number, struct idem_bytes rest);

/* Empties the output for a new step. */
void output_begin(void);

/* Fills in the output's head and returns it.  Returns NULL if output.failed is set. */
const struct output_head *output_end(uint32_t wait_ms);

#endif
