/* What every unit test includes, in the order cmocka wants. */
#ifndef IDEM_TEST_H
#define IDEM_TEST_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <idem/idem.h>

/* cmocka does not declare that a failed assertion ends the test. */
#ifdef __clang_analyzer__
#define _assert_true(result, expression, file, line) ((result) ? (void)0 : abort())
#define _assert_int_equal(a, b, file, line) ((a) == (b) ? (void)0 : abort())
#define _fail(file, line) abort()
#endif

static inline struct idem_bytes
bytes_of(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* For tests that find more the longer they run.  They are in the suite "counts", which `make sweep` runs
 * again. */
static inline unsigned
short_or_full(unsigned in_short, unsigned in_full)
{
	return getenv("IDEM_FULL") != NULL ? in_full : in_short;
}

#define assert_ok(call) assert_int_equal((call), IDEM_OK)

#endif
