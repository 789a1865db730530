/*
 * Functions of glibc, for programs and libraries that the tests run on musl although they were not built for
 * it.  musl.py has those that differ only in their names.
 */
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

/* The variants of _FORTIFY_SOURCE, without their checks. */
int checked_vsnprintf(char *text, size_t cap, int flag, size_t size, const char *format,
                      va_list values) __asm__("__vsnprintf_chk");
int checked_snprintf(char *text, size_t cap, int flag, size_t size, const char *format,
                     ...) __asm__("__snprintf_chk");
int checked_sprintf(char *text, int flag, size_t size, const char *format, ...) __asm__("__sprintf_chk");
int checked_fprintf(FILE *file, int flag, const char *format, ...) __asm__("__fprintf_chk");
int checked_printf(int flag, const char *format, ...) __asm__("__printf_chk");

int
checked_vsnprintf(char *text, size_t cap, int flag, size_t size, const char *format, va_list values)
{
	(void)flag;
	(void)size;
	return vsnprintf(text, cap, format, values);
}

int
checked_snprintf(char *text, size_t cap, int flag, size_t size, const char *format, ...)
{
	va_list values;
	int len;

	va_start(values, format);
	len = checked_vsnprintf(text, cap, flag, size, format, values);
	va_end(values);
	return len;
}

int
checked_sprintf(char *text, int flag, size_t size, const char *format, ...)
{
	va_list values;
	int len;

	va_start(values, format);
	/* An unknown size is SIZE_MAX, which musl refuses. */
	len = checked_vsnprintf(text, size < INT_MAX ? size : INT_MAX, flag, size, format, values);
	va_end(values);
	return len;
}

int
checked_fprintf(FILE *file, int flag, const char *format, ...)
{
	va_list values;
	int len;

	(void)flag;
	va_start(values, format);
	len = vfprintf(file, format, values);
	va_end(values);
	return len;
}

int
checked_printf(int flag, const char *format, ...)
{
	va_list values;
	int len;

	(void)flag;
	va_start(values, format);
	len = vprintf(format, values);
	va_end(values);
	return len;
}

/* Node's resolver, c-ares, needs it. */
void fill_randomly(void *buffer, size_t len) __asm__("arc4random_buf");

void
fill_randomly(void *buffer, size_t len)
{
	if (getrandom(buffer, len, 0) != (ssize_t)len)
		abort();
}

/* Node's std::call_once() throws unless this name exists, which it takes as the sign of threads. */
int create_key(pthread_key_t *key, void (*destroy)(void *)) __asm__("__pthread_key_create");

int
create_key(pthread_key_t *key, void (*destroy)(void *))
{
	return pthread_key_create(key, destroy);
}

/* Python's locks need it.  The deadline is moved to the clock that musl waits on. */
int wait_on_clock(sem_t *semaphore, clockid_t clock,
                  const struct timespec *deadline) __asm__("sem_clockwait");

int
wait_on_clock(sem_t *semaphore, clockid_t clock, const struct timespec *deadline)
{
	const long second = 1000000000;
	struct timespec now, moved;

	if (clock_gettime(clock, &now) != 0 || clock_gettime(CLOCK_REALTIME, &moved) != 0)
		return -1;
	moved.tv_nsec += second + deadline->tv_nsec - now.tv_nsec;
	moved.tv_sec += deadline->tv_sec - now.tv_sec - 1 + moved.tv_nsec / second;
	moved.tv_nsec %= second;
	return sem_timedwait(semaphore, &moved);
}

/* Python expects GNU's variant, which returns the text.  musl has that of POSIX, which returns a status. */
char *describe_error(int error, char *text, size_t cap) __asm__("strerror_r");

char *
describe_error(int error, char *text, size_t cap)
{
	(void)snprintf(text, cap, "%s", strerror(error));
	return text;
}

#ifdef __aarch64__
/* Node needs it.  The one in libatomic is an indirect function, which musl cannot resolve. */
int swap_if_equal(long *value, long *expected, long desired) __asm__("__atomic_compare_exchange_8");

int
swap_if_equal(long *value, long *expected, long desired)
{
	return __atomic_compare_exchange_n(value, expected, desired, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

/* musl's own first calls get_robust_list(2), which qemu lacks.  So no test here can kill a mutex's owner. */
int
pthread_mutexattr_setrobust(pthread_mutexattr_t *attributes, int robust)
{
	if (getenv("IDEM_TEST_PLAIN_QEMU") != NULL)
		return ENOSYS;
	if (robust)
		attributes->__attr |= 4;
	return 0;
}
#endif
