/* Opens and closes the instance's store, and answers the messages that need no open store. */
#ifndef IDEM_WASM_LIFE_H
#define IDEM_WASM_LIFE_H

#include <idem/types.h>

/* Acts on IN_COMPUTE, IN_OPEN, IN_INIT, IN_STOP or IN_SUMMARIZE. */
void life_obey(uint32_t type, uint32_t number, struct idem_bytes rest);

/* Takes a whole message of src/host/channel.h.  It is dropped unless the store is open. */
void life_pass_to_driver(struct idem_bytes message);

/* Runs the store's loop until it would have to wait.  Returns the time by which the loop must run again. */
double life_take_turn(void);

#endif
