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

/* Or cmocka defines uintptr_t again, wrongly for musl on arm64. */
#define _UINTPTR_T_DEFINED
#include <cmocka.h>

#include <idem/idem.h>

/* cmocka does not declare that a failed assertion ends the test. */
#ifdef __clang_analyzer__
#define _assert_true(result, expression, file, line) ((result) ? (void)0 : abort())
#define _assert_int_equal(a, b, file, line) ((a) == (b) ? (void)0 : abort())
#define _fail(file, line) abort()
#endif

/*
 * TEST(name) { ... } defines a case and registers it, so no list can forget it.  TEST_F(name) runs its case
 * between the file's set_up() and tear_down(), which are cmocka fixtures; the case finds their data in
 * *state.
 */
#define TEST(name) TEST_BETWEEN(name, NULL, NULL)
#define TEST_F(name) TEST_BETWEEN(name, set_up, tear_down)
#define TEST_BETWEEN(name, before, after)                                                                    \
	static void name(void **state);                                                                      \
	__attribute__((constructor)) static void add_##name(void)                                            \
	{                                                                                                    \
		tests_add((struct CMUnitTest)cmocka_unit_test_setup_teardown(name, before, after));          \
	}                                                                                                    \
	static void name(void **state __attribute__((unused)))

void tests_add(struct CMUnitTest test);
/*
 * For a test that needs a main() of its own.  Runs the cases and returns the exit status; the fixtures may be
 * NULL.  IDEM_CASES selects cases by name ("*lease*"), or a share of them ("2/4": the second of every four).
 */
int tests_run(CMFixtureFunction before_all, CMFixtureFunction after_all);

static inline struct idem_bytes
bytes_of(const char *text)
{
	return (struct idem_bytes){text, strlen(text)};
}

/* For tests that find more the longer they run.  They are in the suite "counts", which the sweep runs
 * again. */
static inline unsigned
short_or_full(unsigned in_short, unsigned in_full)
{
	return getenv("IDEM_FULL") != NULL ? in_full : in_short;
}

/* Overwrites in place, as cp(1) does.  Fails the test. */
void copy_file(const char *from, const char *to);
/* Removes a directory with its contents.  False: something is left. */
bool remove_tree(const char *path);

#define assert_ok(call) assert_int_equal((call), IDEM_OK)

#endif
