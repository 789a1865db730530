/*
 * Memory that lives until the process ends, for commands that run only briefly.
 * These functions do not fail: if allocation fails, they print an error and exit.
 */
#ifndef IDEM_CLI_POOL_H
#define IDEM_CLI_POOL_H

#include <stddef.h>

/* Any bytes, with a NUL behind them. */
struct text {
	const char *data;
	size_t len;
};

/* Returns zeroed memory, which lives until the process ends. */
void *pool_alloc(size_t size) __attribute__((returns_nonnull));
/* Copies the bytes, and appends a NUL. */
char *pool_copy(const char *data, size_t len) __attribute__((returns_nonnull));
char *pool_printf(const char *format, ...) __attribute__((format(printf, 1, 2), returns_nonnull));
/* Returns a copy of the text, with the bytes from start to end replaced. */
struct text pool_splice(struct text text, size_t start, size_t end, struct text replacement);

struct text text_of(const char *string);
_Noreturn void exit_without_memory(void);

#endif
