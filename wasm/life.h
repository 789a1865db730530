/*
 * Opens and closes the store of this WebAssembly instance, and answers the messages that need no open store.
 */
#ifndef IDEM_WASM_LIFE_H
#define IDEM_WASM_LIFE_H

#include <idem/types.h>

/* Acts on IN_COMPUTE, IN_OPEN, IN_INIT, IN_STOP or IN_SUMMARIZE. */
void life_obey(uint32_t type, uint32_t number, struct idem_bytes rest);

/*
 * Passes one whole message to idem_channel_receive() (src/host/channel.h).  Drops the message unless the
 * store is open.
 */
void life_pass_to_driver(struct idem_bytes message);

/* Runs the store's loop until it would have to wait.  Returns the time by which the loop must run again. */
double life_take_turn(void);

#endif
