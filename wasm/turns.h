/*
 * The engine never blocks, so it runs in turns, at least one in each step.  In a turn, each thread runs until
 * it would have to wait.  Then the store's loop runs until it would have to wait.  Times are on the clock of
 * now_ms(), and HUGE_VAL means never.
 */
#ifndef IDEM_WASM_TURNS_H
#define IDEM_WASM_TURNS_H

#include <idem/loop.h>

/* ---- threads.c ---- */

/*
 * Creates a thread, which begins at the latest in the next call of threads_take_turn().  Returns false if
 * memory runs out.
 */
bool thread_start(void *(*run)(void *), void *data);

/*
 * Suspends the calling thread until the next turn, which comes by until_ms at the latest.  If the thread got
 * here through a pointer to a function, ASYNCIFY in recipe/engine.py must name the function that made that
 * call.
 */
void await_turn(double until_ms);

/* Runs each thread until it waits or ends.  Returns the time by which they need another turn. */
double threads_take_turn(void);

/* Tells whether a thread was started or signalled since the last call of threads_take_turn() began. */
bool threads_want_turn(void);

/* ---- poll.c ---- */

/* Runs the loop until it would wait.  Returns the time of its next timer. */
double run_until_idle(struct idem_loop *loop);

#endif
