/* The messages that a step has for the host. */
#ifndef IDEM_WASM_OUTPUT_H
#define IDEM_WASM_OUTPUT_H

#include "../src/base/bytes.h"
#include "../src/host/wire.h"
#include "engine.h"

/* It begins with room for its head.  Once it has failed, every step does. */
extern struct idem_writer output;

/* Adds a message whose rest is these bytes. */
void output_post(enum output_type type, uint32_t number, struct idem_bytes rest);

/* Empties it for a new step. */
void output_begin(void);

/* Returns NULL if it has failed. */
const struct output_head *output_end(uint32_t wait_ms);

#endif
