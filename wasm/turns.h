/*
 * The module must never block, because JavaScript's event loop serves its sockets.  So it runs in turns, one
 * after each event.  In a turn, each thread runs until it would wait, and then the store's loop does.
 */
#ifndef IDEM_WASM_TURNS_H
#define IDEM_WASM_TURNS_H

#include <imported.h>

#include <idem/loop.h>

/* Reads the monotonic clock. */
double IMPORTED(now_ms)(void);

/*
 * Suspends the calling thread until the next turn, which comes by until_ms at the latest.  If the thread got
 * here through a pointer to a function, meson.build must name the function that made that call.
 */
void IMPORTED(await_turn)(double until_ms);

/* Runs the loop until it would wait.  Returns the milliseconds until its next timer, or -1. */
int run_until_idle(struct idem_loop *loop);

#endif
