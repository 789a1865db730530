/*
 * Cooperative threads.  Binaryen's Asyncify saves the call stack of a waiting thread, and later restores it.
 * Asyncify also replaces the four imports below, so no host needs to provide them.
 */
#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdlib.h>

#include "process.h"
#include "turns.h"

#pragma clang diagnostic ignored "-Wunused-parameter"

#define ASYNCIFY(name) __attribute__((import_module("asyncify"), import_name(#name))) asyncify_##name

/* The unused part of the buffer in which Asyncify saves a thread's call stack. */
struct saved_calls {
	char *next, *end;
};

void ASYNCIFY(start_unwind)(struct saved_calls *saved);
void ASYNCIFY(stop_unwind)(void);
void ASYNCIFY(start_rewind)(struct saved_calls *saved);
void ASYNCIFY(stop_rewind)(void);

/*
 * Asyncify does not save the stack in memory, which holds variables whose address is taken.  So each thread
 * has its own stack, and these macros switch the stack pointer.
 */
__asm__(".globaltype __stack_pointer, i32");
#define GET_STACK_POINTER(to) __asm__ volatile("global.get __stack_pointer\nlocal.set %0" : "=r"(to))
#define SET_STACK_POINTER(from)                                                                              \
	__asm__ volatile("local.get %0\nglobal.set __stack_pointer" : : "r"(from) : "memory")

struct thread {
	struct thread *next;
	void *(*run)(void *data);
	void *data, *stack_pointer;
	bool is_waiting;
	struct saved_calls saved;
	char calls[64 << 10];
	_Alignas(16) char stack[448 << 10]; /* grows downwards */
};

static struct thread *threads, *current;
static double next_turn_ms;
static bool wants_turn;

bool
thread_start(void *(*run)(void *), void *data)
{
	struct thread *thread = malloc(sizeof *thread), **end = &threads;

	if (thread == NULL)
		return false;
	thread->next = NULL;
	thread->run = run;
	thread->data = data;
	thread->stack_pointer = thread->stack + sizeof thread->stack;
	thread->is_waiting = false;
	while (*end != NULL)
		end = &(*end)->next;
	*end = thread;
	wants_turn = true;
	return true;
}

/*
 * This runs twice for each wait: once to suspend the thread, and again when Asyncify restores the thread's
 * call stack.
 */
__attribute__((noinline)) void
await_turn(double until_ms)
{
	if (current == NULL)
		abort();
	current->is_waiting = !current->is_waiting;
	if (!current->is_waiting) {
		asyncify_stop_rewind();
		return;
	}
	next_turn_ms = fmin(next_turn_ms, until_ms);
	GET_STACK_POINTER(current->stack_pointer);
	current->saved = (struct saved_calls){current->calls, current->calls + sizeof current->calls};
	asyncify_start_unwind(&current->saved);
}

/* Must not be inlined, because this function has to stay outside the code that Asyncify transforms. */
__attribute__((noinline)) static void
resume(struct thread *thread)
{
	void *own_stack_pointer;

	GET_STACK_POINTER(own_stack_pointer);
	SET_STACK_POINTER(thread->stack_pointer);
	current = thread;
	if (thread->is_waiting)
		asyncify_start_rewind(&thread->saved);
	(void)thread->run(thread->data);
	if (thread->is_waiting)
		asyncify_stop_unwind();
	current = NULL;
	SET_STACK_POINTER(own_stack_pointer);
}

double
threads_take_turn(void)
{
	next_turn_ms = HUGE_VAL;
	wants_turn = false;
	for (struct thread **link = &threads; *link != NULL;) {
		struct thread *thread = *link;

		resume(thread);
		if (thread->is_waiting) {
			link = &thread->next;
		} else {
			*link = thread->next;
			free(thread);
		}
	}
	return next_turn_ms;
}

bool
threads_want_turn(void)
{
	return wants_turn;
}

/* ---- as POSIX has them ---- */

int
pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *data)
{
	return thread_start(run, data) ? 0 : EAGAIN;
}

int
pthread_cond_broadcast(pthread_cond_t *condition)
{
	wants_turn = true;
	return 0;
}

/* Returns as soon as the thread is resumed, even without a broadcast.  POSIX allows such spurious wakeups. */
int
pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until)
{
	double until_ms = (double)until->tv_sec * 1e3 + (double)until->tv_nsec / 1e6;

	await_turn(until_ms);
	return now_ms() < until_ms ? 0 : ETIMEDOUT;
}
